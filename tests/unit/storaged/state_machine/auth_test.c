/*
 * Tests, with every engine, that commands are authorized when they are applied.
 */
#include "common/auth/state.h"
#include "common/node/version.h"
#include "storaged/engine/state_hash.h"
#include "tests/support/seed.h"
#include "tests/unit/storaged/op_fixture.h"

#define LEASE 7

/* alice may write the keys from "a" up to "c", and bob those from "b" up to "d". */
static uint32_t alice;
static uint32_t bob;

static struct ms_bytes bytes_of(const char *text)
{
    return (struct ms_bytes){(const uint8_t *)text, strlen(text)};
}

static struct ms_command as(struct machine *m, uint32_t user, struct ms_command command)
{
    command.id = (struct ms_op_id){CLIENT_ID, ++m->seq};
    command.ack_seq = 1;
    command.user = user;
    return command;
}

/* Returns a command whose body is valid until the next call. */
static struct ms_command change_command(struct machine *m, const struct ms_auth_change *change)
{
    static uint8_t body[128];

    ms_auth_change_encode(change, body);
    return as(m, MS_USER_SYSTEM,
              (struct ms_command){.kind = MS_COMMAND_AUTH,
                                  .body = body,
                                  .body_bytes = ms_auth_change_encoded_bytes(change)});
}

/* Returns a command whose body is valid until the next call. */
static struct ms_command op_command(struct machine *m, uint32_t user, const struct ms_op *op)
{
    static uint8_t body[128];

    ms_op_encode(op, body);
    return as(m, user,
              (struct ms_command){
                  .kind = MS_COMMAND_OP, .body = body, .body_bytes = ms_op_encoded_bytes(op)});
}

static struct ms_command attach(struct machine *m, uint32_t user, const char *key, uint64_t lease)
{
    const struct ms_op put = {.kind = MS_OP_PUT,
                              .range = {.key = (const uint8_t *)key, .key_bytes = 1},
                              .put.lease = lease};

    return op_command(m, user, &put);
}

static struct ms_command on_lease(struct machine *m, uint32_t user, enum ms_command_kind kind)
{
    return as(m, user, (struct ms_command){.kind = kind, .lease = {.lease = LEASE, .ttl_s = 60}});
}

static enum ms_result_code run(struct machine *m, struct ms_command command)
{
    return fixture_apply(m->engine, m->apply, &command).code;
}

static enum ms_result_code change(struct machine *m, enum ms_auth_action action, const char *name,
                                  const char *argument, const char *range_end)
{
    const struct ms_auth_change wanted = {
        .action = action,
        .access = action == MS_AUTH_GRANT_PERMISSION ? MS_AUTH_READ_WRITE : 0,
        .name = bytes_of(name),
        .argument = bytes_of(argument),
        .range_end = bytes_of(range_end)};

    return run(m, change_command(m, &wanted));
}

static uint32_t add_user(struct machine *m, const char *name, const char *key, const char *end)
{
    cr_assert_eq(change(m, MS_AUTH_ADD_USER, name, "", ""), MS_RESULT_OK);
    cr_assert_eq(change(m, MS_AUTH_ADD_ROLE, name, "", ""), MS_RESULT_OK);
    cr_assert_eq(change(m, MS_AUTH_GRANT_ROLE, name, name, ""), MS_RESULT_OK);
    cr_assert_eq(change(m, MS_AUTH_GRANT_PERMISSION, name, key, end), MS_RESULT_OK);
    return (uint32_t)ms_auth_find(apply_auth(m->apply), MS_AUTH_ADD_USER, bytes_of(name))->node.id;
}

static void set_up(struct machine *m)
{
    (void)run(m, (struct ms_command){.kind = MS_COMMAND_CLUSTER_VERSION,
                                     .cluster_version = MS_CLUSTER_VERSION_2});
    (void)add_user(m, "root", "r", "");
    alice = add_user(m, "alice", "a", "c");
    bob = add_user(m, "bob", "b", "d");
    cr_assert_eq(change(m, MS_AUTH_ENABLE, "", "", ""), MS_RESULT_OK);
    cr_assert_eq(run(m, on_lease(m, alice, MS_COMMAND_LEASE_GRANT)), MS_RESULT_OK);
}

static void run_denials(struct machine *m)
{
    const struct ms_command put = {
        .kind = MS_COMMAND_PUT, .key = (const uint8_t *)"a", .key_bytes = 1};

    set_up(m);
    for (int i = 0; i < 2; i++) {
        cr_assert_eq(run(m, as(m, MS_USER_ANONYMOUS, put)), MS_RESULT_NO_CREDENTIALS);
        cr_assert_eq(run(m, as(m, 999, put)), MS_RESULT_INVALID_TOKEN);
        cr_assert_eq(run(m, as(m, bob, put)), MS_RESULT_PERMISSION_DENIED);
        cr_assert_eq(run(m, op_command(m, bob, &(struct ms_op)DELETE("a", "c"))),
                     MS_RESULT_PERMISSION_DENIED);
        machine_reopen(m);
    }
    cr_assert_eq(revision_of(m), 1);
    cr_assert_eq(run(m, as(m, alice, put)), MS_RESULT_OK);
}

Test(apply_auth, denied_commands_change_nothing)
{
    for_each_engine(run_denials);
}

Test(apply_auth, users_need_cluster_version_2)
{
    struct machine m;
    struct ms_command commands[2];

    machine_init(&m, engine_kinds[0]);
    commands[0] = change_command(&m, &(struct ms_auth_change){.action = MS_AUTH_ENABLE});
    commands[1] = attach(&m, 1, "a", 0);
    for (size_t i = 0; i < 2; i++) {
        struct apply_entry entry = fixture_entry(1, &commands[i]);
        struct apply_result result;
        size_t count;

        cr_assert_eq(apply_entries(m.apply, &entry, 1, &result, &count, NULL), MS_EVERSION);
        fixture_free_entry(&entry);
    }
    machine_fini(&m);
}

/* The two state machines differ only in the name of a role. */
Test(apply_auth, roles_are_in_the_state_hash)
{
    uint64_t hashes[2];

    for (size_t i = 0; i < 2; i++) {
        struct engine_snapshot *snapshot;
        struct machine m;

        machine_init(&m, engine_kinds[0]);
        set_up(&m);
        cr_assert_eq(change(&m, MS_AUTH_ADD_ROLE, i == 0 ? "x" : "y", "", ""), MS_RESULT_OK);
        MUST(engine_snapshot_begin(m.engine, &snapshot, err));
        MUST(state_hash(m.engine, snapshot, NULL, &hashes[i], err));
        engine_snapshot_end(m.engine, snapshot);
        machine_fini(&m);
    }
    cr_assert_neq(hashes[0], hashes[1]);
}

/* ---- leases ---- */

static void run_attachment_by_another_user(struct machine *m)
{
    set_up(m);
    cr_assert_eq(run(m, attach(m, alice, "b", LEASE)), MS_RESULT_OK);
    cr_assert_eq(run(m, attach(m, MS_USER_SYSTEM, "z", LEASE)), MS_RESULT_OK);
    cr_assert_eq(run(m, on_lease(m, alice, MS_COMMAND_LEASE_REVOKE)), MS_RESULT_PERMISSION_DENIED);
}

Test(apply_auth, lease_is_checked_again_after_another_user_attaches_a_key)
{
    for_each_engine(run_attachment_by_another_user);
}

static void run_shared_batch(struct machine *m)
{
    struct apply_entry entries[3];
    struct apply_result results[3];
    struct ms_command command;
    size_t count;

    set_up(m);
    command = attach(m, alice, "a", LEASE);
    entries[0] = fixture_entry(next_index(m), &command);
    command = attach(m, bob, "c", LEASE);
    entries[1] = fixture_entry(next_index(m) + 1, &command);
    command = on_lease(m, alice, MS_COMMAND_LEASE_RENEW);
    entries[2] = fixture_entry(next_index(m) + 2, &command);
    MUST(apply_entries(m->apply, entries, 3, results, &count, err));
    cr_assert_eq(count, 3);
    for (size_t i = 0; i < 3; i++) {
        cr_assert_eq(results[i].code, i == 1 ? MS_RESULT_PERMISSION_DENIED : MS_RESULT_OK);
        fixture_free_entry(&entries[i]);
    }
}

Test(apply_auth, lease_check_sees_the_earlier_entries_of_its_batch)
{
    for_each_engine(run_shared_batch);
}

static enum ms_result_code run_random_command(struct machine *m, uint64_t random)
{
    const uint32_t users[] = {alice, alice, bob, bob, MS_USER_SYSTEM};
    const uint32_t user = users[test_random_below(&random, 5)];
    const char *key = &"abbc"[test_random_below(&random, 4)];
    const uint64_t dice = test_random_below(&random, 20);

    switch (dice) {
    case 0:
        return change(m, MS_AUTH_REVOKE_PERMISSION, "alice", "a", "c");
    case 1:
    case 2:
        return change(m, MS_AUTH_GRANT_PERMISSION, "alice", "a", "c");
    case 3:
        cr_assert_eq(change(m, MS_AUTH_DISABLE, "", "", ""), MS_RESULT_OK);
        (void)run(m, attach(m, user, key, LEASE));
        return change(m, MS_AUTH_ENABLE, "", "", "");
    case 4:
        (void)run(m, on_lease(m, user, MS_COMMAND_LEASE_REVOKE));
        return run(m, on_lease(m, user, MS_COMMAND_LEASE_GRANT));
    default:
        return run(m, dice < 11 ? on_lease(m, user, MS_COMMAND_LEASE_RENEW)
                                : attach(m, user, key, dice < 16 ? LEASE : 0));
    }
}

Test(apply_auth, lease_cache_never_changes_a_decision)
{
    uint64_t random = test_seed("apply_auth");
    struct machine cached;
    struct machine reloaded;

    machine_init(&cached, engine_kinds[ENGINE_KINDS - 1]);
    machine_init(&reloaded, engine_kinds[0]);
    set_up(&cached);
    set_up(&reloaded);
    for (int i = 0; i < 1500; i++) {
        const uint64_t seed = test_random_below(&random, UINT64_MAX);

        apply_destroy(reloaded.apply);
        MUST(apply_create(reloaded.engine, &reloaded.apply, err));
        cr_assert_eq(run_random_command(&cached, seed), run_random_command(&reloaded, seed),
                     "command %d", i);
    }
    machine_fini(&cached);
    machine_fini(&reloaded);
}

/* ---- retries ---- */

static void expect_retry(struct machine *m, const struct ms_command *command,
                         enum ms_result_code code, size_t body_bytes)
{
    const struct apply_result result = fixture_apply(m->engine, m->apply, command);

    cr_assert(result.duplicate);
    cr_assert_eq(result.code, code);
    cr_assert_eq(result.body_bytes, body_bytes);
}

static void run_retries(struct machine *m)
{
    const struct ms_auth_change revoke = {
        .action = MS_AUTH_REVOKE_PERMISSION, .name = bytes_of("bob"), .argument = bytes_of("a")};
    struct ms_command denied;
    struct ms_command failed;

    set_up(m);
    denied = attach(m, bob, "a", 0);
    cr_assert_eq(run(m, denied), MS_RESULT_PERMISSION_DENIED);
    failed = change_command(m, &revoke);
    cr_assert_eq(run(m, failed), MS_RESULT_PERMISSION_NOT_GRANTED);
    cr_assert_eq(change(m, MS_AUTH_GRANT_PERMISSION, "bob", "a", ""), MS_RESULT_OK);
    (void)change_command(m, &revoke); /* Restore the body of `failed`. */
    for (int i = 0; i < 2; i++) {
        expect_retry(m, &denied, MS_RESULT_PERMISSION_DENIED, strlen("a"));
        expect_retry(m, &failed, MS_RESULT_PERMISSION_NOT_GRANTED, 0);
        machine_reopen(m);
    }
    cr_assert_eq(revision_of(m), 1);
}

Test(apply_auth, retry_keeps_its_outcome_after_the_roles_change)
{
    for_each_engine(run_retries);
}

static void run_result_codes(struct machine *m)
{
    struct sessions *sessions;

    for (int pass = 0; pass < 2; pass++) {
        struct ms_store_meta meta;

        cr_assert_eq(sessions_create(&sessions), MS_OK);
        MUST(sessions_load(sessions, m->engine, err));
        engine_meta(m->engine, &meta);
        MUST(engine_begin(m->engine, &(struct engine_batch_size){.operations = 64}, err));
        for (unsigned code = 0; code <= MS_RESULT_CODE_MAX; code++) {
            const struct sessions_entry entry = {.id = {CLIENT_ID, 1 + code},
                                                 .ack_seq = 1,
                                                 .log_index = 1,
                                                 .outcome = {.revision = 5, .code = code}};
            struct op_outcome found;

            if (pass == 0) {
                MUST(sessions_record(sessions, m->engine, &entry, err));
            }
            cr_assert_eq(sessions_find(sessions, entry.id, &found), SESSIONS_DUPLICATE);
            cr_assert(found.code == code && found.flags == 0 && found.revision == 5, "%u", code);
        }
        MUST(sessions_flush(sessions, m->engine, err));
        meta.applied++;
        MUST(engine_commit(m->engine, &meta, err));
        sessions_destroy(sessions);
    }
}

Test(apply_auth, session_records_hold_every_result_code)
{
    for_each_engine(run_result_codes);
}

/* Fills the client's session with denied keys, so that it can store no further result. */
static void fill_session(struct machine *m, const struct ms_command *denied)
{
    enum {
        COUNT = 64
    };

    for (size_t total = 0; total < SESSIONS_BODIES_BYTES_MAX; total += COUNT * denied->key_bytes) {
        struct apply_entry entries[COUNT];
        struct apply_result results[COUNT];
        size_t count;

        for (size_t i = 0; i < COUNT; i++) {
            const struct ms_command command = as(m, bob, *denied);

            entries[i] = fixture_entry(next_index(m) + i, &command);
        }
        MUST(apply_entries(m->apply, entries, COUNT, results, &count, err));
        for (size_t i = 0; i < COUNT; i++) {
            fixture_free_entry(&entries[i]);
        }
    }
}

Test(apply_auth, retry_whose_result_was_not_stored_reveals_nothing)
{
    static const uint8_t key[MS_KEY_BYTES_MAX];
    struct ms_command command = {.kind = MS_COMMAND_PUT, .key = key, .key_bytes = sizeof(key)};
    struct machine m;

    machine_init(&m, engine_kinds[0]);
    set_up(&m);
    cr_assert_eq(run(&m, attach(&m, alice, "a", 0)), MS_RESULT_OK);
    /* Acknowledge the earlier results, so that the denied keys fill the session exactly. */
    {
        struct ms_command ack = as(&m, alice, (struct ms_command){.kind = MS_COMMAND_COMPACT});

        ack.id.seq = ack.ack_seq = m.seq = 16 * SESSIONS_CHUNK;
        cr_assert_eq(run(&m, ack), MS_RESULT_PERMISSION_DENIED);
    }
    fill_session(&m, &command);

    command = as(&m, bob, command);
    cr_assert_eq(run(&m, command), MS_RESULT_PERMISSION_DENIED);
    expect_retry(&m, &command, MS_RESULT_PERMISSION_DENIED, 0);
    command = op_command(&m, bob, &(struct ms_op)DELETE_WITH("a", "", MS_OP_PREV_KV));
    cr_assert_eq(run(&m, command), MS_RESULT_PERMISSION_DENIED);
    expect_retry(&m, &command, MS_RESULT_PERMISSION_DENIED, 0);
    command = on_lease(&m, bob, MS_COMMAND_LEASE_RENEW);
    cr_assert_eq(run(&m, command), MS_RESULT_OK);
    expect_retry(&m, &command, MS_RESULT_BODY_LOST, 0);
    machine_fini(&m);
}
