/*
 * Tests that each operation in a large transaction sees the changes of the earlier operations. Runs
 * with every engine.
 */
#include "tests/unit/storaged/op_fixture.h"

enum {
    KEYS = 3000,
    KEY_BYTES = 4
};

static char keys[KEYS + 1][8];
static struct ms_op ops[KEYS];

/* Returns an operation on the keys from number `first` up to, but not including, `end`. */
static struct ms_op op_on(enum ms_op_kind kind, size_t first, size_t end)
{
    struct ms_op op = {.kind = kind,
                       .range = {.key = (const uint8_t *)keys[first], .key_bytes = KEY_BYTES}};

    if (end > first) {
        op.range.end = (const uint8_t *)keys[end];
        op.range.end_bytes = KEY_BYTES;
    }
    return op;
}

/*
 * Applies the first `count` of `ops` as one transaction and compares the results with `exists`,
 * which tracks the keys that should exist. Checks how many keys each delete and range found, and
 * how many keys remain.
 */
static void apply_and_check(struct machine *machine, size_t count, bool exists[KEYS])
{
    const struct ms_op txn = {.kind = MS_OP_TXN, .txn.success = {ops, count}};
    const struct apply_result applied = apply_with_seq(machine, &txn, ++machine->seq);
    struct ms_op_result all;
    struct ms_store_meta meta;
    uint64_t remaining = 0;

    cr_assert_eq(applied.code, MS_RESULT_OK);
    cr_assert_eq(ms_op_result_decode(applied.body, applied.body_bytes, &all), MS_OK);
    for (size_t i = 0; i < count; i++) {
        const struct ms_key_range *range = &ops[i].range;
        const size_t first = strtoul((const char *)range->key, NULL, 10);
        const size_t end =
            range->end_bytes > 0 ? strtoul((const char *)range->end, NULL, 10) : first + 1;
        struct ms_op_result result;
        uint64_t found = 0;

        for (size_t key = first; key < end; key++) {
            found += exists[key];
            exists[key] = ops[i].kind == MS_OP_RANGE ? exists[key] : ops[i].kind == MS_OP_PUT;
        }
        cr_assert(ms_result_list_next(&all.list, &result));
        cr_assert(ops[i].kind == MS_OP_PUT || result.keys == found, "operation %zu", i);
    }
    for (size_t key = 0; key < KEYS; key++) {
        remaining += exists[key];
    }
    engine_meta(machine->engine, &meta);
    cr_assert_eq(meta.keys, remaining);
}

static void prepare(struct machine *machine)
{
    fixture_apply(machine->engine, machine->apply,
                  &(struct ms_command){.kind = MS_COMMAND_CLUSTER_VERSION, .cluster_version = 2});
    for (size_t i = 0; i <= KEYS; i++) {
        (void)snprintf(keys[i], sizeof(keys[i]), "%04zu", i);
    }
}

static void run_many_ranges(struct machine *machine)
{
    bool exists[KEYS] = {false};
    unsigned seed = 1;

    prepare(machine);
    /*
     * The transaction mixes range reads that count keys with puts. The puts write their keys in a
     * scattered order.
     */
    for (size_t i = 0; i < KEYS; i++) {
        const size_t first = i * 7 % (KEYS - 20);

        ops[i] =
            i % 3 == 0 ? op_on(MS_OP_RANGE, first, first + 20) : op_on(MS_OP_PUT, i * 7 % KEYS, 0);
    }
    apply_and_check(machine, KEYS, exists);
    /* The deleted ranges overlap, contain each other and cover keys that were deleted singly. */
    for (size_t i = 0; i < KEYS; i++) {
        const size_t first = (size_t)rand_r(&seed) % (KEYS - 20);
        const size_t length = (size_t)rand_r(&seed) % (1 + i * 20 / KEYS);

        ops[i] = op_on(i % 4 == 0 ? MS_OP_DELETE_RANGE : MS_OP_RANGE, first, first + length);
    }
    apply_and_check(machine, KEYS, exists);
}

Test(apply_view, each_of_many_ranges_sees_the_earlier_changes)
{
    for_each_engine(run_many_ranges);
}

static struct ms_op count_of(size_t first, size_t end)
{
    struct ms_op op = op_on(MS_OP_RANGE, first, end);

    op.flags = MS_OP_COUNT_ONLY;
    return op;
}

/* Puts all keys, and lets the engine build its count index, if it has one. */
static void put_all(struct machine *machine, bool exists[KEYS])
{
    for (size_t i = 0; i < KEYS; i++) {
        ops[i] = op_on(MS_OP_PUT, i, 0);
    }
    apply_and_check(machine, KEYS, exists);
    MUST(engine_tick(machine->engine, err));
    for (bool more = true; more;) {
        MUST(engine_compact_step(machine->engine, 1, &more, err));
    }
}

static void run_counts(struct machine *machine)
{
    const struct ms_op changes[] = {op_on(MS_OP_PUT, 0, 0), op_on(MS_OP_DELETE_RANGE, 1500, 0),
                                    op_on(MS_OP_DELETE_RANGE, 1000, 2000)};
    const size_t allowed = APPLY_SCANNED_KEYS_MAX / KEYS + 1;
    const struct ms_op too_many = {.kind = MS_OP_TXN, .txn.success = {ops, allowed + 1}};
    bool exists[KEYS] = {false};

    prepare(machine);
    put_all(machine, exists);
    for (size_t i = 0; i <= allowed; i++) {
        ops[i] = count_of(0, KEYS);
    }
    apply_and_check(machine, allowed, exists);
    cr_assert_eq(apply_with_seq(machine, &too_many, ++machine->seq).code, MS_RESULT_TOO_MANY_OPS);
    for (size_t i = 0; i < sizeof(changes) / sizeof(changes[0]); i++) {
        put_all(machine, exists);
        ops[0] = changes[i];
        ops[1] = count_of(1, KEYS);
        apply_and_check(machine, 2, exists);
    }
}

Test(apply_view, counts_and_their_limit_do_not_depend_on_an_index)
{
    for_each_engine(run_counts);
}
