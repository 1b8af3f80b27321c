/*
 * Tests lease grants, renewals, checkpoints and revocation with every engine.
 */
#include "tests/unit/storaged/op_fixture.h"

#include "tests/support/engine_hash.h"

static struct apply_result apply_lease(struct machine *m, enum ms_command_kind kind,
                                       struct ms_lease_command lease)
{
    const struct ms_command command = {
        .id = {CLIENT_ID, ++m->seq}, .ack_seq = 1, .kind = kind, .lease = lease};

    return fixture_apply(m->engine, m->apply, &command);
}

static void expect_code(struct machine *m, enum ms_command_kind kind, struct ms_lease_command lease,
                        enum ms_result_code code)
{
    struct apply_result result = apply_lease(m, kind, lease);

    cr_assert_eq(result.code, code, "code %d", (int)result.code);
    cr_assert_eq(result.body_bytes, 0);
    cr_assert_eq(result.revision, revision_of(m));
}

/* Applies a grant or renewal, checks the TTL in its result, and returns the lease id. */
static uint64_t expect_lease(struct machine *m, enum ms_command_kind kind,
                             struct ms_lease_command lease, uint64_t ttl_s)
{
    struct apply_result result = apply_lease(m, kind, lease);
    struct ms_lease_result decoded;

    cr_assert_eq(result.code, MS_RESULT_OK, "code %d", (int)result.code);
    cr_assert_eq(ms_lease_result_decode(result.body, result.body_bytes, &decoded), MS_OK);
    cr_assert_eq(decoded.ttl_s, ttl_s);
    return decoded.lease;
}

static void grant(struct machine *m, uint64_t id, uint64_t ttl_s)
{
    cr_assert_eq(expect_lease(m, MS_COMMAND_LEASE_GRANT,
                              (struct ms_lease_command){.lease = id, .ttl_s = ttl_s}, ttl_s),
                 id);
}

static const struct lease *lease_of(const struct machine *m, uint64_t id)
{
    return lease_table_find(apply_leases(m->apply), id);
}

static bool on_key(void *ctx, const struct ms_kv *kv)
{
    text_add(ctx, "%.*s ", (int)kv->key_bytes, (const char *)kv->key);
    return true;
}

/* Asserts which keys are attached to the lease, in the order in which they were attached. */
static void expect_keys(struct machine *m, uint64_t id, const char *keys)
{
    const struct ms_history_pos from = {0};
    struct text text = {.bytes = 0};

    MUST(lease_table_keys(m->engine, id, &from, on_key, &text, err));
    cr_assert_str_eq(text.data, keys);
}

/* Replays the state machine's part of the "lease" scenario that was recorded from etcd. */
static void run_like_etcd(struct machine *m)
{
    uint64_t chosen;

    grant(m, 1001, 60);
    chosen = expect_lease(m, MS_COMMAND_LEASE_GRANT, (struct ms_lease_command){.ttl_s = 30}, 30);
    cr_assert(chosen != 0 && chosen <= INT64_MAX);
    cr_assert_eq(revision_of(m), 1);
    expect_code(m, MS_COMMAND_LEASE_GRANT, (struct ms_lease_command){.lease = 1001, .ttl_s = 60},
                MS_RESULT_LEASE_EXISTS);
    expect_code(m, MS_COMMAND_LEASE_GRANT,
                (struct ms_lease_command){.lease = 1005, .ttl_s = MS_LEASE_TTL_MAX_S + 1},
                MS_RESULT_LEASE_TTL);
    expect_code(m, MS_COMMAND_LEASE_GRANT, (struct ms_lease_command){.lease = 1005},
                MS_RESULT_LEASE_TTL);
    EXPECT(m, "put 2", PUT_WITH("l/a", "1", 0, 1001));
    EXPECT(m, "put 3", PUT_WITH("l/b", "2", 0, 1001));
    EXPECT(m, "range 3 n=2 l/a=1@2/2/1&1001 l/b=2@3/3/1&1001", RANGE("l/", "l0"));
    expect_keys(m, 1001, "l/a l/b ");
    (void)expect_lease(m, MS_COMMAND_LEASE_RENEW, (struct ms_lease_command){.lease = 1001}, 60);
    expect_code(m, MS_COMMAND_LEASE_RENEW, (struct ms_lease_command){.lease = 4242},
                MS_RESULT_LEASE_NOT_FOUND);
    EXPECT(m, "put 4", PUT("l/b", "3"));
    EXPECT(m, "put 5", PUT_WITH("l/a", "9", MS_OP_IGNORE_LEASE, 0));
    EXPECT(m, "range 5 n=2 l/a=9@2/5/2&1001 l/b=3@3/4/2", RANGE("l/", "l0"));
    EXPECT(m, "code 8", PUT_WITH("l/none", "9", MS_OP_IGNORE_LEASE, 0));
    expect_keys(m, 1001, "l/a ");
    expect_code(m, MS_COMMAND_LEASE_REVOKE, (struct ms_lease_command){.lease = 1001}, MS_RESULT_OK);
    cr_assert_eq(revision_of(m), 6);
    EXPECT(m, "range 6 n=1 l/b=@3/4/2", RANGE_WITH("l/", "l0", MS_OP_KEYS_ONLY, .limit = 0));
    expect_code(m, MS_COMMAND_LEASE_REVOKE, (struct ms_lease_command){.lease = 1001},
                MS_RESULT_LEASE_NOT_FOUND);
    expect_code(m, MS_COMMAND_LEASE_REVOKE, (struct ms_lease_command){.lease = chosen},
                MS_RESULT_OK);
    cr_assert_eq(revision_of(m), 6);
    EXPECT(m, "code 17", PUT_WITH("x", "1", 0, 1001));
}

Test(apply_lease, results_match_etcd)
{
    for_each_engine(run_like_etcd);
}

/* A revoke deletes all keys in one revision and in key order, whatever the attachment order. */
static void run_order(struct machine *m)
{
    const struct ms_history_pos from = {.revision = 4};
    struct change_log changes = {.bytes = 0};

    grant(m, 7, 60);
    EXPECT_TXN(m, "txn 2 yes {put 2; put 2; put 2}", PUT_WITH("c", "", 0, 7), PUT("x", ""),
               PUT_WITH("a", "", 0, 7));
    EXPECT(m, "put 3", PUT_WITH("b", "", 0, 7));
    expect_keys(m, 7, "c a b ");
    expect_code(m, MS_COMMAND_LEASE_REVOKE, (struct ms_lease_command){.lease = 7}, MS_RESULT_OK);
    MUST(engine_history(m->engine, &from, on_change, &changes, err));
    cr_assert_str_eq(changes.text, "4.0-a 4.1-b 4.2-c ");
    expect_keys(m, 7, "");
}

Test(apply_lease, a_revoke_deletes_in_key_order)
{
    for_each_engine(run_order);
}

/* Puts, deletes and transactions all detach a changed key from its lease. */
static void run_detach(struct machine *m)
{
    const struct ms_command put = {.id = {CLIENT_ID, 500},
                                   .ack_seq = 1,
                                   .kind = MS_COMMAND_PUT,
                                   .key = (const uint8_t *)"a",
                                   .key_bytes = 1};
    struct ms_command delete = put;

    grant(m, 7, 60);
    grant(m, 8, 60);
    for (const char *key = "abcdef"; *key != '\0'; key++) {
        struct ms_op op = PUT_WITH("?", "", 0, 7);

        op.range.key = (const uint8_t *)key;
        (void)apply_with_seq(m, &op, ++m->seq);
    }
    expect_keys(m, 7, "a b c d e f ");
    cr_assert_eq(fixture_apply(m->engine, m->apply, &put).code, MS_RESULT_OK);
    delete.id.seq++;
    delete.kind = MS_COMMAND_DELETE;
    delete.key = (const uint8_t *)"b";
    cr_assert_eq(fixture_apply(m->engine, m->apply, &delete).code, MS_RESULT_OK);
    m->seq = 600;
    expect_keys(m, 7, "c d e f ");
    EXPECT(m, "put 10", PUT_WITH("c", "", 0, 8));
    EXPECT(m, "delete 11 n=1", DELETE("d", "e"));
    EXPECT_TXN(m, "txn 12 yes {delete 12 n=1; put 12}", DELETE("e", ""), PUT("z", ""));
    expect_keys(m, 7, "f ");
    expect_keys(m, 8, "c ");
    machine_reopen(m);
    expect_code(m, MS_COMMAND_LEASE_REVOKE, (struct ms_lease_command){.lease = 7}, MS_RESULT_OK);
    EXPECT(m, "range 13 n=3 a=@2/8/2 c=@4/10/2&8 z=@12/12/1", RANGE("\0", "\0"));
}

Test(apply_lease, changing_a_key_detaches_it)
{
    for_each_engine(run_detach);
}

/*
 * A put can create a lease that belongs to its key. Such a lease cannot be attached to another key,
 * and is removed together with its key.
 */
static void run_key_owned(struct machine *m)
{
    uint64_t ids[2];
    size_t count;

    EXPECT(m, "put 2", PUT_WITH("k", "1", MS_OP_OWN_LEASE, 60));
    MUST(lease_table_list(m->engine, 0, ids, 2, &count, err));
    cr_assert_eq(count, 1);
    cr_assert_eq(lease_of(m, ids[0])->ttl_s, 60);
    expect_keys(m, ids[0], "k ");
    EXPECT(m, "code 17", PUT_WITH("other", "", 0, ids[0]));
    EXPECT(m, "put 3", PUT_WITH("k", "2", MS_OP_IGNORE_LEASE, 0));
    EXPECT(m, "put 4", PUT_WITH("k", "3", 0, ids[0]));
    machine_reopen(m);
    expect_keys(m, ids[0], "k ");
    (void)expect_lease(m, MS_COMMAND_LEASE_RENEW, (struct ms_lease_command){.lease = ids[0]}, 60);

    /*
     * A lease that was created for a single key (MS_OP_OWN_LEASE) ends when it expires. It also
     * ends when that key gets another lease, is overwritten, or is deleted.
     */
    EXPECT(m, "put 5", PUT_WITH("k", "4", MS_OP_OWN_LEASE, 30));
    cr_assert_null(lease_of(m, ids[0]));
    cr_assert_eq(lease_table_count(apply_leases(m->apply)), 1);
    EXPECT(m, "put 6", PUT("k", "5"));
    cr_assert_eq(lease_table_count(apply_leases(m->apply)), 0);
    EXPECT_TXN(m, "txn 7 yes {put 7; put 7}", PUT_WITH("a", "", MS_OP_OWN_LEASE, 9),
               PUT_WITH("b", "", MS_OP_OWN_LEASE, 9));
    cr_assert_eq(lease_table_count(apply_leases(m->apply)), 2);
    EXPECT(m, "delete 8 n=1", DELETE("a", "b"));
    MUST(lease_table_list(m->engine, 0, ids, 2, &count, err));
    cr_assert_eq(count, 1);
    expect_code(m, MS_COMMAND_LEASE_EXPIRE,
                (struct ms_lease_command){.lease = ids[0],
                                          .renewal_index = lease_of(m, ids[0])->renewal_index},
                MS_RESULT_OK);
    EXPECT(m, "range 9 n=1 k=5@2/6/5", RANGE("\0", "\0"));
    cr_assert_eq(lease_table_count(apply_leases(m->apply)), 0);
    EXPECT(m, "code 19", PUT_WITH("k", "", MS_OP_OWN_LEASE, 0));
}

Test(apply_lease, a_key_owned_lease_ends_with_its_key)
{
    for_each_engine(run_key_owned);
}

/*
 * An expiry command contains the log index of the latest renewal that its proposer knew of. If
 * another renewal is applied first, the index no longer matches and the lease stays alive.
 */
static void run_expire(struct machine *m)
{
    raft_index renewal_index;

    grant(m, 7, 60);
    renewal_index = lease_of(m, 7)->renewal_index;
    cr_assert_eq(renewal_index, next_index(m) - 1);
    EXPECT(m, "put 2", PUT_WITH("k", "", 0, 7));
    (void)expect_lease(m, MS_COMMAND_LEASE_RENEW, (struct ms_lease_command){.lease = 7}, 60);
    cr_assert_gt(lease_of(m, 7)->renewal_index, renewal_index);
    expect_code(m, MS_COMMAND_LEASE_EXPIRE,
                (struct ms_lease_command){.lease = 7, .renewal_index = renewal_index},
                MS_RESULT_LEASE_RENEWED);
    EXPECT(m, "range 2 n=1 k=@2/2/1&7", RANGE("k", ""));
    renewal_index = lease_of(m, 7)->renewal_index;
    expect_code(m, MS_COMMAND_LEASE_EXPIRE,
                (struct ms_lease_command){.lease = 7, .renewal_index = renewal_index},
                MS_RESULT_OK);
    EXPECT(m, "range 3 n=0", RANGE("k", ""));
    cr_assert_null(lease_of(m, 7));
    expect_code(m, MS_COMMAND_LEASE_EXPIRE,
                (struct ms_lease_command){.lease = 7, .renewal_index = renewal_index},
                MS_RESULT_LEASE_NOT_FOUND);
}

Test(apply_lease, a_renewal_wins_over_an_expiry)
{
    for_each_engine(run_expire);
}

static void run_checkpoint(struct machine *m)
{
    const struct ms_lease_checkpoint checkpoints[] = {
        {.lease = 7, .renewal_index = 1, .remaining_s = 40},
        {.lease = 8, .renewal_index = 1, .remaining_s = 10}, /* wrong renewal index */
        {.lease = 9, .renewal_index = 1, .remaining_s = 10}, /* unknown lease */
        {.lease = 7, .renewal_index = 1, .remaining_s = 61}, /* longer than the TTL */
    };
    uint8_t body[4 * MS_COMMAND_CHECKPOINT_BYTES];
    const struct ms_command command = {
        .kind = MS_COMMAND_LEASE_CHECKPOINT, .body = body, .body_bytes = sizeof(body)};

    grant(m, 7, 60);
    grant(m, 8, 60);
    cr_assert_eq(lease_of(m, 7)->renewal_index, 1);
    for (size_t i = 0; i < 4; i++) {
        ms_command_encode_checkpoint(&checkpoints[i], body + i * MS_COMMAND_CHECKPOINT_BYTES);
    }
    (void)fixture_apply(m->engine, m->apply, &command);
    cr_assert_eq(lease_of(m, 7)->remaining_s, 40);
    cr_assert_eq(lease_of(m, 8)->remaining_s, 0);
    machine_reopen(m);
    cr_assert_eq(lease_of(m, 7)->remaining_s, 40);
    cr_assert_eq(lease_of(m, 7)->ttl_s, 60);
    cr_assert_eq(lease_of(m, 7)->renewal_index, 1);
    (void)expect_lease(m, MS_COMMAND_LEASE_RENEW, (struct ms_lease_command){.lease = 7}, 60);
    cr_assert_eq(lease_of(m, 7)->remaining_s, 0);
    cr_assert_eq(lease_table_count(apply_leases(m->apply)), 2);
}

Test(apply_lease, checkpoints_survive_a_restart)
{
    for_each_engine(run_checkpoint);
}

/* A duplicate grant returns the same generated id and creates no second lease. */
static void run_repeated(struct machine *m)
{
    const struct ms_command command = {.id = {CLIENT_ID, 500},
                                       .ack_seq = 1,
                                       .kind = MS_COMMAND_LEASE_GRANT,
                                       .lease = {.ttl_s = 5}};
    struct ms_lease_result first;
    struct ms_lease_result again;
    struct apply_result result = fixture_apply(m->engine, m->apply, &command);

    cr_assert_eq(ms_lease_result_decode(result.body, result.body_bytes, &first), MS_OK);
    machine_reopen(m);
    result = fixture_apply(m->engine, m->apply, &command);
    cr_assert(result.duplicate);
    cr_assert_eq(ms_lease_result_decode(result.body, result.body_bytes, &again), MS_OK);
    cr_assert_eq(first.lease, again.lease);
    cr_assert_eq(lease_table_count(apply_leases(m->apply)), 1);
}

Test(apply_lease, a_duplicate_grant_returns_the_same_lease)
{
    for_each_engine(run_repeated);
}

/* A wrapper around an engine's operations that counts the metadata records visited by scans. */
static struct {
    const struct engine_ops *inner;
    struct engine_ops ops;
    engine_record_visitor *visit;
    size_t visited;
} counter;

static int count_record(void *ctx, const uint8_t *name, size_t name_bytes, const uint8_t *value,
                        size_t value_bytes, struct ms_err *err)
{
    counter.visited++;
    return counter.visit(ctx, name, name_bytes, value, value_bytes, err);
}

static int counted_records(struct engine *engine, const struct engine_record_range *range,
                           engine_record_visitor *visit, void *ctx, struct ms_err *err)
{
    counter.visit = visit;
    return counter.inner->records(engine, range, count_record, ctx, err);
}

static void start_counting(struct engine *engine)
{
    counter.inner = engine->ops;
    counter.ops = *engine->ops;
    counter.ops.records = counted_records;
    counter.visited = 0;
    engine->ops = &counter.ops;
}

static size_t stop_counting(struct engine *engine)
{
    engine->ops = counter.inner;
    return counter.visited;
}

/* Checks that the changes are tombstones in ascending key order. */
static bool on_tombstone(void *ctx, const struct ms_change *change)
{
    struct fixture_key *last = ctx;

    cr_assert(change->tombstone);
    cr_assert_lt(ms_key_compare(last->data, last->bytes, change->kv.key, change->kv.key_bytes), 0);
    memcpy(last->data, change->kv.key, change->kv.key_bytes);
    last->bytes = change->kv.key_bytes;
    return true;
}

static bool on_any_key(void *ctx, const struct ms_kv *kv)
{
    (void)kv;
    ++*(size_t *)ctx;
    return true;
}

/*
 * Checks how many records are scanned for a lease with many keys. Listing a page of the keys scans
 * only that page, and a revoke scans each key only twice.
 */
static void run_many_keys(struct machine *m)
{
    static struct apply_entry entries[1000];
    static struct apply_result results[1000];
    static struct fixture_key key;
    struct ms_store_meta meta;
    size_t count = 0;

    grant(m, 7, 60);
    for (size_t i = 0; i < 1000; i++) {
        struct ms_op op = PUT_WITH("?", "v", 0, 7);

        fixture_key_of(i * 37 % 1000, &key);
        op.range.key = key.data;
        op.range.key_bytes = key.bytes;
        entries[i] = fixture_op_entry(next_index(m) + i, (struct ms_op_id){CLIENT_ID, ++m->seq},
                                      m->seq, &op);
    }
    MUST(apply_entries(m->apply, entries, 1000, results, &count, err));
    for (size_t i = 0; i < 1000; i++) {
        fixture_free_entry(&entries[i]);
    }
    engine_meta(m->engine, &meta);
    cr_assert_eq(meta.keys, 1000);
    count = 0;
    start_counting(m->engine);
    MUST(lease_table_keys(m->engine, 7, &(struct ms_history_pos){.revision = 992}, on_any_key,
                          &count, err));
    cr_assert_eq(stop_counting(m->engine), 10);
    cr_assert_eq(count, 10);
    start_counting(m->engine);
    expect_code(m, MS_COMMAND_LEASE_REVOKE, (struct ms_lease_command){.lease = 7}, MS_RESULT_OK);
    cr_assert_eq(stop_counting(m->engine), 2000, "one scan sizes the batch, and one fills it");
    key.bytes = 0;
    MUST(engine_history(m->engine, &(struct ms_history_pos){.revision = 1002}, on_tombstone, &key,
                        err));
    engine_meta(m->engine, &meta);
    cr_assert_eq(meta.keys, 0);
    cr_assert_eq(meta.revision, 1002);
    expect_keys(m, 7, "");
}

Test(apply_lease, a_large_lease_is_not_scanned_repeatedly)
{
    for_each_engine(run_many_keys);
}

/* Puts a key of the maximum length that starts with the given number. */
static void put_long_key(struct machine *m, size_t number, uint64_t lease)
{
    static char key[MS_KEY_BYTES_MAX];
    struct ms_op op = PUT_WITH("?", "v", 0, lease);

    (void)snprintf(key, sizeof(key), "%04zu", number);
    op.range.key = (const uint8_t *)key;
    op.range.key_bytes = sizeof(key);
    cr_assert_eq(apply_with_seq(m, &op, ++m->seq).code, MS_RESULT_OK);
}

/*
 * The lease has too many keys to sort in the available memory. Every tenth key belongs to another
 * lease.
 */
static void run_too_large_to_sort(struct machine *m)
{
    static struct fixture_key last;
    struct ms_history_pos from = {0};
    struct ms_store_meta meta;
    size_t count = 0;

    grant(m, 7, 60);
    grant(m, 8, 60);
    for (size_t i = 0; i < 600; i++) {
        put_long_key(m, (i * 37 + 300) % 600, i % 10 == 5 ? 8 : 7);
    }
    expect_code(m, MS_COMMAND_LEASE_REVOKE, (struct ms_lease_command){.lease = 7}, MS_RESULT_OK);
    engine_meta(m->engine, &meta);
    cr_assert_eq(meta.keys, 60);
    cr_assert_eq(meta.revision, 602);
    expect_keys(m, 7, "");
    MUST(lease_table_keys(m->engine, 8, &from, on_any_key, &count, err));
    cr_assert_eq(count, 60);
    last.bytes = 0;
    from.revision = meta.revision;
    MUST(engine_history(m->engine, &from, on_tombstone, &last, err));
}

Test(apply_lease, a_lease_that_is_too_large_to_sort_is_revoked_in_key_order)
{
    for_each_engine(run_too_large_to_sort);
}

/* ---- hashes and snapshots ------------------------------------------------------------------- */

static void run_hash(struct machine *m)
{
    uint64_t before = 0;
    uint64_t after = 0;

    grant(m, 7, 60);
    MUST(engine_hash(m->engine, 0, &before, err));
    (void)expect_lease(m, MS_COMMAND_LEASE_RENEW, (struct ms_lease_command){.lease = 7}, 60);
    MUST(engine_hash(m->engine, 0, &after, err));
    cr_assert_neq(before, after, "a renewal must change the hash");
    MUST(engine_hash(m->engine, 1, &before, err));
    grant(m, 8, 60);
    MUST(engine_hash(m->engine, 1, &after, err));
    cr_assert_eq(before, after, "the hash at an explicit revision must cover only keys");
}

Test(apply_lease, leases_are_included_in_the_hash)
{
    for_each_engine(run_hash);
}

static void run_corrupt(struct machine *m)
{
    static const uint8_t name[] = {ENGINE_RECORD_LEASE, 0, 0, 0, 0, 0, 0, 0, 9};
    const struct engine_batch_size batch_size = {.operations = 1, .bytes = 100};
    struct apply *apply = NULL;
    struct ms_store_meta meta;
    uint8_t value[32] = {LEASE_RECORD_FORMAT + 1};

    engine_meta(m->engine, &meta);
    MUST(engine_begin(m->engine, &batch_size, err));
    MUST(engine_record_put(m->engine, name, sizeof(name), value, sizeof(value), err));
    MUST(engine_commit(m->engine, &meta, err));
    cr_assert_eq(apply_create(m->engine, &apply, NULL), MS_ECORRUPT);
}

Test(apply_lease, invalid_lease_records_are_corrupt)
{
    for_each_engine(run_corrupt);
}

/* ---- listing -------------------------------------------------------------------------------- */

static void run_list(struct machine *m)
{
    uint64_t ids[4];
    size_t count = 0;

    for (uint64_t id = 1; id <= 100; id++) {
        grant(m, id * 7919 % 101, 60);
    }
    start_counting(m->engine);
    MUST(lease_table_list(m->engine, 50, ids, 4, &count, err));
    cr_assert_leq(stop_counting(m->engine), 6);
    cr_assert(count == 4 && ids[0] == 51);
    MUST(lease_table_list(m->engine, 0, ids, 4, &count, err));
    cr_assert_eq(count, 4);
    cr_assert(ids[0] == 1 && ids[1] == 2 && ids[2] == 3 && ids[3] == 4);
    MUST(lease_table_list(m->engine, 98, ids, 4, &count, err));
    cr_assert_eq(count, 2);
    cr_assert(ids[0] == 99 && ids[1] == 100);
    MUST(lease_table_list(m->engine, 100, ids, 4, &count, err));
    cr_assert_eq(count, 0);
}

Test(apply_lease, ids_are_listed_in_order_and_in_pages)
{
    for_each_engine(run_list);
}
