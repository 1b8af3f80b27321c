/*
 * Tests, with every engine, that puts, deletes, ranges and transactions behave as in etcd.
 */
#include "tests/unit/storaged/op_fixture.h"

#include "tests/support/engine_hash.h"

/* Asserts the outcome of one comparison, using a transaction with empty branches. */
static void expect_compare(struct machine *machine, struct ms_compare compare, bool holds)
{
    const struct ms_op op =
        txn_of(&compare, 1, (struct ms_op_list){NULL, 0}, (struct ms_op_list){NULL, 0});
    struct apply_result result = apply_with_seq(machine, &op, ++machine->seq);
    struct ms_op_result decoded;

    cr_assert_eq(ms_op_result_decode(result.body, result.body_bytes, &decoded), MS_OK);
    cr_assert_eq((decoded.flags & MS_OP_RESULT_SUCCEEDED) != 0, holds);
}

#define COMPARES(machine, holds, ...) expect_compare(machine, (struct ms_compare)__VA_ARGS__, holds)

/* Replays the writes of the "kv" scenario that was recorded from etcd. */
static void run_single_operations(struct machine *m)
{
    EXPECT(m, "range 1 n=0", RANGE("foo", ""));
    EXPECT(m, "put 2", PUT("foo", "bar"));
    EXPECT(m, "range 2 n=1 foo=bar@2/2/1", RANGE("foo", ""));
    EXPECT(m, "put 3 foo=bar@2/2/1", PUT_WITH("foo", "baz", MS_OP_PREV_KV, 0));
    EXPECT(m, "put 4", PUT_WITH("new", "1", MS_OP_PREV_KV, 0));
    EXPECT(m, "put 5", PUT("empty", ""));
    EXPECT(m, "code 6", PUT("", "x"));
    EXPECT(m, "put 6", PUT_WITH("foo", "", MS_OP_IGNORE_VALUE, 0));
    EXPECT(m, "range 6 n=1 foo=baz@2/6/3", RANGE("foo", ""));
    EXPECT(m, "code 9", PUT_WITH("foo", "x", MS_OP_IGNORE_VALUE, 0));
    EXPECT(m, "code 8", PUT_WITH("nokey", "", MS_OP_IGNORE_VALUE, 0));
    EXPECT(m, "code 10", PUT_WITH("foo", "x", MS_OP_IGNORE_LEASE, 1));
    EXPECT(m, "code 17", PUT_WITH("foo", "x", 0, 12345));
    EXPECT(m, "put 7", PUT("a/1", "v5"));
    EXPECT(m, "put 8", PUT("a/2", "v4"));
    EXPECT(m, "put 9", PUT("a/3", "v3"));
    EXPECT(m, "put 10", PUT("a/4", "v2"));
    EXPECT(m, "put 11", PUT("a/5", "v1"));
    EXPECT(m, "put 12", PUT("a/3", "v3b"));
    EXPECT(m, "range 12 n=5 more a/1=v5@7/7/1 a/2=v4@8/8/1", RANGE_WITH("a/", "a0", 0, .limit = 2));
    EXPECT(m, "range 12 n=5 more a/3=v3b@9/12/2",
           RANGE_WITH("a/", "a0", 0, .order = MS_ORDER_DESCEND, .target = MS_SORT_MOD, .limit = 1));
    EXPECT(m, "range 12 n=5", RANGE_WITH("a/", "a0", MS_OP_COUNT_ONLY, .limit = 0));
    EXPECT(m, "range 12 n=1 foo=bar@2/2/1", RANGE_WITH("foo", "", 0, .revision = 2));
    EXPECT(m, "range 12 n=3 a/1=@7/7/1 a/2=@8/8/1 a/3=@9/9/1",
           RANGE_WITH("a/", "a0", MS_OP_KEYS_ONLY, .revision = 9));
    EXPECT(m, "code 16", RANGE_WITH("foo", "", 0, .revision = 1000));
    EXPECT(m, "range 12 n=3 empty=@5/5/1 foo=@2/6/3 new=@4/4/1",
           RANGE_WITH("e", "\0", MS_OP_KEYS_ONLY, .limit = 0));
    EXPECT(m, "range 12 n=5 a/1=@7/7/1 a/2=@8/8/1",
           RANGE_WITH("a/", "a0", MS_OP_KEYS_ONLY, .filter = {.max_mod_revision = 8}));
    EXPECT(m, "delete 13 n=1", DELETE("new", ""));
    EXPECT(m, "delete 13 n=0", DELETE("new", ""));
    EXPECT(m, "delete 14 n=1 empty=@5/5/1", DELETE_WITH("empty", "", MS_OP_PREV_KV));
    EXPECT(m, "delete 15 n=3 a/1=v5@7/7/1 a/2=v4@8/8/1 a/3=v3b@9/12/2",
           DELETE_WITH("a/", "a/4", MS_OP_PREV_KV));
    EXPECT(m, "delete 15 n=0", DELETE("b", "a"));
    EXPECT(m, "range 15 n=1 a/1=v5@7/7/1", RANGE_WITH("a/1", "", 0, .revision = 10));
    EXPECT(m, "put 16", PUT("a/1", "again"));
    EXPECT(m, "range 16 n=1 a/1=again@16/16/1", RANGE("a/1", ""));
    EXPECT(m, "delete 17 n=4", DELETE("\0", "\0"));
    EXPECT(m, "delete 17 n=0", DELETE("\0", "\0"));
}

Test(apply_op, single_operations_match_etcd)
{
    for_each_engine(run_single_operations);
}

/* Replays the "txn" scenario that was recorded from etcd. */
static void run_transactions(struct machine *m)
{
    const struct ms_compare absent = COMPARE("k", "", MS_COMPARE_CREATE, MS_RELATION_EQUAL, 0);
    const struct ms_op put_v1[] = {PUT("k", "v1")};
    const struct ms_op range_k[] = {RANGE("k", "")};
    const struct ms_op create =
        txn_of(&absent, 1, (struct ms_op_list)LIST(put_v1), (struct ms_op_list)LIST(range_k));

    expect(m, &create, "txn 2 yes {put 2}");
    expect(m, &create, "txn 2 no {range 2 n=1 k=v1@2/2/1}");
    EXPECT(m, "put 3", PUT("lua", "1"));
    EXPECT_TXN(m, "txn 3 yes {}");
    EXPECT_TXN(m,
               "txn 4 yes {put 4; put 4; range 4 n=1 m1=1@4/4/1; delete 4 n=1 lua=1@3/3/1; "
               "range 4 n=0}",
               PUT("m1", "1"), PUT("m2", "2"), RANGE("m1", ""),
               DELETE_WITH("lua", "", MS_OP_PREV_KV), RANGE("lua", ""));
    EXPECT(m, "range 4 n=2 m1=1@4/4/1 m2=2@4/4/1", RANGE("m", "n"));
    EXPECT_TXN(m, "txn 4 yes {delete 4 n=0}", DELETE("nokey", ""));
    EXPECT_TXN(m, "txn 5 yes {range 4 n=2; put 5; range 5 n=3 m1=1@4/4/1 m11=x@5/5/1 m2=2@4/4/1}",
               RANGE_WITH("m", "n", MS_OP_COUNT_ONLY, .limit = 0), PUT("m11", "x"),
               RANGE("m", "n"));
    EXPECT_TXN(m, "code 11", PUT("d", "1"), PUT("d", "2"));
    EXPECT_TXN(m, "code 11", PUT("d1", "1"), DELETE("d", "e"));
    EXPECT_TXN(m, "txn 6 yes {delete 6 n=1; delete 6 n=2}", DELETE("m11", ""), DELETE("m", "n"));
    EXPECT_TXN(m, "code 6", PUT("", "1"));
    EXPECT_TXN(m, "code 16", PUT("f1", "1"), RANGE_WITH("k", "", 0, .revision = 9999));
    /*
     * A read at the revision that this transaction would create is rejected as a read of a future
     * revision.
     */
    EXPECT_TXN(m, "code 16", PUT("f1", "1"), RANGE_WITH("k", "", 0, .revision = 7));
    EXPECT_TXN(m, "code 17", PUT("f2", "1"), PUT_WITH("f3", "1", 0, 99));
    EXPECT_TXN(m, "code 8", PUT("f2", "1"), PUT_WITH("nokey", "", MS_OP_IGNORE_VALUE, 0));
    EXPECT(m, "range 6 n=0", RANGE("f", "g"));
    EXPECT_TXN(m, "txn 7 yes {put 7; put 7; delete 7 n=1; range 7 n=0; range 7 n=2 more x=1@7/7/1}",
               PUT("x", "1"), PUT("y", "1"), DELETE("k", "m"), RANGE("k", "n"),
               RANGE_WITH("x", "z", 0, .limit = 1));
}

Test(apply_op, transactions_match_etcd)
{
    for_each_engine(run_transactions);
}

static void run_nested(struct machine *m)
{
    const struct ms_compare is_zzz = COMPARE_VALUE("m2", "", MS_RELATION_EQUAL, "zzz");
    const struct ms_compare no_s1 = COMPARE("s1", "", MS_COMPARE_CREATE, MS_RELATION_EQUAL, 0);
    const struct ms_op yes[] = {PUT("n2", "yes")};
    const struct ms_op no[] = {PUT("n2", "no"), RANGE("n1", "")};
    const struct ms_op before[] = {PUT("s2", "before")};
    const struct ms_op after[] = {PUT("s2", "after")};
    const struct ms_op inner =
        txn_of(&is_zzz, 1, (struct ms_op_list)LIST(yes), (struct ms_op_list)LIST(no));
    const struct ms_op sees =
        txn_of(&no_s1, 1, (struct ms_op_list)LIST(before), (struct ms_op_list)LIST(after));

    EXPECT(m, "put 2", PUT("m2", "2"));
    EXPECT_TXN(m, "txn 3 yes {put 3; txn 3 no {put 3; range 3 n=1 n1=a@3/3/1}}", PUT("n1", "a"),
               inner);
    /* Comparisons in nested transactions see the state before the outermost transaction. */
    EXPECT_TXN(m, "txn 4 yes {put 4; txn 4 yes {put 4}}", PUT("s1", "new"), sees);
    EXPECT(m, "range 4 n=1 s2=before@4/4/1", RANGE("s2", ""));
    EXPECT_TXN(m, "txn 5 yes {put 5; txn 5 no {put 5}; range 5 n=2 s1=newer@4/5/2 s2=after@4/5/2}",
               PUT("s1", "newer"), sees, RANGE("s", "t"));
}

Test(apply_op, nested_transactions_match_etcd)
{
    for_each_engine(run_nested);
}

static void run_compares(struct machine *m)
{
    EXPECT(m, "put 2", PUT("k", "v3"));
    EXPECT(m, "put 3", PUT("k", "v4"));
    EXPECT(m, "put 4", PUT("l", "v4"));
    COMPARES(m, true, COMPARE("k", "", MS_COMPARE_VERSION, MS_RELATION_EQUAL, 2));
    COMPARES(m, false, COMPARE("k", "", MS_COMPARE_VERSION, MS_RELATION_NOT_EQUAL, 2));
    COMPARES(m, true, COMPARE("k", "", MS_COMPARE_CREATE, MS_RELATION_LESS, 3));
    COMPARES(m, true, COMPARE("k", "", MS_COMPARE_MOD, MS_RELATION_GREATER, 2));
    COMPARES(m, false, COMPARE("k", "", MS_COMPARE_MOD, MS_RELATION_LESS, 2));
    COMPARES(m, true, COMPARE("k", "", MS_COMPARE_LEASE, MS_RELATION_EQUAL, 0));
    /* Numbers are compared as signed values. */
    COMPARES(m, true, COMPARE("k", "", MS_COMPARE_MOD, MS_RELATION_GREATER, UINT64_MAX));
    COMPARES(m, true, COMPARE_VALUE("k", "", MS_RELATION_EQUAL, "v4"));
    COMPARES(m, true, COMPARE_VALUE("k", "", MS_RELATION_GREATER, "v3"));
    COMPARES(m, true, COMPARE_VALUE("k", "", MS_RELATION_LESS, "v40"));
    COMPARES(m, false, COMPARE_VALUE("k", "", MS_RELATION_NOT_EQUAL, "v4"));
    /*
     * For a missing key, numeric fields are treated as 0 and every comparison of the value fails.
     */
    COMPARES(m, false, COMPARE_VALUE("nokey", "", MS_RELATION_NOT_EQUAL, "x"));
    COMPARES(m, true, COMPARE("nokey", "", MS_COMPARE_VERSION, MS_RELATION_EQUAL, 0));
    /*
     * A comparison over a range must hold for every key. An empty range behaves like a missing key.
     */
    COMPARES(m, true, COMPARE("k", "m", MS_COMPARE_VERSION, MS_RELATION_GREATER, 0));
    COMPARES(m, false, COMPARE("k", "m", MS_COMPARE_VERSION, MS_RELATION_EQUAL, 2));
    COMPARES(m, true, COMPARE_VALUE("k", "\0", MS_RELATION_EQUAL, "v4"));
    COMPARES(m, true, COMPARE("y", "z", MS_COMPARE_CREATE, MS_RELATION_EQUAL, 0));
    COMPARES(m, false, COMPARE_VALUE("y", "z", MS_RELATION_LESS, "v"));
    COMPARES(m, true, COMPARE("z", "y", MS_COMPARE_CREATE, MS_RELATION_EQUAL, 0));
}

Test(apply_op, compares_match_etcd)
{
    for_each_engine(run_compares);
}

static bool count_change(void *ctx, const struct ms_change *change)
{
    *(size_t *)ctx += change->tombstone;
    return true;
}

/* All changes of a transaction share one revision, with sub-revisions in execution order. */
static void run_order(struct machine *m)
{
    const struct ms_history_pos from = {.revision = 3};
    struct change_log changes = {.bytes = 0};

    EXPECT_TXN(m, "txn 2 yes {put 2; put 2; put 2}", PUT("b", ""), PUT("a", ""), PUT("c", ""));
    EXPECT_TXN(m, "txn 3 yes {put 3; delete 3 n=1; delete 3 n=2; put 3}", PUT("z", ""),
               DELETE("c", ""), DELETE("a", "d"), PUT("y", ""));
    MUST(engine_history(m->engine, &from, on_change, &changes, err));
    cr_assert_str_eq(changes.text, "3.0+z 3.1-c 3.2-a 3.3-b 3.4+y ");
}

Test(apply_op, changes_of_a_transaction_are_in_order)
{
    for_each_engine(run_order);
}

/* An invalid operation changes nothing, and its result code gives the reason. */
static void run_rejected(struct machine *m)
{
    uint64_t hash = 0;
    uint64_t after = 0;

    EXPECT(m, "put 2", PUT("k", "v"));
    MUST(engine_hash(m->engine, 0, &hash, err));
    fixture_apply(m->engine, m->apply,
                  &(struct ms_command){.kind = MS_COMMAND_COMPACT, .revision = 2});
    EXPECT(m, "put 3", PUT("k", "w"));
    fixture_apply(m->engine, m->apply,
                  &(struct ms_command){.kind = MS_COMMAND_COMPACT, .revision = 3});
    EXPECT_TXN(m, "code 15", PUT("j", ""), RANGE_WITH("k", "", 0, .revision = 2));
    EXPECT(m, "range 3 n=1 k=w@2/3/2", RANGE("\0", "\0"));
    MUST(engine_hash(m->engine, 3, &after, err));
    cr_assert_neq(hash, after);
}

Test(apply_op, a_rejected_operation_changes_nothing)
{
    for_each_engine(run_rejected);
}

/* ---- exactly once --------------------------------------------------------------------------- */

/* Applies an operation again with its original sequence number and asserts an identical result. */
static void expect_again(struct machine *m, const struct ms_op *op, uint64_t seq,
                         const struct apply_result *first, const uint8_t *body)
{
    struct apply_result again = apply_with_seq(m, op, seq);

    cr_assert(again.duplicate);
    cr_assert_eq(again.code, first->code);
    cr_assert_eq(again.revision, first->revision);
    cr_assert_eq(again.body_bytes, first->body_bytes);
    cr_assert_eq(memcmp(again.body, body, again.body_bytes), 0);
}

static void run_repeated(struct machine *m)
{
    const struct ms_op ops[] = {PUT_WITH("a", "2", MS_OP_PREV_KV, 0), RANGE("a", "c"),
                                DELETE_WITH("b", "c", MS_OP_PREV_KV), RANGE("a", "c")};
    const struct ms_op op =
        txn_of(NULL, 0, (struct ms_op_list)LIST(ops), (struct ms_op_list){NULL, 0});
    struct apply_result first;
    uint8_t body[1024];

    EXPECT(m, "put 2", PUT("a", "1"));
    EXPECT(m, "put 3", PUT("b", "1"));
    first = apply_with_seq(m, &op, 50);
    cr_assert_lt(first.body_bytes, sizeof(body));
    memcpy(body, first.body, first.body_bytes);
    EXPECT(m, "put 5", PUT("a", "3"));
    expect_again(m, &op, 50, &first, body);
    machine_reopen(m);
    expect_again(m, &op, 50, &first, body);
    cr_assert_eq(revision_of(m), 5);
}

Test(apply_op, a_duplicate_operation_returns_the_original_result)
{
    for_each_engine(run_repeated);
}

/*
 * An operation and its duplicate are applied in the same batch of entries, together with other
 * operations.
 */
static void run_repeated_in_a_batch(struct machine *m)
{
    const struct ms_op ops[] = {PUT_WITH("a", "2", MS_OP_PREV_KV, 0), RANGE("a", "")};
    const struct ms_op txn =
        txn_of(NULL, 0, (struct ms_op_list)LIST(ops), (struct ms_op_list){NULL, 0});
    const struct ms_op range_delete = DELETE_WITH("a", "b", MS_OP_PREV_KV);
    struct apply_entry entries[6];
    struct apply_result results[6];
    struct text texts[6];
    size_t count = 0;

    EXPECT(m, "put 2", PUT("a", "1"));
    for (size_t i = 0; i < 6; i++) {
        const struct ms_op_id id = {CLIENT_ID, 100 + (i < 3 ? i / 2 : i / 3 + 1)};

        entries[i] = fixture_op_entry(next_index(m) + i, id, 1, i < 3 ? &txn : &range_delete);
    }
    MUST(apply_entries(m->apply, entries, 6, results, &count, err));
    cr_assert_eq(count, 6);
    for (size_t i = 0; i < 6; i++) {
        text_of(&results[i], &texts[i]);
        fixture_free_entry(&entries[i]);
    }
    cr_assert_str_eq(texts[0].data, "txn 3 yes {put 3 a=1@2/2/1; range 3 n=1 a=2@2/3/2}");
    cr_assert_str_eq(texts[1].data, texts[0].data);
    cr_assert_str_eq(texts[2].data, "txn 4 yes {put 4 a=2@2/3/2; range 4 n=1 a=2@2/4/3}");
    cr_assert_str_eq(texts[3].data, "delete 5 n=1 a=2@2/4/3");
    cr_assert_str_eq(texts[4].data, texts[3].data);
    cr_assert_str_eq(texts[5].data, texts[3].data);
    cr_assert(!results[0].duplicate && results[1].duplicate && results[5].duplicate);
}

Test(apply_op, duplicates_within_a_batch_are_detected)
{
    for_each_engine(run_repeated_in_a_batch);
}

/*
 * A large result is not stored for deduplication. If the operation is repeated, its result is
 * recomputed from the key history instead. This works until that history is compacted.
 */
static void run_long_results(struct machine *m)
{
    static char value[SESSIONS_BODY_MAX / 4];
    static uint8_t body[8 * SESSIONS_BODY_MAX];
    const struct ms_compare compare = COMPARE("k1", "", MS_COMPARE_MOD, MS_RELATION_EQUAL, 3);
    const struct ms_op ops[] = {PUT("k2x", "new"), RANGE("k", "l"),
                                DELETE_WITH("k3", "k6", MS_OP_PREV_KV), RANGE("k", "l")};
    const struct ms_op op =
        txn_of(&compare, 1, (struct ms_op_list)LIST(ops), (struct ms_op_list){NULL, 0});
    const struct ms_op read_only = RANGE("k", "l");
    struct apply_result first;
    struct apply_result second;
    static uint8_t second_body[8 * SESSIONS_BODY_MAX];
    char key[3] = "k0";

    memset(value, 'v', sizeof(value));
    for (size_t i = 0; i < 8; i++) {
        struct ms_op put = PUT("", "");

        key[1] = (char)('0' + i);
        put.range.key = (const uint8_t *)key;
        put.range.key_bytes = 2;
        put.put.value = (const uint8_t *)value;
        put.put.value_bytes = sizeof(value) - i;
        (void)apply_with_seq(m, &put, ++m->seq);
    }
    first = apply_with_seq(m, &op, 50);
    cr_assert_eq(first.code, MS_RESULT_OK);
    cr_assert(first.body_bytes > SESSIONS_BODY_MAX && first.body_bytes < sizeof(body));
    memcpy(body, first.body, first.body_bytes);
    second = apply_with_seq(m, &read_only, 51);
    cr_assert_gt(second.body_bytes, SESSIONS_BODY_MAX);
    memcpy(second_body, second.body, second.body_bytes);
    m->seq = 51;
    EXPECT(m, "delete 11 n=6", DELETE("\0", "\0"));
    expect_again(m, &op, 50, &first, body);
    expect_again(m, &read_only, 51, &second, second_body);
    machine_reopen(m);
    expect_again(m, &op, 50, &first, body);
    expect_again(m, &read_only, 51, &second, second_body);
    /* apply_next_result() skips any result whose response data was not stored. */
    cr_assert_eq(apply_next_result(m->apply, CLIENT_ID, 50, &first, NULL), MS_OK);
    cr_assert_eq(first.id.seq, 52);
    fixture_apply(m->engine, m->apply,
                  &(struct ms_command){.kind = MS_COMMAND_COMPACT, .revision = 10});
    first = apply_with_seq(m, &op, 50);
    cr_assert_eq(first.code, MS_RESULT_BODY_LOST);
    cr_assert_eq(first.revision, 10);
    cr_assert_eq(first.body_bytes, 0);
    expect_again(m, &read_only, 51, &second, second_body);
}

Test(apply_op, large_results_are_recomputed_from_history)
{
    for_each_engine(run_long_results);
}

/* An operation whose result would exceed the size limit is rejected before it changes anything. */
static void run_too_large(struct machine *m)
{
    static uint8_t value[MS_RESULT_BODY_MAX / 8];
    const struct ms_op ops[] = {PUT("z", "1"), RANGE("k", "l")};
    struct ms_op put = PUT("k0", "");

    put.put.value = value;
    put.put.value_bytes = sizeof(value);
    for (char i = '0'; i < '8'; i++) {
        const uint8_t key[] = {'k', (uint8_t)i};

        put.range.key = key;
        (void)apply_with_seq(m, &put, ++m->seq);
    }
    expect_txn(m, "code 14", ops, 2);
    EXPECT(m, "range 9 n=0", RANGE("z", ""));
    EXPECT(m, "code 14", DELETE_WITH("k", "l", MS_OP_PREV_KV));
    EXPECT(m, "delete 10 n=8", DELETE("k", "l"));
}

Test(apply_op, too_large_results_are_rejected)
{
    for_each_engine(run_too_large);
}

/*
 * apply_entries() limits the memory used for results by stopping early and leaving the remaining
 * entries to its next call.
 */
static void run_large_results(struct machine *m)
{
    static uint8_t value[APPLY_BODIES_BYTES / 3];
    struct ms_op put = PUT("k", "");
    const struct ms_op get = RANGE("k", "");
    struct apply_entry entries[8];
    struct apply_result results[8];
    size_t done = 0;
    size_t calls = 0;
    int rc;

    put.put.value = value;
    put.put.value_bytes = sizeof(value);
    (void)apply_with_seq(m, &put, ++m->seq);
    for (size_t i = 0; i < 8; i++) {
        entries[i] =
            fixture_op_entry(next_index(m) + i, (struct ms_op_id){CLIENT_ID, 100 + i}, 1, &get);
    }
    do {
        size_t count = 0;

        rc = apply_entries(m->apply, entries, 8, results, &count, NULL);
        for (size_t i = 0; i < count; i++) {
            cr_assert_eq(results[i].id.seq, 100 + done + i);
            cr_assert_gt(results[i].body_bytes, sizeof(value));
        }
        done += count;
        calls++;
    } while (rc == MS_EAGAIN);
    cr_assert_eq(rc, MS_OK);
    cr_assert_eq(done, 8);
    cr_assert_geq(calls, 2);
    for (size_t i = 0; i < 8; i++) {
        fixture_free_entry(&entries[i]);
    }
}

Test(apply_op, results_are_bounded_in_memory)
{
    for_each_engine(run_large_results);
}

/* Deletes a range whose keys do not all fit in the state machine's key buffer at once. */
static void run_many_deleted(struct machine *m)
{
    static struct apply_entry entries[1000];
    static struct apply_result results[1000];
    struct ms_store_meta meta;
    const size_t keys = 20000;
    struct text text;
    struct apply_result result;
    const struct ms_op op = DELETE("key-", "key.");

    for (size_t done = 0; done < keys; done += 1000) {
        size_t count = 0;

        for (size_t i = 0; i < 1000; i++) {
            char key[64];
            struct ms_op put = PUT("", "v");

            put.range.key = (const uint8_t *)key;
            put.range.key_bytes =
                (size_t)snprintf(key, sizeof(key), "key-%zu-%032zu", (done + i) * 7919 % keys, i);
            entries[i] = fixture_op_entry(next_index(m) + i, (struct ms_op_id){CLIENT_ID, ++m->seq},
                                          m->seq, &put);
        }
        MUST(apply_entries(m->apply, entries, 1000, results, &count, err));
        for (size_t i = 0; i < 1000; i++) {
            fixture_free_entry(&entries[i]);
        }
    }
    result = apply_with_seq(m, &op, ++m->seq);
    text_of(&result, &text);
    cr_assert_str_eq(text.data, "delete 20002 n=20000");
    engine_meta(m->engine, &meta);
    cr_assert_eq(meta.keys, 0);
    cr_assert_eq(meta.revision, keys + 2);
}

Test(apply_op, a_range_delete_handles_more_keys_than_fit_in_its_buffer)
{
    for_each_engine(run_many_deleted);
}

/*
 * Fills a store, deletes all keys in one operation, and compacts. Checks that the delete fits in
 * the store's reserved space, and that the store is no longer full afterward.
 *
 * Then reads the watch events of the delete, and returns the status of that read. With long keys,
 * the status is MS_ECOMPACTED. The reason is that their tombstones take about as much space as the
 * deleted keys did. To free space, compaction must remove the tombstones, and that removes the
 * events.
 */
static int empty_full_store(size_t key_bytes)
{
    const struct ms_op op = DELETE("\0", "\0");
    struct engine_stats stats;
    struct machine m;
    struct ms_store_meta meta;
    struct apply_result result;
    char key[500];
    size_t events = 0;
    int rc;

    machine_init(&m, &memory_kind);
    apply_destroy(m.apply);
    engine_close(m.engine);
    MUST(memory_engine_open(m.store, UINT64_C(8) << 20, &m.engine, err));
    MUST(apply_create(m.engine, &m.apply, err));
    do {
        static struct apply_entry entries[100];
        static struct apply_result results[100];
        size_t count = 0;

        for (size_t i = 0; i < 100; i++) {
            struct ms_op put = PUT("", "value");

            put.range.key = (const uint8_t *)key;
            put.range.key_bytes = (size_t)snprintf(key, sizeof(key), "%0*llu", (int)key_bytes,
                                                   (unsigned long long)++m.seq * 7919);
            entries[i] = fixture_op_entry(next_index(&m) + i, (struct ms_op_id){CLIENT_ID, m.seq},
                                          m.seq, &put);
        }
        MUST(apply_entries(m.apply, entries, 100, results, &count, err));
        for (size_t i = 0; i < 100; i++) {
            fixture_free_entry(&entries[i]);
        }
        engine_stats(m.engine, &stats);
    } while (!stats.memory_full);
    result = apply_with_seq(&m, &op, ++m.seq);
    cr_assert_eq(result.code, MS_RESULT_OK);
    engine_meta(m.engine, &meta);
    cr_assert_eq(meta.keys, 0);
    fixture_apply(m.engine, m.apply,
                  &(struct ms_command){.kind = MS_COMMAND_COMPACT, .revision = meta.revision});
    for (bool more = true; more;) {
        MUST(engine_compact_step(m.engine, 300, &more, err));
        MUST(engine_tick(m.engine, err));
    }
    engine_stats(m.engine, &stats);
    cr_assert(!stats.memory_full);
    cr_assert_eq(stats.compacted_to, meta.revision);
    /* Either all of the delete's events are readable, or none are. */
    rc = engine_history(m.engine, &(struct ms_history_pos){.revision = meta.revision}, count_change,
                        &events, NULL);
    cr_assert(rc == MS_OK || rc == MS_ECOMPACTED);
    cr_assert_eq(events, rc == MS_OK ? meta.revision - 2 : 0);
    machine_fini(&m);
    return rc;
}

Test(apply_op, a_full_store_can_be_emptied_by_one_delete)
{
    (void)empty_full_store(16);
    cr_assert_eq(empty_full_store(450), MS_ECOMPACTED);
}

/*
 * Tests transactions with 4000 operations. The first transaction puts 4000 keys, and the second is
 * rejected for a duplicate key. The third deletes half of the keys, each of them twice.
 */
static void run_large_transactions(struct machine *m)
{
    enum {
        KEYS = 4000
    };
    static char keys[KEYS][8];
    static struct ms_op ops[KEYS];
    struct ms_op txn = {.kind = MS_OP_TXN, .txn.success = {ops, KEYS}};
    struct ms_store_meta meta;

    fixture_apply(m->engine, m->apply,
                  &(struct ms_command){.kind = MS_COMMAND_CLUSTER_VERSION, .cluster_version = 2});
    for (size_t i = 0; i < KEYS; i++) {
        (void)snprintf(keys[i], sizeof(keys[i]), "%04zu", i);
        ops[i] = (struct ms_op){.kind = MS_OP_PUT,
                                .range = {.key = (const uint8_t *)keys[i], .key_bytes = 4}};
    }
    cr_assert_eq(apply_with_seq(m, &txn, 1).code, MS_RESULT_OK);
    ops[KEYS - 1] = ops[7];
    cr_assert_eq(apply_with_seq(m, &txn, 2).code, MS_RESULT_DUPLICATE_KEY);
    for (size_t i = 0; i < KEYS; i++) {
        ops[i] = (struct ms_op){.kind = MS_OP_DELETE_RANGE,
                                .range = {.key = (const uint8_t *)keys[i / 2 * 2], .key_bytes = 4}};
    }
    cr_assert_eq(apply_with_seq(m, &txn, 3).code, MS_RESULT_OK);
    engine_meta(m->engine, &meta);
    cr_assert_eq(meta.keys, KEYS / 2);
    cr_assert_eq(meta.revision, 3);
}

Test(apply_op, large_transactions_apply_in_cluster_version_2)
{
    for_each_engine(run_large_transactions);
}
