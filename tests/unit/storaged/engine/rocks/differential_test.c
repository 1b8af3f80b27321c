/*
 * Differential test: applies the same random commands to both engines and to a simple reference
 * model. All three must produce the same results and the same data at every revision, and the
 * engines must have the same hashes. The test also restarts the engines, and uses snapshots to move
 * each engine's state to the other kind of engine. A third of the way through, the cluster version
 * is raised, and the RocksDB engine starts to separate large values.
 *
 * The environment variable MS_OPERATIONS sets the number of operations.
 */
#include "storaged/engine/state_hash.h"
#include "tests/unit/storaged/engine/rocks/engine_pair.h"

#ifdef MS_SANITIZED
#define OPERATIONS_DEFAULT 40000
#else
#define OPERATIONS_DEFAULT 1000000
#endif
#define BATCH_MAX 100

/* The expected result of an entry. */
struct expected {
    bool duplicate;
    struct ms_op_id id;
    enum ms_result_code code;
    uint64_t revision;
    size_t body_bytes;
    uint64_t body_hash;
};

/*
 * Returns RocksDB options with larger write buffers than other tests use. Larger buffers mean fewer
 * SST files, but this test writes so much data that it still gets enough of them.
 */
static struct rocks_engine_options large_buffer_options(const char *dir)
{
    struct rocks_engine_options options = rocks_test_options(dir);

    options.tuning.write_buffer_bytes = UINT64_C(4) << 20;
    /*
     * A batch above this size is written in parts, which is slow. Set the limit high enough that
     * this is rare.
     */
    options.batch_bytes_max = UINT64_C(640) << 10;
    return options;
}

static int create_large_buffers(const char *dir, struct engine **out, struct ms_err *err)
{
    const struct rocks_engine_options options = large_buffer_options(dir);

    return rocks_engine_create(&options, out, err);
}

static int open_large_buffers(const char *dir, struct engine **out, struct ms_err *err)
{
    const struct rocks_engine_options options = large_buffer_options(dir);

    return rocks_engine_open(&options, out, err);
}

static const struct engine_kind large_buffer_kind = {"rocksdb", create_large_buffers,
                                                     open_large_buffers};

static void side_open(struct pair *pair, struct side *side, const struct engine_kind *kind,
                      bool fresh)
{
    side->kind = kind;
    if (fresh) {
        (void)snprintf(side->dir, sizeof(side->dir), "%s/%u", pair->dir, pair->generation++);
        cr_assert_eq(mkdir(side->dir, 0700), 0);
        MUST(kind->create(side->dir, &side->engine, err));
    } else {
        MUST(kind->open(side->dir, &side->engine, err));
    }
    side->apply = NULL;
}

static void side_close(struct side *side)
{
    apply_destroy(side->apply);
    engine_close(side->engine);
}

/* Encodes the command as a log entry in `sent`, where it is kept for resending. */
static void encode(struct reference_command *wanted, struct sent *sent)
{
    struct ms_command *command = &wanted->command;

    if (command->kind == MS_COMMAND_OP) {
        command->body_bytes = ms_op_encoded_bytes(wanted->op);
    }
    sent->len_bytes = ms_command_encoded_bytes(command);
    free(sent->data);
    sent->data = malloc(sent->len_bytes);
    cr_assert_not_null(sent->data);
    if (wanted->op != NULL) {
        ms_command_encode_header(command, sent->data);
        ms_op_encode(wanted->op, sent->data + MS_COMMAND_HEADER_BYTES);
    } else {
        ms_command_encode(command, sent->data);
    }
}

/*
 * Generates the next entry and computes its expected result with the reference model. Returns false
 * if the entry produces no result.
 */
static bool next_entry(struct pair *pair, raft_index index, struct apply_entry *entry,
                       struct expected *expected)
{
    size_t client = pair->repeat_next ? pair->last_client : below(&pair->random, REFERENCE_CLIENTS);
    uint64_t seq = pair->next_seq[client];
    struct reference_command wanted;
    struct reference_result result;
    struct sent *sent;

    if (seq > 1 && (pair->repeat_next || one_in(&pair->random, 20))) {
        /*
         * Resend an earlier command. Commands with large results are deliberately resent more
         * often.
         */
        seq -= 1 + (pair->repeat_next ? 0 : below(&pair->random, seq - 1 < 40 ? seq - 1 : 40));
        sent = &pair->sent[client][seq % REFERENCE_KEPT];
        cr_assert_eq(ms_command_decode(sent->data, sent->len_bytes, &wanted.command), MS_OK);
        /*
         * The reference model never executes a duplicate command, so leave the command's operation
         * unset.
         */
        wanted.op = NULL;
    } else {
        sent = &pair->sent[client][seq % REFERENCE_KEPT];
        pair->next_seq[client]++;
        random_command(&pair->random, &wanted);
        wanted.command.id = (struct ms_op_id){client + 1, seq};
        wanted.command.ack_seq = seq > 30 ? seq - 30 : 1;
        encode(&wanted, sent);
    }
    *entry = (struct apply_entry){.index = index,
                                  .term = 1,
                                  .type = MS_ENTRY_NORMAL,
                                  .data = sent->data,
                                  .len_bytes = sent->len_bytes};
    reference_apply(&pair->reference, &wanted, index, seed_of, &result);
    *expected = (struct expected){.duplicate = result.duplicate,
                                  .id = wanted.command.id,
                                  .code = result.code,
                                  .revision = result.revision,
                                  .body_bytes = result.body_bytes,
                                  .body_hash = XXH3_64bits(result.body, result.body_bytes)};
    pair->codes[result.code]++;
    pair->large_duplicates += result.duplicate && result.body_bytes > SESSIONS_BODY_MAX;
    pair->repeat_next =
        !result.duplicate && result.body_bytes > SESSIONS_BODY_MAX && one_in(&pair->random, 3);
    pair->last_client = client;
    return result.has_result;
}

/* ---- applying ---- */

static void expect_results(const struct side *side, const struct apply_result *results,
                           size_t count, const struct expected *expected)
{
    for (size_t i = 0; i < count; i++) {
        const struct apply_result *got = &results[i];
        const struct expected *want = &expected[i];

        cr_assert_eq(got->id.client_id, want->id.client_id);
        cr_assert_eq(got->id.seq, want->id.seq);
        cr_assert_eq(got->code, want->code, "%s: code %d instead of %d", side->kind->name,
                     (int)got->code, (int)want->code);
        cr_assert_eq(got->revision, want->revision, "%s", side->kind->name);
        cr_assert_eq(got->duplicate, want->duplicate, "%s", side->kind->name);
        cr_assert_eq(got->body_bytes, want->body_bytes, "%s: %zu bytes instead of %zu, code %d",
                     side->kind->name, got->body_bytes, want->body_bytes, (int)got->code);
        cr_assert_eq(XXH3_64bits(got->body, got->body_bytes), want->body_hash, "%s",
                     side->kind->name);
    }
}

static void apply_on_side(struct side *side, const struct apply_entry *entries, size_t count,
                          const struct expected *expected, size_t expected_count)
{
    static struct apply_result results[BATCH_MAX];
    size_t result_count = 0;
    struct ms_err err = {0};
    int rc;

    do {
        size_t batch_count = 0;

        rc = apply_entries(side->apply, entries, count, results, &batch_count, &err);
        cr_assert(rc == MS_OK || rc == MS_EAGAIN, "%s: %s", side->kind->name, err.text);
        expect_results(side, results, batch_count, expected + result_count);
        result_count += batch_count;
    } while (rc == MS_EAGAIN);
    cr_assert_eq(result_count, expected_count);
}

static void apply_on_both(struct pair *pair)
{
    struct apply_entry entries[BATCH_MAX];
    struct expected expected[BATCH_MAX];
    size_t count = 1 + below(&pair->random, BATCH_MAX);
    size_t expected_count = 0;
    struct ms_store_meta meta;

    engine_meta(pair->sides[0].engine, &meta);
    for (size_t i = 0; i < count; i++) {
        expected_count +=
            next_entry(pair, meta.applied + 1 + i, &entries[i], &expected[expected_count]);
    }
    for (size_t i = 0; i < SIDES; i++) {
        apply_on_side(&pair->sides[i], entries, count, expected, expected_count);
    }
    pair->operations += count;
    pair->batches++;
}

/* ---- moving state between engines ---- */

/*
 * Replaces the engine of `side`, one of the two engines under comparison, with a new engine of the
 * given kind. The new engine is loaded from a snapshot of the engine that it replaces.
 */
static void move(struct pair *pair, struct side *side, const struct engine_kind *kind)
{
    static struct engine_snapshot_info info;
    struct engine_snapshot *snapshot;
    struct engine_sink sink;
    struct side moved;

    side_open(pair, &moved, kind, true);
    MUST(engine_snapshot_begin(side->engine, &snapshot, err));
    engine_snapshot_info(side->engine, snapshot, &info);
    MUST(engine_install_begin(moved.engine, &sink, err));
    MUST(engine_snapshot_export(side->engine, snapshot, &sink, err));
    MUST(engine_install_finish(moved.engine, &info, err));
    engine_snapshot_end(side->engine, snapshot);
    side_close(side);
    fixture_remove_dir(side->dir);
    *side = moved;
    MUST(apply_create(side->engine, &side->apply, err));
}

static void swap_kinds(struct pair *pair)
{
    const struct engine_kind *first = pair->sides[0].kind;

    move(pair, &pair->sides[0], pair->sides[1].kind);
    move(pair, &pair->sides[1], first);
}

static void restart(struct pair *pair)
{
    for (size_t i = 0; i < SIDES; i++) {
        side_close(&pair->sides[i]);
        side_open(pair, &pair->sides[i], pair->sides[i].kind, false);
        MUST(apply_create(pair->sides[i].engine, &pair->sides[i].apply, err));
    }
}

/*
 * Asserts that both engines have the same state hash. The hash must not depend on the kind of
 * engine, or on how much compacted data the engine has physically removed.
 */
static void compare_state_hashes(struct pair *pair)
{
    uint64_t hashes[SIDES];

    for (size_t i = 0; i < SIDES; i++) {
        struct engine *engine = pair->sides[i].engine;
        struct engine_snapshot *snapshot;

        MUST(engine_snapshot_begin(engine, &snapshot, err));
        MUST(state_hash(engine, snapshot, NULL, &hashes[i], err));
        engine_snapshot_end(engine, snapshot);
    }
    cr_assert_eq(hashes[0], hashes[1]);
}

static void run_housekeeping(struct pair *pair)
{
    for (size_t i = 0; i < SIDES; i++) {
        struct engine *engine = pair->sides[i].engine;
        bool more;

        if (one_in(&pair->random, 3)) {
            /*
             * On average, these calls to engine_compact_step() remove data faster than the test's
             * writes add data.
             */
            MUST(engine_compact_step(engine, 1 + below(&pair->random, 600), &more, err));
        }
        if (one_in(&pair->random, 50)) {
            MUST(engine_tick(engine, err));
            MUST(engine_flush(engine, err));
        }
    }
}

/* Checks that every listed result code occurred, so that the test is known to cover each case. */
static void expect_variety(const struct pair *pair)
{
    static const enum ms_result_code wanted[] = {MS_RESULT_OK,
                                                 MS_RESULT_NOT_FOUND,
                                                 MS_RESULT_CONDITION_FAILED,
                                                 MS_RESULT_ALREADY_ACKED,
                                                 MS_RESULT_KEY_NOT_FOUND,
                                                 MS_RESULT_COMPACTED,
                                                 MS_RESULT_FUTURE_REVISION,
                                                 MS_RESULT_LEASE_NOT_FOUND,
                                                 MS_RESULT_LEASE_EXISTS,
                                                 MS_RESULT_LEASE_TTL,
                                                 MS_RESULT_LEASE_RENEWED,
                                                 MS_RESULT_DUPLICATE_KEY,
                                                 MS_RESULT_NO_SPACE,
                                                 MS_RESULT_CORRUPT};

    for (size_t i = 0; i < sizeof(wanted) / sizeof(wanted[0]); i++) {
        cr_assert_gt(pair->codes[wanted[i]], 0, "result code %d never occurred", (int)wanted[i]);
    }
    cr_assert_gt(pair->large_duplicates, 0);
}

static void pair_fini(struct pair *pair)
{
    for (size_t i = 0; i < REFERENCE_CLIENTS; i++) {
        for (size_t k = 0; k < REFERENCE_KEPT; k++) {
            free(pair->sent[i][k].data);
        }
    }
    side_close(&pair->sides[0]);
    side_close(&pair->sides[1]);
    reference_fini(&pair->reference);
    fixture_remove_dir(pair->dir);
}

Test(rocks_differential, both_engines_give_the_same_results)
{
    const char *given = getenv("MS_OPERATIONS");
    uint64_t wanted = given != NULL ? strtoull(given, NULL, 10) : OPERATIONS_DEFAULT;
    static struct pair pair;
    bool is_raised = false;

    pair.random.numbers = fixture_random_init("both_engines_give_the_same_results");
    pair.random.reference = &pair.reference;
    fixture_make_dir(pair.dir);
    reference_init(&pair.reference);
    for (size_t i = 0; i < SIDES; i++) {
        side_open(&pair, &pair.sides[i], i == 0 ? &memory_kind : &large_buffer_kind, true);
        MUST(apply_create(pair.sides[i].engine, &pair.sides[i].apply, err));
    }
    for (size_t i = 0; i < REFERENCE_CLIENTS; i++) {
        pair.next_seq[i] = 1;
    }
    while (pair.operations < wanted) {
        if (!is_raised && pair.operations >= wanted / 3) {
            is_raised = true;
            fixture_store_version_3(pair.sides[0].engine);
            fixture_store_version_3(pair.sides[1].engine);
        }
        apply_on_both(&pair);
        compare(&pair);
        run_housekeeping(&pair);
        if (one_in(&pair.random, 200)) {
            compare_state_hashes(&pair);
        }
        if (one_in(&pair.random, 500)) {
            swap_kinds(&pair);
            compare_thoroughly(&pair);
        }
        if (one_in(&pair.random, 500)) {
            restart(&pair);
            compare_thoroughly(&pair);
        }
    }
    compare_thoroughly(&pair);
    if (wanted >= 500000) {
        expect_variety(&pair);
    }
    pair_fini(&pair);
}
