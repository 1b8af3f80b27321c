/*
 * Tests authorization, mainly against a model that checks every single key.
 */
#include "tests/support/seed.h"
#include "tests/unit/common/auth/fixture.h"

TestSuite(decide, .init = fixture_init, .fini = fixture_fini);

static enum ms_result_code decide(uint32_t user, struct ms_auth_request request)
{
    struct ms_auth_decision decision;

    cr_assert_eq(ms_auth_decide(&auth, user, &request, &decision), MS_OK);
    return decision.code;
}

static enum ms_result_code decide_command(const char *user, struct ms_command command)
{
    return decide(id_of(user),
                  (struct ms_auth_request){.need = MS_NEED_COMMAND, .command = &command});
}

Test(decide, a_zeroed_request_needs_root)
{
    cr_assert_eq(decide(id_of("root"), (struct ms_auth_request){0}), MS_RESULT_OK);
    cr_assert_eq(decide(id_of("alice"), (struct ms_auth_request){0}), MS_RESULT_PERMISSION_DENIED);
    cr_assert_eq(decide(MS_USER_ANONYMOUS, (struct ms_auth_request){0}), MS_RESULT_NO_CREDENTIALS);
    cr_assert_eq(change(MS_AUTH_DISABLE, "", ""), MS_RESULT_OK);
    cr_assert_eq(decide(MS_USER_ANONYMOUS, (struct ms_auth_request){0}), MS_RESULT_OK);
}

Test(decide, an_id_is_invalid_after_a_password_change_or_a_deletion)
{
    const struct ms_auth_request request = {.need = MS_NEED_ANY_USER};
    const uint32_t first = id_of("alice");
    uint32_t second;

    cr_assert_eq(change(MS_AUTH_CHANGE_PASSWORD, "alice", "hash"), MS_RESULT_OK);
    second = id_of("alice");
    cr_assert_eq(decide(first, request), MS_RESULT_INVALID_TOKEN);
    cr_assert_eq(decide(second, request), MS_RESULT_OK);
    cr_assert_eq(change(MS_AUTH_DELETE_USER, "alice", ""), MS_RESULT_OK);
    cr_assert_eq(change(MS_AUTH_ADD_USER, "alice", "hash"), MS_RESULT_OK);
    cr_assert_eq(decide(second, request), MS_RESULT_INVALID_TOKEN);
}

Test(decide, a_user_without_permissions_may_only_grant_leases_and_list_alarms)
{
    for (int kind = MS_COMMAND_PUT; kind <= MS_COMMAND_KIND_MAX; kind++) {
        const struct ms_command command = {.kind = (enum ms_command_kind)kind,
                                           .key = (const uint8_t *)"k",
                                           .key_bytes = 1,
                                           .alarm_action = MS_ALARM_DEACTIVATE};

        if (kind != MS_COMMAND_OP) {
            cr_assert_eq(decide_command("alice", command) == MS_RESULT_OK,
                         kind == MS_COMMAND_LEASE_GRANT, "kind %d", kind);
            cr_assert_eq(decide_command("root", command), MS_RESULT_OK);
        }
    }
    cr_assert_eq(decide_command("alice", (struct ms_command){.kind = MS_COMMAND_ALARM,
                                                             .alarm_action = MS_ALARM_GET}),
                 MS_RESULT_OK);
}

Test(decide, a_conditional_write_also_needs_read_access)
{
    struct ms_command put = {.kind = MS_COMMAND_PUT, .key = (const uint8_t *)"k", .key_bytes = 1};

    cr_assert_eq(apply_change(&(struct ms_auth_change){.action = MS_AUTH_GRANT_PERMISSION,
                                                       .access = MS_AUTH_WRITE,
                                                       .name = text("app"),
                                                       .argument = text("k")}),
                 MS_RESULT_OK);
    cr_assert_eq(decide_command("alice", put), MS_RESULT_OK);
    put.condition = MS_CONDITION_ABSENT;
    cr_assert_eq(decide_command("alice", put), MS_RESULT_PERMISSION_DENIED);
}

/* ---- comparison with a model ---- */

/*
 * All test keys are made of these bytes. The start and the end of a key range are one or two bytes
 * long. Any gap between two ranges then contains a key of at most three bytes, so the model needs
 * to check only keys up to that length.
 */
static const uint8_t alphabet[] = {0x00, 'a', 'b', 0xff};
#define BOUNDS (4 + 16)
#define KEYS   (BOUNDS + 64)

#define FORBIDDEN_LEASE 2

static struct {
    uint8_t data[3];
    size_t len_bytes;
} keys[KEYS];
static uint64_t random_state;

/* The access that alice's roles give to each key. */
static unsigned model[KEYS];

static struct {
    struct ms_op ops[64];
    struct ms_compare compares[64];
    size_t op_count;
    size_t compare_count;
} tree;

static unsigned pick(unsigned count)
{
    return (unsigned)test_random_below(&random_state, count);
}

static void init_keys(void)
{
    size_t count = 0;

    for (size_t len_bytes = 1; len_bytes <= 3; len_bytes++) {
        for (size_t n = 0; n < (size_t)1 << 2 * len_bytes; n++, count++) {
            keys[count].len_bytes = len_bytes;
            for (size_t i = 0; i < len_bytes; i++) {
                keys[count].data[i] = alphabet[n >> 2 * i & 3];
            }
        }
    }
}

/*
 * Returns a random key range. If the range end is keys[0], which is a single zero byte, the range
 * has no upper bound.
 */
static struct ms_key_range random_range(bool is_single)
{
    const unsigned first = pick(BOUNDS);
    const unsigned last = pick(BOUNDS);

    return (struct ms_key_range){keys[first].data, keys[first].len_bytes, keys[last].data,
                                 is_single ? 0 : keys[last].len_bytes};
}

static bool model_permits(const struct ms_key_range *range, unsigned access)
{
    for (size_t i = 0; i < KEYS; i++) {
        if (ms_key_range_has(range, keys[i].data, keys[i].len_bytes) &&
            (model[i] & access) != access) {
            return false;
        }
    }
    return true;
}

/* Creates four roles with random permissions, and grants three of them to alice. */
static void randomize_roles(void)
{
    static const char *const roles[] = {"r1", "r2", "r3", "other"};

    memset(model, 0, sizeof(model));
    for (size_t r = 0; r < 4; r++) {
        struct ms_auth_rows granted;

        /* Ignore the result, because the role does not exist yet in the first round. */
        (void)change(MS_AUTH_DELETE_ROLE, roles[r], "");
        cr_assert_eq(change(MS_AUTH_ADD_ROLE, roles[r], ""), MS_RESULT_OK);
        cr_assert_eq(change(MS_AUTH_GRANT_ROLE, r < 3 ? "alice" : "root", roles[r]), MS_RESULT_OK);
        for (unsigned n = pick(8); n > 0; n--) {
            const struct ms_key_range range = random_range(pick(3) == 0);
            const enum ms_result_code code =
                apply_change(&(struct ms_auth_change){.action = MS_AUTH_GRANT_PERMISSION,
                                                      .access = 1 + pick(3),
                                                      .name = text(roles[r]),
                                                      .argument = {range.key, range.key_bytes},
                                                      .range_end = {range.end, range.end_bytes}});

            cr_assert(code == MS_RESULT_OK || code == MS_RESULT_INVALID_AUTH_CHANGE);
        }
        granted = ms_auth_named(&auth, MS_AUTH_GRANT_PERMISSION, text(roles[r]));
        for (size_t p = 0; r < 3 && p < granted.count; p++) {
            const struct ms_key_range range = ms_auth_change_range(&granted.items[p]->value);

            for (size_t i = 0; i < KEYS; i++) {
                if (ms_key_range_has(&range, keys[i].data, keys[i].len_bytes)) {
                    model[i] |= granted.items[p]->value.access;
                }
            }
        }
    }
}

/* Sets *op to a random operation. Returns true if the model permits it. */
static bool random_op(struct ms_op *op, unsigned depth)
{
    const bool wants_prev = pick(3) == 0;
    const unsigned to_write = wants_prev ? MS_AUTH_READ_WRITE : MS_AUTH_WRITE;
    struct ms_compare *compare;
    struct ms_op *branches;
    bool is_permitted;

    *op = (struct ms_op){.kind = (enum ms_op_kind)(1 + pick(depth < 3 ? 4 : 3)),
                         .flags = wants_prev ? MS_OP_PREV_KV : 0};
    op->range = random_range(op->kind == MS_OP_PUT || pick(2) == 0);
    if (op->kind == MS_OP_PUT) {
        op->put.lease = pick(6);
        return model_permits(&op->range, to_write) && op->put.lease != FORBIDDEN_LEASE;
    }
    if (op->kind != MS_OP_TXN) {
        return model_permits(&op->range, op->kind == MS_OP_RANGE ? MS_AUTH_READ : to_write);
    }
    compare = &tree.compares[tree.compare_count++];
    branches = &tree.ops[tree.op_count];
    tree.op_count += 3;
    compare->range = random_range(pick(2) == 0);
    op->txn.compares = compare;
    op->txn.compare_count = pick(2);
    op->txn.success = (struct ms_op_list){branches, pick(3)};
    op->txn.failure = (struct ms_op_list){branches + op->txn.success.count, pick(2)};
    is_permitted = op->txn.compare_count == 0 || model_permits(&compare->range, MS_AUTH_READ);
    for (size_t i = 0; i < op->txn.success.count + op->txn.failure.count; i++) {
        is_permitted = random_op(&branches[i], depth + 1) && is_permitted;
    }
    return is_permitted;
}

static int check_lease(void *ctx, uint64_t lease)
{
    (void)ctx;
    return lease == FORBIDDEN_LEASE ? MS_EPERM : MS_OK;
}

Test(decide, decision_equals_a_check_of_each_single_key)
{
    const struct ms_auth_request request = {
        .need = MS_NEED_OP, .op = tree.ops, .check_lease = check_lease};
    unsigned outcomes[2] = {0};

    random_state = test_seed("decide");
    init_keys();
    for (int round = 0; round < 200; round++) {
        randomize_roles();
        for (int i = 0; i < 100; i++) {
            struct ms_auth_decision decision;
            bool is_permitted;

            tree.op_count = 1;
            tree.compare_count = 0;
            is_permitted = random_op(tree.ops, 0);
            if (ms_auth_decide(&auth, id_of("alice"), &request, &decision) != MS_OK ||
                decision.code != (is_permitted ? MS_RESULT_OK : MS_RESULT_PERMISSION_DENIED)) {
                cr_assert_fail("round %d, operation %d: the model says %d", round, i, is_permitted);
            }
            outcomes[is_permitted]++;
        }
    }
    cr_assert(outcomes[false] > 2000 && outcomes[true] > 2000, "too few cases of one outcome");
}
