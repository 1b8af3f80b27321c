/*
 * Tests the cluster version in the replicated state, and that the state machine never skips an
 * entry that it does not understand.
 */
#include "common/kv/op.h"
#include "common/kv/state_check.h"
#include "common/node/version.h"
#include "tests/unit/storaged/engine_fixture.h"

static char directory[256];
static struct engine *engine;
static struct apply *apply;

static void set_up(void)
{
    fixture_make_dir(directory);
    MUST(memory_engine_create(directory, FIXTURE_LIMIT_BYTES, &engine, err));
    MUST(apply_create(engine, &apply, err));
}

static void tear_down(void)
{
    apply_destroy(apply);
    engine_close(engine);
    fixture_remove_dir(directory);
}

TestSuite(cluster_version, .init = set_up, .fini = tear_down);

static const struct ms_command put = {
    .kind = MS_COMMAND_PUT, .key = (const uint8_t *)"k", .key_bytes = 1};

static struct ms_command raise_to(uint64_t version)
{
    return (struct ms_command){.kind = MS_COMMAND_CLUSTER_VERSION, .cluster_version = version};
}

/*
 * Tries twice to apply a batch that has the entry `unknown` between two puts. Asserts that only the
 * first put takes effect and that the error contains `text`. Frees `unknown`.
 */
static void expect_stop(struct apply_entry unknown, const char *text)
{
    struct apply_entry entries[] = {fixture_entry(1, &put), unknown, fixture_entry(3, &put)};
    struct apply_result results[3];
    struct ms_store_meta meta;
    struct ms_err err;
    size_t count;

    for (int attempt = 0; attempt < 2; attempt++) {
        cr_assert_eq(apply_entries(apply, entries, 3, results, &count, &err), MS_EVERSION);
        cr_assert_not_null(strstr(err.text, text), "%s", err.text);
        engine_meta(engine, &meta);
        cr_assert_eq(meta.applied, 1);
        cr_assert_eq(meta.revision, 2);
    }
    for (size_t i = 0; i < 3; i++) {
        fixture_free_entry(&entries[i]);
    }
}

static struct apply_entry put_with_byte(size_t offset, uint8_t value)
{
    struct apply_entry entry = fixture_entry(2, &put);

    ((uint8_t *)(uintptr_t)entry.data)[offset] = value;
    return entry;
}

Test(cluster_version, unknown_format_stops_applying)
{
    expect_stop(put_with_byte(0, 9), "log entry 2");
}

Test(cluster_version, unknown_kind_stops_applying)
{
    expect_stop(put_with_byte(1, MS_COMMAND_KIND_MAX + 1), "log entry 2");
}

Test(cluster_version, unknown_entry_type_stops_applying)
{
    struct apply_entry entry = fixture_entry(2, &put);

    entry.type = MS_ENTRY_CONF_CHANGE_V2 + 1;
    expect_stop(entry, "log entry 2");
}

Test(cluster_version, unknown_operation_stops_applying)
{
    static const uint8_t body[8] = {MS_OP_TXN + 1};
    const struct ms_command command = {
        .kind = MS_COMMAND_OP, .body = body, .body_bytes = sizeof(body)};

    expect_stop(fixture_entry(2, &command), "log entry 2");
}

Test(cluster_version, command_of_a_later_version_stops_applying)
{
    static const uint8_t body[MS_CHECK_HEADER_BYTES + MS_CHECK_MEMBER_BYTES];
    const struct ms_command command = {
        .kind = MS_COMMAND_STATE_CHECK, .body = body, .body_bytes = sizeof(body)};

    expect_stop(fixture_entry(2, &command), "in cluster version 1");
}

Test(cluster_version, unsupported_version_stops_applying)
{
    const struct ms_command command = raise_to(77);

    expect_stop(fixture_entry(2, &command), "requires cluster version 77");
    cr_assert_eq(apply_cluster_version(apply), MS_CLUSTER_VERSION_1);
}

Test(cluster_version, version_is_stored_and_never_lowered)
{
    const struct ms_command raise = raise_to(MS_CLUSTER_VERSION_2);
    const struct ms_command lower = raise_to(MS_CLUSTER_VERSION_1);

    cr_assert_eq(apply_cluster_version(apply), MS_CLUSTER_VERSION_1);
    fixture_apply(engine, apply, &raise);
    fixture_apply(engine, apply, &lower);
    apply_destroy(apply);
    MUST(apply_create(engine, &apply, err));
    cr_assert_eq(apply_cluster_version(apply), MS_CLUSTER_VERSION_2);
}

Test(cluster_version, large_transaction_stops_applying_in_version_1)
{
    static struct ms_op ops[MS_TXN_OPS_DEFAULT + 1];
    static uint8_t body[8192];
    const struct ms_op txn = {.kind = MS_OP_TXN, .txn.success = {ops, MS_TXN_OPS_DEFAULT + 1}};
    struct ms_command command = {.kind = MS_COMMAND_OP, .body = body};

    for (size_t i = 0; i < txn.txn.success.count; i++) {
        ops[i] =
            (struct ms_op){.kind = MS_OP_DELETE_RANGE, .range = {.key = put.key, .key_bytes = 1}};
    }
    command.body_bytes = ms_op_encoded_bytes(&txn);
    ms_op_encode(&txn, body);
    expect_stop(fixture_entry(2, &command), "log entry 2");
}
