/*
 * Tests every row of common/kv/commands.def and common/kv/records.def. A new command needs an
 * example in make_example(), and some example must write each new record.
 */
#include <signal.h>

#include "common/kv/command_rules.h"
#include "common/kv/state_check.h"
#include "storaged/engine/state_hash.h"
#include "storaged/snapshot/files.h"
#include "storaged/state_machine/live_size.h"
#include "storaged/state_machine/loadable.h"
#include "storaged/state_machine/private.h"
#include "tests/unit/storaged/op_fixture.h"

#define LEASE_ID 7

/* The commands and records of cluster version 3, which must not change. */
#define RELEASED_KIND_MAX   MS_COMMAND_TIMESTAMP
#define RELEASED_HASHED     "ASUabkls"
#define RELEASED_NOT_HASHED "CLRTVpq"

/* Sets every field that a kind of command uses. The command must succeed after prepare(). */
static void make_example(enum ms_command_kind kind, struct ms_command *out)
{
    static const struct ms_op op = PUT_WITH("leased", "v", 0, LEASE_ID);
    static const struct ms_check check = {.count = 1,
                                          .members = {{.id = 1, .flags = MS_CHECK_VOTER}}};
    static const struct ms_import demotion = {.floor = 1, .mirror.action = MS_MIRROR_DEMOTE};
    const struct ms_auth_change change = {.action = MS_AUTH_ADD_ROLE,
                                          .name = MS_BYTES_LITERAL("role")};
    struct ms_tenant_request tenant = {.action = MS_TENANT_ADD,
                                       .name = MS_BYTES_LITERAL("tenant"),
                                       .prefix = MS_BYTES_LITERAL("k")};
    static uint8_t body[MS_CHECK_BYTES_MAX];
    struct ms_wire wire = ms_wire_writer(body, sizeof(body));

    memset(out, 0, sizeof(*out));
    out->kind = kind;
    out->id = (struct ms_op_id){CLIENT_ID, 1};
    out->ack_seq = 1;
    out->key = (const uint8_t *)"k";
    out->value = (const uint8_t *)"v";
    out->body = body;
    switch (kind) {
    case MS_COMMAND_PUT:
    case MS_COMMAND_DELETE:
        out->key_bytes = 1;
        out->value_bytes = kind == MS_COMMAND_PUT;
        out->condition = MS_CONDITION_MOD_REVISION;
        out->revision = 2;
        return;
    case MS_COMMAND_COMPACT:
        out->revision = 2;
        return;
    case MS_COMMAND_OP:
        ms_op_encode(&op, body);
        out->body_bytes = ms_op_encoded_bytes(&op);
        return;
    case MS_COMMAND_LEASE_GRANT:
        out->lease = (struct ms_lease_command){.lease = LEASE_ID + 1, .ttl_s = 60};
        return;
    case MS_COMMAND_LEASE_REVOKE:
    case MS_COMMAND_LEASE_RENEW:
        out->lease.lease = LEASE_ID;
        return;
    case MS_COMMAND_LEASE_EXPIRE:
        out->lease = (struct ms_lease_command){.lease = LEASE_ID, .renewal_index = 1};
        return;
    case MS_COMMAND_LEASE_CHECKPOINT:
        ms_command_encode_checkpoint(&(struct ms_lease_checkpoint){LEASE_ID, 1, 30}, body);
        out->body_bytes = MS_COMMAND_CHECKPOINT_BYTES;
        return;
    case MS_COMMAND_ALARM:
        out->alarm_action = MS_ALARM_ACTIVATE;
        out->alarm = (struct ms_alarm){.member = 3, .kind = MS_ALARM_NO_SPACE};
        return;
    case MS_COMMAND_CLUSTER_VERSION:
        out->cluster_version = MS_CLUSTER_VERSION_2;
        return;
    case MS_COMMAND_STATE_CHECK:
        out->body_bytes = ms_check_encode(&check, body);
        return;
    case MS_COMMAND_AUTH:
        ms_auth_change_encode(&change, body);
        out->body_bytes = ms_auth_change_encoded_bytes(&change);
        return;
    case MS_COMMAND_IMPORT:
        out->body_bytes = (size_t)(ms_import_put_header(&demotion, body) - body);
        return;
    case MS_COMMAND_TIMESTAMP:
        out->time_ms = 5000;
        return;
    case MS_COMMAND_TENANT:
        ms_tenant_request_wire(&wire, &tenant);
        out->body_bytes = wire.used_bytes;
        return;
    }
    cr_assert_fail("command %d has no example", kind);
}

/* Creates a store of the latest version, with the lease LEASE_ID and the key "k" at revision 2. */
static void prepare(struct machine *m, const struct engine_kind *engine)
{
    const struct ms_command commands[] = {
        {.kind = MS_COMMAND_LEASE_GRANT, .lease = {.lease = LEASE_ID, .ttl_s = 60}},
        {.kind = MS_COMMAND_CLUSTER_VERSION, .cluster_version = ms_version_cluster_max()},
        {.kind = MS_COMMAND_PUT, .key = (const uint8_t *)"k", .key_bytes = 1}};

    machine_init(m, engine);
    MUST(live_size_count_step(apply_live_size(m->apply), m->engine, err));
    for (size_t i = 0; i < sizeof(commands) / sizeof(commands[0]); i++) {
        (void)fixture_apply(m->engine, m->apply, &commands[i]);
    }
}

static void enable_auth(struct machine *m)
{
    const struct ms_bytes root = MS_BYTES_LITERAL("root");
    const struct ms_auth_change changes[] = {{MS_AUTH_ADD_USER, .name = root},
                                             {MS_AUTH_GRANT_ROLE, .name = root, .argument = root},
                                             {.action = MS_AUTH_ENABLE}};
    uint8_t body[64];

    for (size_t i = 0; i < sizeof(changes) / sizeof(changes[0]); i++) {
        ms_auth_change_encode(&changes[i], body);
        (void)fixture_apply(
            m->engine, m->apply,
            &(struct ms_command){.kind = MS_COMMAND_AUTH,
                                 .body = body,
                                 .body_bytes = ms_auth_change_encoded_bytes(&changes[i])});
    }
}

static enum ms_result_code apply_example(struct machine *m, enum ms_command_kind kind)
{
    struct ms_command command;

    make_example(kind, &command);
    if (kind == MS_COMMAND_TENANT) {
        enable_auth(m);
        command.user = MS_USER_SYSTEM;
    }
    command.id.seq = ++m->seq;
    return fixture_apply(m->engine, m->apply, &command).code;
}

static uint64_t hash_of(struct machine *m)
{
    struct engine_snapshot *snapshot;
    uint64_t hash;

    MUST(engine_snapshot_begin(m->engine, &snapshot, err));
    MUST(state_hash(m->engine, snapshot, NULL, &hash, err));
    engine_snapshot_end(m->engine, snapshot);
    return hash;
}

/* ---- commands ---- */

Test(catalogs, every_field_of_every_command_is_encoded)
{
    for (int kind = 1; kind <= MS_COMMAND_KIND_MAX; kind++) {
        struct ms_command in;
        struct ms_command out;
        struct apply_entry entry;

        make_example(kind, &in);
        entry = fixture_entry(1, &in);
        cr_assert_eq(entry.data[0] == MS_COMMAND_FORMAT, kind <= MS_COMMAND_COMPACT);
        cr_assert_eq(ms_command_decode(entry.data, entry.len_bytes - 1, &out), MS_ECORRUPT);
        cr_assert_eq(ms_command_decode(entry.data, entry.len_bytes, &out), MS_OK);
        cr_assert(ms_bytes_equal(ms_bytes_of(in.body, in.body_bytes),
                                 ms_bytes_of(out.body, out.body_bytes)));
        in.key = in.value = in.body = NULL; /* Clear every pointer, because decoding moves it. */
        /* Comparing the bytes that are set covers fields that this test does not know. */
        for (size_t at = 0; at < sizeof(in); at++) {
            const uint8_t byte = ((const uint8_t *)&in)[at];

            cr_assert(byte == 0 || byte == ((const uint8_t *)&out)[at],
                      "command %d loses the field at offset %zu", kind, at);
        }
        fixture_free_entry(&entry);
    }
}

Test(catalogs, a_new_command_needs_a_new_cluster_version)
{
    static struct ms_op_tree scratch;

    for (int kind = 1; kind <= MS_COMMAND_KIND_MAX; kind++) {
        struct ms_command command;

        make_example(kind, &command);
        cr_assert_eq(ms_command_required_version(&command, &scratch) > MS_CLUSTER_VERSION_3,
                     kind > RELEASED_KIND_MAX, "command %d", kind);
    }
}

static void expect_rejections(enum ms_command_kind kind)
{
    static const struct ms_op put = PUT("k", "v");
    static const struct ms_command corrupt = {.kind = MS_COMMAND_ALARM,
                                              .alarm_action = MS_ALARM_ACTIVATE,
                                              .alarm.kind = MS_ALARM_CORRUPT};
    struct ms_command_rejection stated;
    struct ms_command command;
    struct machine m;

    make_example(kind, &command);
    stated = ms_command_rejection(&command, kind == MS_COMMAND_OP ? &put : NULL);
    prepare(&m, &memory_kind);
    cr_assert_eq(apply_example(&m, MS_COMMAND_IMPORT), MS_RESULT_OK);
    cr_assert_eq(apply_example(&m, kind) == MS_RESULT_STANDBY, stated.on_standby, "%d", kind);
    cr_assert_eq(apply_example(&m, MS_COMMAND_ALARM), MS_RESULT_OK);
    cr_assert_eq(apply_example(&m, kind) == MS_RESULT_NO_SPACE, stated.if_full, "%d", kind);
    (void)fixture_apply(m.engine, m.apply, &corrupt);
    cr_assert_eq(apply_example(&m, kind) == MS_RESULT_CORRUPT, stated.if_corrupt, "%d", kind);
    machine_fini(&m);
}

Test(catalogs, every_command_is_rejected_as_its_row_states)
{
    for (int kind = 1; kind <= MS_COMMAND_KIND_MAX; kind++) {
        expect_rejections(kind);
    }
}

/* Creates *to from a snapshot of *from, which must be loadable. */
static void copy_by_snapshot(struct machine *from, struct machine *to)
{
    struct engine_snapshot_info info;
    struct engine_snapshot *snapshot;
    struct snapshot_files *files;
    struct snapshot_file file;
    char path[300];

    (void)snprintf(path, sizeof(path), "%s/snap", from->dir);
    MUST(snapshot_files_open(path, &files, err));
    MUST(engine_snapshot_begin(from->engine, &snapshot, err));
    MUST(loadable_check(from->engine, snapshot, err));
    MUST(snapshot_files_write(files, from->engine, snapshot, NULL, &file, err));
    engine_snapshot_end(from->engine, snapshot);
    machine_init(to, engine_kinds[ENGINE_KINDS - 1]);
    apply_destroy(to->apply);
    MUST(snapshot_files_load(files, &file, to->engine, NULL, &info, err));
    MUST(apply_create(to->engine, &to->apply, err));
    to->seq = from->seq;
    snapshot_files_close(files);
}

/* The second application of the example reveals state that the first has left only in memory. */
Test(catalogs, the_effect_of_every_command_survives_a_snapshot)
{
    for (int kind = 1; kind <= MS_COMMAND_KIND_MAX; kind++) {
        struct machine m;
        struct machine copy;

        prepare(&m, &memory_kind);
        cr_assert_eq(apply_example(&m, kind), MS_RESULT_OK, "command %d", kind);
        copy_by_snapshot(&m, &copy);
        cr_assert_eq(hash_of(&m), hash_of(&copy), "command %d", kind);
        cr_assert_eq(apply_example(&m, kind), apply_example(&copy, kind), "command %d", kind);
        cr_assert_eq(hash_of(&m), hash_of(&copy), "command %d", kind);
        machine_fini(&copy);
        machine_fini(&m);
    }
}

static const struct engine_ops *real_ops;
static struct engine_batch_size reserved;

static int note_reserved(struct engine *engine, const struct engine_batch_size *size,
                         struct ms_err *err)
{
    reserved = *size;
    return real_ops->begin(engine, size, err);
}

static int put_reserved(struct engine *engine, const uint8_t *name, size_t name_bytes,
                        const uint8_t *value, size_t value_bytes, struct ms_err *err)
{
    /* The rows do not count the records of sessions and sizes. */
    static const char uncounted[] = {ENGINE_RECORD_SESSION, ENGINE_RECORD_BODY,
                                     ENGINE_RECORD_HISTORY_SIZE, ENGINE_RECORD_LIVE_SIZE, 0};

    if (strchr(uncounted, name[0]) == NULL) {
        cr_assert(reserved.operations > 0 && reserved.bytes >= name_bytes + value_bytes,
                  "record %c exceeds the batch estimate", name[0]);
        reserved.operations--;
        reserved.bytes -= name_bytes + value_bytes;
    }
    return real_ops->record_put(engine, name, name_bytes, value, value_bytes, err);
}

Test(catalogs, every_command_reserves_space_for_its_records)
{
    for (int kind = 1; kind <= MS_COMMAND_KIND_MAX; kind++) {
        struct engine_ops ops;
        struct machine m;

        prepare(&m, &memory_kind);
        real_ops = m.engine->ops;
        ops = *real_ops;
        ops.begin = note_reserved;
        ops.record_put = put_reserved;
        m.engine->ops = &ops;
        cr_assert_eq(apply_example(&m, kind), MS_RESULT_OK, "command %d", kind);
        machine_fini(&m);
    }
}

/* ---- records ---- */

static const struct {
    uint8_t tag;
    bool is_loaded;
} records[] = {
#define LOADED(call)                                                    true
#define NOT_LOADED                                                      false
#define RECORD(name, tag, hashed, restored, exported, mirrored, loaded) {tag, loaded},
#include "common/kv/records.def"
};

static int note_tag(void *ctx, const uint8_t *name, size_t name_bytes, const uint8_t *value,
                    size_t value_bytes, struct ms_err *err)
{
    bool *is_written = ctx;

    (void)name_bytes;
    (void)value;
    (void)value_bytes;
    (void)err;
    is_written[name[0]] = true;
    return MS_OK;
}

Test(catalogs, some_example_writes_every_record)
{
    /* These need a backup, a restore or an attached mirror, and have tests of their own. */
    bool is_written[UINT8_MAX + 1] = {[ENGINE_RECORD_LOG_SUFFIX] = true,
                                      [ENGINE_RECORD_RESTORED] = true,
                                      [ENGINE_RECORD_STAGED] = true};

    for (int kind = 1; kind <= MS_COMMAND_KIND_MAX; kind++) {
        struct machine m;

        prepare(&m, &memory_kind);
        (void)apply_example(&m, kind);
        MUST(engine_records(m.engine, &(struct engine_record_range){0}, note_tag, is_written, err));
        machine_fini(&m);
    }
    for (int tag = 0; tag <= UINT8_MAX; tag++) {
        cr_assert_eq(is_written[tag], engine_record_rules((uint8_t)tag).has_row, "record %c", tag);
    }
}

Test(catalogs, every_record_is_loaded_into_memory)
{
    static const char exempt[] = {
        /* These are not loaded. */
        ENGINE_RECORD_BODY, ENGINE_RECORD_ATTACHED, ENGINE_RECORD_STAGED, ENGINE_RECORD_LOG_SUFFIX,
        /* These are kept behind pointers, and no command writes the last. */
        ENGINE_RECORD_SESSION, ENGINE_RECORD_LEASE, ENGINE_RECORD_RESTORED, 0};
    static struct apply before;
    bool is_kept[UINT8_MAX + 1] = {0};

    for (int kind = 1; kind <= MS_COMMAND_KIND_MAX; kind++) {
        struct machine empty;
        struct machine m;
        struct apply *apply;

        prepare(&m, &memory_kind);
        (void)apply_example(&m, kind);
        machine_init(&empty, &memory_kind);
        apply = empty.apply;
        apply->engine = m.engine;
#undef LOADED
#undef NOT_LOADED
#define LOADED(call) MUST(call)
#define NOT_LOADED
#define RECORD(name, tag, hashed, restored, exported, mirrored, loaded) \
    memcpy(&before, apply, sizeof(before));                             \
    loaded;                                                             \
    is_kept[tag] |= memcmp(&before, apply, sizeof(before)) != 0;
#include "common/kv/records.def"
        machine_fini(&empty);
        machine_fini(&m);
    }
    for (size_t i = 0; i < sizeof(records) / sizeof(records[0]); i++) {
        const uint8_t tag = records[i].tag;

        cr_assert(is_kept[tag] || strchr(exempt, tag) != NULL, "record %c is not loaded", tag);
    }
}

/* Writes a record with a name and a value that no loader accepts. */
static void write_invalid_record(struct machine *m, uint8_t tag)
{
    const uint8_t name[ENGINE_RECORD_NAME_MAX] = {tag};
    const struct engine_batch_size size = {.operations = 1, .bytes = sizeof(name) + 1};
    struct ms_store_meta meta;

    engine_meta(m->engine, &meta);
    MUST(engine_begin(m->engine, &size, err));
    MUST(engine_record_put(m->engine, name, sizeof(name), name, 1, err));
    MUST(engine_commit(m->engine, &meta, err));
}

Test(catalogs, every_record_is_hashed_and_validated_as_its_row_states)
{
    for (size_t i = 0; i < sizeof(records) / sizeof(records[0]); i++) {
        const uint8_t tag = records[i].tag;
        const bool is_hashed = engine_record_rules(tag).is_hashed;
        struct engine_snapshot *snapshot;
        struct machine m;
        uint64_t before;

        cr_assert_null(strchr(is_hashed ? RELEASED_NOT_HASHED : RELEASED_HASHED, tag), "%c", tag);
        if (tag == ENGINE_RECORD_CLUSTER_VERSION) {
            continue; /* The engine takes no snapshot if this record is invalid. */
        }
        prepare(&m, &memory_kind);
        before = hash_of(&m);
        write_invalid_record(&m, tag);
        cr_assert_eq(hash_of(&m) != before, is_hashed, "record %c", tag);
        if (records[i].is_loaded) {
            MUST(engine_snapshot_begin(m.engine, &snapshot, err));
            cr_assert_eq(loadable_check(m.engine, snapshot, NULL), MS_ECORRUPT, "record %c", tag);
            engine_snapshot_end(m.engine, snapshot);
        }
        machine_fini(&m);
    }
}

Test(catalogs, a_record_without_a_row_cannot_be_written, .signal = SIGABRT)
{
    (void)engine_record_put(NULL, (const uint8_t *)"?", 1, NULL, 0, NULL);
}
