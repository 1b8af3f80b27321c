/*
 * Tests single-key commands, deduplication and batching in the state machine.
 */
#include "tests/unit/storaged/engine_fixture.h"

#include "tests/support/engine_hash.h"

#define CLIENT_ID 77

struct machine {
    char dir[256];
    struct engine *engine;
    struct apply *apply;
    uint64_t seq;
};

static void machine_init(struct machine *machine)
{
    *machine = (struct machine){.seq = 0};
    fixture_make_dir(machine->dir);
    MUST(memory_engine_create(machine->dir, FIXTURE_LIMIT_BYTES, &machine->engine, err));
    MUST(apply_create(machine->engine, &machine->apply, err));
}

static void machine_reopen(struct machine *machine)
{
    apply_destroy(machine->apply);
    engine_close(machine->engine);
    MUST(memory_engine_open(machine->dir, FIXTURE_LIMIT_BYTES, &machine->engine, err));
    MUST(apply_create(machine->engine, &machine->apply, err));
}

static void machine_fini(struct machine *machine)
{
    apply_destroy(machine->apply);
    engine_close(machine->engine);
    fixture_remove_dir(machine->dir);
}

static struct ms_command command_of(struct machine *machine, enum ms_command_kind kind,
                                    const char *key, const char *value)
{
    machine->seq++;
    return (struct ms_command){
        .id = {.client_id = CLIENT_ID, .seq = machine->seq},
        .ack_seq = 1,
        .kind = kind,
        .key = (const uint8_t *)key,
        .key_bytes = strlen(key),
        .value = (const uint8_t *)value,
        .value_bytes = value == NULL ? 0 : strlen(value),
    };
}

static struct apply_result do_put(struct machine *machine, const char *key, const char *value)
{
    struct ms_command command = command_of(machine, MS_COMMAND_PUT, key, value);

    return fixture_apply(machine->engine, machine->apply, &command);
}

static struct apply_result do_delete(struct machine *machine, const char *key)
{
    struct ms_command command = command_of(machine, MS_COMMAND_DELETE, key, NULL);

    return fixture_apply(machine->engine, machine->apply, &command);
}

static struct apply_result do_conditional(struct machine *machine, enum ms_command_kind kind,
                                          const char *key, enum ms_command_condition condition,
                                          uint64_t revision)
{
    struct ms_command command =
        command_of(machine, kind, key, kind == MS_COMMAND_PUT ? "value" : NULL);

    command.condition = condition;
    command.revision = revision;
    return fixture_apply(machine->engine, machine->apply, &command);
}

static void expect_kv(struct machine *machine, const char *key, const char *value,
                      uint64_t create_revision, uint64_t mod_revision, uint64_t version)
{
    struct ms_kv kv;

    MUST(engine_get(machine->engine, (const uint8_t *)key, strlen(key), 0, &kv, err));
    cr_assert_eq(kv.value_bytes, strlen(value));
    cr_assert_eq(memcmp(kv.value, value, kv.value_bytes), 0);
    cr_assert_eq(kv.create_revision, create_revision);
    cr_assert_eq(kv.mod_revision, mod_revision);
    cr_assert_eq(kv.version, version);
    cr_assert_eq(kv.lease, 0);
}

static void expect_absent(struct machine *machine, const char *key)
{
    struct ms_kv kv;

    cr_assert_eq(engine_get(machine->engine, (const uint8_t *)key, strlen(key), 0, &kv, NULL),
                 MS_ENOENT);
}

static void expect_result(struct apply_result result, enum ms_result_code code, uint64_t revision)
{
    cr_assert_eq(result.code, code, "code %d", (int)result.code);
    cr_assert_eq(result.revision, revision, "revision %llu", (unsigned long long)result.revision);
}

/* Revisions start at 1 and increase with each change. A key's version restarts after a delete. */
Test(apply, revisions_and_versions_count_as_in_etcd)
{
    struct machine m;
    struct ms_store_meta meta;

    machine_init(&m);
    engine_meta(m.engine, &meta);
    cr_assert_eq(meta.revision, 1);
    expect_result(do_put(&m, "a", "1"), MS_RESULT_OK, 2);
    expect_result(do_put(&m, "b", ""), MS_RESULT_OK, 3);
    expect_result(do_put(&m, "a", "2"), MS_RESULT_OK, 4);
    expect_kv(&m, "a", "2", 2, 4, 2);
    expect_kv(&m, "b", "", 3, 3, 1);
    expect_result(do_delete(&m, "a"), MS_RESULT_OK, 5);
    expect_absent(&m, "a");
    expect_result(do_delete(&m, "a"), MS_RESULT_NOT_FOUND, 5);
    expect_result(do_put(&m, "a", "3"), MS_RESULT_OK, 6);
    expect_kv(&m, "a", "3", 6, 6, 1);
    engine_meta(m.engine, &meta);
    cr_assert_eq(meta.keys, 2);
    cr_assert_eq(meta.revision, 6);
    cr_assert_eq(meta.applied, 6);
    machine_fini(&m);
}

/* A failed condition changes nothing, and its result carries the store's revision. */
Test(apply, conditions_guard_operations)
{
    struct machine m;

    machine_init(&m);
    expect_result(do_conditional(&m, MS_COMMAND_PUT, "k", MS_CONDITION_PRESENT, 0),
                  MS_RESULT_CONDITION_FAILED, 1);
    expect_result(do_conditional(&m, MS_COMMAND_PUT, "k", MS_CONDITION_MOD_REVISION, 1),
                  MS_RESULT_CONDITION_FAILED, 1);
    expect_result(do_conditional(&m, MS_COMMAND_DELETE, "k", MS_CONDITION_PRESENT, 0),
                  MS_RESULT_CONDITION_FAILED, 1);
    expect_result(do_conditional(&m, MS_COMMAND_DELETE, "k", MS_CONDITION_ABSENT, 0),
                  MS_RESULT_NOT_FOUND, 1);
    expect_absent(&m, "k");
    expect_result(do_conditional(&m, MS_COMMAND_PUT, "k", MS_CONDITION_ABSENT, 0), MS_RESULT_OK, 2);
    expect_result(do_conditional(&m, MS_COMMAND_PUT, "k", MS_CONDITION_ABSENT, 0),
                  MS_RESULT_CONDITION_FAILED, 2);
    expect_result(do_conditional(&m, MS_COMMAND_PUT, "k", MS_CONDITION_MOD_REVISION, 2),
                  MS_RESULT_OK, 3);
    expect_result(do_conditional(&m, MS_COMMAND_PUT, "k", MS_CONDITION_PRESENT, 0), MS_RESULT_OK,
                  4);
    expect_result(do_conditional(&m, MS_COMMAND_DELETE, "k", MS_CONDITION_MOD_REVISION, 3),
                  MS_RESULT_CONDITION_FAILED, 4);
    expect_kv(&m, "k", "value", 2, 4, 3);
    expect_result(do_conditional(&m, MS_COMMAND_DELETE, "k", MS_CONDITION_MOD_REVISION, 4),
                  MS_RESULT_OK, 5);
    expect_absent(&m, "k");
    machine_fini(&m);
}

Test(apply, compaction_moves_forward_only)
{
    struct machine m;
    struct ms_command command;
    struct ms_store_meta meta;

    machine_init(&m);
    (void)do_put(&m, "a", "1");
    (void)do_put(&m, "a", "2");
    command = (struct ms_command){.id = {CLIENT_ID, 100}, .ack_seq = 1, .kind = MS_COMMAND_COMPACT};
    command.revision = 4;
    expect_result(fixture_apply(m.engine, m.apply, &command), MS_RESULT_FUTURE_REVISION, 3);
    command.id.seq++;
    command.revision = 3;
    expect_result(fixture_apply(m.engine, m.apply, &command), MS_RESULT_OK, 3);
    command.id.seq++;
    expect_result(fixture_apply(m.engine, m.apply, &command), MS_RESULT_COMPACTED, 3);
    engine_meta(m.engine, &meta);
    cr_assert_eq(meta.compact_revision, 3);
    machine_fini(&m);
}

/* A repeated operation id returns the original result and has no effect, even after a restart. */
Test(apply, duplicate_operations_are_applied_once)
{
    struct machine m;
    struct ms_command put;
    struct ms_command failed;
    struct apply_counters counters;
    struct apply_result again;

    machine_init(&m);
    put = command_of(&m, MS_COMMAND_PUT, "k", "v");
    expect_result(fixture_apply(m.engine, m.apply, &put), MS_RESULT_OK, 2);
    failed = command_of(&m, MS_COMMAND_PUT, "k", "w");
    failed.condition = MS_CONDITION_ABSENT;
    expect_result(fixture_apply(m.engine, m.apply, &failed), MS_RESULT_CONDITION_FAILED, 2);
    (void)do_delete(&m, "k");
    for (int round = 0; round < 2; round++) {
        again = fixture_apply(m.engine, m.apply, &put);
        expect_result(again, MS_RESULT_OK, 2);
        cr_assert(again.duplicate);
        cr_assert_eq(again.id.seq, put.id.seq);
        /*
         * This put failed its condition the first time and would succeed now. It is a duplicate, so
         * it must return the original failure.
         */
        expect_result(fixture_apply(m.engine, m.apply, &failed), MS_RESULT_CONDITION_FAILED, 2);
        expect_absent(&m, "k");
        apply_counters(m.apply, &counters);
        cr_assert_eq(counters.duplicates, 2);
        machine_reopen(&m);
    }
    machine_fini(&m);
}

Test(apply, duplicates_within_a_batch_are_detected)
{
    struct machine m;
    struct apply_entry entries[3];
    struct apply_result results[3];
    struct ms_command command;
    size_t count;

    machine_init(&m);
    command = command_of(&m, MS_COMMAND_PUT, "k", "v");
    for (size_t i = 0; i < 3; i++) {
        entries[i] = fixture_entry(1 + i, &command);
    }
    MUST(apply_entries(m.apply, entries, 3, results, &count, err));
    cr_assert_eq(count, 3);
    for (size_t i = 0; i < 3; i++) {
        expect_result(results[i], MS_RESULT_OK, 2);
        cr_assert_eq(results[i].duplicate, i > 0);
        fixture_free_entry(&entries[i]);
    }
    expect_kv(&m, "k", "v", 2, 2, 1);
    machine_fini(&m);
}

/*
 * Once the client has acknowledged an operation's result, the result is dropped. A duplicate of
 * that operation must still not be executed.
 */
Test(apply, acknowledged_operations_are_not_applied_again)
{
    struct machine m;
    struct ms_command first;
    struct ms_command later;

    machine_init(&m);
    first = command_of(&m, MS_COMMAND_PUT, "k", "v");
    (void)fixture_apply(m.engine, m.apply, &first);
    later = command_of(&m, MS_COMMAND_DELETE, "k", NULL);
    later.ack_seq = later.id.seq;
    expect_result(fixture_apply(m.engine, m.apply, &later), MS_RESULT_OK, 3);
    expect_result(fixture_apply(m.engine, m.apply, &first), MS_RESULT_ALREADY_ACKED, 3);
    expect_absent(&m, "k");
    machine_fini(&m);
}

/*
 * Entries that are already applied are skipped, and a gap is rejected. Neither changes the state.
 */
Test(apply, old_entries_are_skipped_and_gaps_are_rejected)
{
    struct machine m;
    struct apply_entry entries[3];
    struct apply_result results[3];
    struct ms_store_meta meta;
    size_t count = 99;

    machine_init(&m);
    for (size_t i = 0; i < 3; i++) {
        struct ms_command command = command_of(&m, MS_COMMAND_PUT, "k", "v");

        entries[i] = fixture_entry(1 + i, &command);
    }
    cr_assert_eq(apply_entries(m.apply, &entries[1], 2, results, &count, NULL), MS_EPROTO);
    MUST(apply_entries(m.apply, entries, 2, results, &count, err));
    cr_assert_eq(count, 2);
    MUST(apply_entries(m.apply, entries, 2, results, &count, err));
    cr_assert_eq(count, 0);
    MUST(apply_entries(m.apply, entries, 3, results, &count, err));
    cr_assert_eq(count, 1);
    cr_assert_eq(results[0].id.seq, 3);
    entries[2].index = 7;
    cr_assert_eq(apply_entries(m.apply, entries, 3, results, &count, NULL), MS_EPROTO);
    engine_meta(m.engine, &meta);
    cr_assert_eq(meta.applied, 3);
    cr_assert_eq(meta.revision, 4);
    MUST(apply_entries(m.apply, NULL, 0, results, &count, err));
    for (size_t i = 0; i < 3; i++) {
        fixture_free_entry(&entries[i]);
    }
    machine_fini(&m);
}

/* Empty entries and configuration changes only advance the applied index. */
Test(apply, entries_without_a_command_only_advance_the_index)
{
    static const uint8_t nonsense[60] = {9, 9, 9};
    const struct apply_entry entries[] = {
        {.index = 1, .term = 3, .type = MS_ENTRY_NORMAL},
        {.index = 2, .term = 3, .type = MS_ENTRY_CONF_CHANGE_V2, .data = nonsense, .len_bytes = 5},
        {.index = 3, .term = 4, .type = MS_ENTRY_CONF_CHANGE, .data = nonsense, .len_bytes = 60},
        {.index = 4, .term = 5, .type = MS_ENTRY_NORMAL},
    };
    struct machine m;
    struct apply_result results[4];
    struct ms_store_meta meta;
    size_t count = 99;

    machine_init(&m);
    MUST(apply_entries(m.apply, entries, 4, results, &count, err));
    cr_assert_eq(count, 0);
    engine_meta(m.engine, &meta);
    cr_assert_eq(meta.applied, 4);
    cr_assert_eq(meta.applied_term, 5);
    cr_assert_eq(meta.revision, 1);
    machine_fini(&m);
}

static size_t encode_conf(node_id member, uint8_t dst[MS_CONF_STATE_BYTES_MAX])
{
    struct ms_conf_state conf = {.member_count = 1};

    conf.members[0].id = member;
    conf.members[0].flags = MS_CONF_VOTER;
    (void)snprintf(conf.members[0].peer_url, sizeof(conf.members[0].peer_url), "http://h:%d",
                   (int)member);
    ms_conf_state_encode(&conf, dst);
    return ms_conf_state_encoded_bytes(&conf);
}

static void expect_conf(struct machine *machine, node_id member)
{
    uint8_t data[MS_CONF_STATE_BYTES_MAX];
    struct ms_conf_state conf;
    size_t bytes = 0;

    MUST(engine_conf(machine->engine, data, &bytes, err));
    if (member == 0) {
        cr_assert_eq(bytes, 0);
        return;
    }
    cr_assert_eq(ms_conf_state_decode(data, bytes, &conf), MS_OK);
    cr_assert_eq(conf.members[0].id, member);
}

/* A configuration takes effect when its entry is applied, and not earlier. */
Test(apply, configurations_take_effect_with_their_entries)
{
    struct apply_entry entries[4];
    struct apply_result results[4];
    uint8_t conf[MS_CONF_STATE_BYTES_MAX];
    struct machine m;
    size_t bytes;
    size_t count;

    machine_init(&m);
    for (size_t i = 0; i < 4; i++) {
        entries[i] =
            (struct apply_entry){.index = 1 + i, .term = 1, .type = MS_ENTRY_CONF_CHANGE_V2};
    }
    bytes = encode_conf(1, conf);
    MUST(apply_conf(m.apply, 1, conf, bytes, err));
    bytes = encode_conf(2, conf);
    MUST(apply_conf(m.apply, 3, conf, bytes, err));
    MUST(apply_conf(m.apply, 3, conf, bytes, err)); /* From a raftd that has restarted. */
    cr_assert_eq(apply_conf(m.apply, 2, conf, bytes, NULL), MS_EPROTO);
    cr_assert_eq(apply_conf(m.apply, 4, conf, bytes - 1, NULL), MS_ECORRUPT);
    expect_conf(&m, 0);
    MUST(apply_entries(m.apply, entries, 2, results, &count, err));
    expect_conf(&m, 1);
    MUST(apply_entries(m.apply, &entries[2], 2, results, &count, err));
    expect_conf(&m, 2);
    /* A configuration for an index that is already applied is ignored. */
    MUST(apply_conf(m.apply, 2, conf, bytes, err));
    machine_reopen(&m);
    expect_conf(&m, 2);
    for (raft_index i = 0; i < APPLY_CONFS_MAX; i++) {
        MUST(apply_conf(m.apply, 10 + i, conf, bytes, err));
    }
    cr_assert_eq(apply_conf(m.apply, 1000, conf, bytes, NULL), MS_EFULL);
    machine_fini(&m);
}

/* The state and the results do not depend on how entries are split into batches. */
Test(apply, batches_do_not_matter)
{
    struct fixture_random random = fixture_random_init("batches_do_not_matter");
    enum {
        TOTAL = 600
    };
    static struct apply_entry entries[TOTAL];
    static struct apply_result one[TOTAL];
    static struct apply_result many[TOTAL];
    struct machine single;
    struct machine batched;
    uint64_t left;
    uint64_t right;
    size_t count;

    machine_init(&single);
    machine_init(&batched);
    for (size_t i = 0; i < TOTAL; i++) {
        static struct fixture_key key;
        struct ms_command command = {
            .id = {.client_id = 1 + fixture_below(&random, 3),
                   .seq = 1 + fixture_below(&random, 400)},
            .ack_seq = fixture_below(&random, 100),
            .kind = fixture_below(&random, 3) == 0 ? MS_COMMAND_DELETE : MS_COMMAND_PUT,
            .condition = (enum ms_command_condition)fixture_below(&random, 4),
            .revision = fixture_below(&random, 300),
        };

        fixture_key_of(fixture_below(&random, 40), &key);
        command.key = key.data;
        command.key_bytes = key.bytes;
        entries[i] = fixture_entry(1 + i, &command);
        MUST(apply_entries(single.apply, &entries[i], 1, &one[i], &count, err));
        cr_assert_eq(count, 1);
    }
    for (size_t done = 0; done < TOTAL;) {
        size_t take = 1 + fixture_below(&random, 100);

        take = take > TOTAL - done ? TOTAL - done : take;
        MUST(apply_entries(batched.apply, &entries[done], take, &many[done], &count, err));
        cr_assert_eq(count, take);
        done += take;
    }
    for (size_t i = 0; i < TOTAL; i++) {
        cr_assert_eq(one[i].code, many[i].code);
        cr_assert_eq(one[i].revision, many[i].revision);
        cr_assert_eq(one[i].duplicate, many[i].duplicate);
        fixture_free_entry(&entries[i]);
    }
    MUST(engine_hash(single.engine, 0, &left, err));
    MUST(engine_hash(batched.engine, 0, &right, err));
    cr_assert_eq(left, right);
    machine_fini(&single);
    machine_fini(&batched);
}
