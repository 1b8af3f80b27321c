/*
 * Tests the admission of puts by transactions, imports and mirrors with every engine.
 */
#include "common/kv/import.h"
#include "common/node/version.h"
#include "tests/unit/storaged/op_fixture.h"

#define FLOOR       1000
#define ENDED_LEASE 7

static void prepare(struct machine *m)
{
    const struct ms_command upgrade = {.kind = MS_COMMAND_CLUSTER_VERSION,
                                       .cluster_version = MS_CLUSTER_VERSION_3};

    cr_assert_eq(fixture_apply(m->engine, m->apply, &upgrade).code, MS_RESULT_OK);
}

/* Applies an import batch. Unless `lease` is 0, the batch puts the key "k" with that lease. */
static enum ms_result_code import(struct machine *m, enum ms_mirror_action action, uint64_t lease)
{
    const struct ms_import batch = {.floor = action == MS_MIRROR_NONE ? FLOOR : 0,
                                    .key_count = lease != 0,
                                    .mirror = {.action = action,
                                               .epoch = apply_standby(m->apply)->epoch,
                                               .position = {.source_id = 1, .revision = 2}}};
    const struct ms_kv kv = {.key = (const uint8_t *)"k",
                             .key_bytes = 1,
                             .create_revision = 2,
                             .mod_revision = 2,
                             .version = 1,
                             .lease = lease};
    uint8_t body[256];
    uint8_t *end = ms_import_put_header(&batch, body);
    struct ms_command command = {
        .id = {CLIENT_ID, ++m->seq}, .ack_seq = 1, .kind = MS_COMMAND_IMPORT, .body = body};

    if (lease != 0) {
        end = ms_import_put_key(&batch, &kv, end);
    }
    command.body_bytes = (size_t)(end - body);
    return fixture_apply(m->engine, m->apply, &command).code;
}

static void run_private_lease(struct machine *m)
{
    uint64_t lease;
    size_t count;

    prepare(m);
    EXPECT(m, "put 2", PUT_WITH("k", "1", MS_OP_OWN_LEASE, 60));
    MUST(lease_table_list(m->engine, 0, &lease, 1, &count, err));
    cr_assert_eq(import(m, MS_MIRROR_NONE, lease), MS_RESULT_LEASE_NOT_FOUND);
    EXPECT_TXN(m, "code 17", PUT("a", "1"), PUT_WITH("b", "1", 0, lease));
    EXPECT(m, "put 3", PUT_WITH("k", "2", 0, lease));
}

Test(apply_admission, only_a_client_put_of_its_own_key_may_name_a_private_lease)
{
    for_each_engine(run_private_lease);
}

static void run_ended_lease(struct machine *m)
{
    char expected[32];

    prepare(m);
    cr_assert_eq(import(m, MS_MIRROR_NONE, ENDED_LEASE), MS_RESULT_LEASE_NOT_FOUND);
    cr_assert_eq(import(m, MS_MIRROR_ATTACH, 0), MS_RESULT_OK);
    cr_assert_eq(import(m, MS_MIRROR_WRITE, ENDED_LEASE), MS_RESULT_OK);
    cr_assert_eq(import(m, MS_MIRROR_FORCE_PROMOTE, 0), MS_RESULT_OK);
    EXPECT(m, "code 17", PUT_WITH("k", "1", 0, ENDED_LEASE));
    (void)snprintf(expected, sizeof(expected), "put %llu", (unsigned long long)revision_of(m) + 1);
    EXPECT(m, expected, PUT_WITH("k", "1", MS_OP_IGNORE_LEASE, 0));
}

Test(apply_admission, an_ended_lease_may_be_mirrored_and_kept_but_not_named)
{
    for_each_engine(run_ended_lease);
}

static void run_order(struct machine *m)
{
    EXPECT(m, "code 17", PUT_WITH("missing", "", MS_OP_IGNORE_VALUE, ENDED_LEASE));
    EXPECT(m, "code 8", PUT_WITH("missing", "", MS_OP_IGNORE_VALUE, 0));
}

Test(apply_admission, a_missing_lease_is_reported_before_a_missing_key)
{
    for_each_engine(run_order);
}
