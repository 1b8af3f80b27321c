/*
 * Tests every engine against a simple reference model.
 */
#include "storaged/snapshot/files.h"
#include "tests/support/engine_hash.h"
#include "tests/unit/storaged/store_of_engine.h"

/* Runs a test case once with each engine. */
static void for_each_engine(void (*run)(const struct engine_kind *kind))
{
    for (size_t i = 0; i < ENGINE_KINDS; i++) {
        (void)fprintf(stderr, "engine: %s\n", engine_kinds[i]->name);
        run(engine_kinds[i]);
    }
}

/* ---- ranges against the model ---- */

struct sorted {
    size_t count;
    size_t numbers[KEYS];
    struct fixture_key keys[KEYS];
};

static struct sorted *sorting; /* global because qsort() passes no context */

static int compare_bytes(const uint8_t *a, size_t a_bytes, const uint8_t *b, size_t b_bytes)
{
    int difference = memcmp(a, b, a_bytes < b_bytes ? a_bytes : b_bytes);

    return difference != 0 ? difference : (a_bytes > b_bytes) - (a_bytes < b_bytes);
}

static int compare_numbers(const void *a, const void *b)
{
    const struct fixture_key *left = &sorting->keys[*(const size_t *)a];
    const struct fixture_key *right = &sorting->keys[*(const size_t *)b];

    return compare_bytes(left->data, left->bytes, right->data, right->bytes);
}

/* Returns all test keys, sorted in byte order. */
static struct sorted *sort_keys(void)
{
    struct sorted *sorted = malloc(sizeof(*sorted));

    cr_assert_not_null(sorted);
    sorted->count = KEYS;
    for (size_t n = 0; n < KEYS; n++) {
        fixture_key_of(n, &sorted->keys[n]);
        sorted->numbers[n] = n;
    }
    sorting = sorted;
    qsort(sorted->numbers, KEYS, sizeof(sorted->numbers[0]), compare_numbers);
    return sorted;
}

struct walk {
    const struct sorted *sorted;
    const struct model *model;
    const struct ms_scan *range;
    size_t position; /* index into sorted->numbers */
};

static bool in_range(const struct ms_scan *range, const struct fixture_key *key)
{
    if (range->from != NULL) {
        int order = compare_bytes(key->data, key->bytes, range->from, range->from_bytes);

        if (order < 0 || (order == 0 && range->after)) {
            return false;
        }
    }
    if (range->prefix != NULL && (key->bytes < range->prefix_bytes ||
                                  memcmp(key->data, range->prefix, range->prefix_bytes) != 0)) {
        return false;
    }
    return range->to == NULL ||
           compare_bytes(key->data, key->bytes, range->to, range->to_bytes) < 0;
}

/* Returns the next key that the scan should visit, or NULL at the end. */
static const struct fixture_key *next_expected(struct walk *walk)
{
    uint64_t revision = walk->range->revision == 0 ? walk->model->revision : walk->range->revision;

    for (; walk->position < walk->sorted->count; walk->position++) {
        size_t n = walk->sorted->numbers[walk->position];

        if (in_range(walk->range, &walk->sorted->keys[n]) &&
            model_at(walk->model, n, revision) != NULL) {
            walk->position++;
            return &walk->sorted->keys[n];
        }
    }
    return NULL;
}

static bool visit(void *ctx, const struct ms_kv *kv)
{
    const struct fixture_key *expected = next_expected(ctx);

    cr_assert_not_null(expected, "the scan returned an extra key");
    cr_assert_eq(kv->key_bytes, expected->bytes);
    cr_assert_eq(memcmp(kv->key, expected->data, expected->bytes), 0,
                 "the scan returned the wrong key");
    return true;
}

static void check_range(struct store *store, const struct sorted *sorted,
                        const struct ms_scan *range)
{
    struct walk walk = {.sorted = sorted, .model = &store->model, .range = range};

    MUST(engine_range(store->engine, range, visit, &walk, err));
    cr_assert_null(next_expected(&walk), "a key is missing");
}

static void check_random_range(struct store *store, const struct sorted *sorted)
{
    static struct fixture_key from;
    static struct fixture_key to;
    struct ms_scan range = {0};

    fixture_key_of(fixture_below(&store->random, KEYS), &from);
    fixture_key_of(fixture_below(&store->random, KEYS), &to);
    /* Truncate and extend the start key, so that it is not always an existing key. */
    from.bytes -= fixture_below(&store->random, from.bytes);
    if (from.bytes < sizeof(from.data) && fixture_below(&store->random, 3) == 0) {
        from.data[from.bytes++] = (uint8_t)fixture_next(&store->random);
    }
    if (fixture_below(&store->random, 2) == 0) {
        range.from = from.data;
        range.from_bytes = from.bytes;
        range.after = fixture_below(&store->random, 2) == 0;
    }
    if (fixture_below(&store->random, 2) == 0) {
        range.to = to.data;
        range.to_bytes = to.bytes;
    }
    if (fixture_below(&store->random, 3) == 0) {
        range.prefix = to.data;
        range.prefix_bytes = fixture_below(&store->random, to.bytes + 1);
    }
    if (fixture_below(&store->random, 2) == 0) {
        range.revision = random_revision(store);
    }
    check_range(store, sorted, &range);
}

/*
 * Runs random puts, deletes, reads, compactions and restarts, and compares the engine with the
 * model.
 */
static void run_random_operations_agree_with_the_model(const struct engine_kind *kind)
{
    struct store store = {0};
    struct sorted *sorted = sort_keys();
    struct ms_store_meta meta;

    store_init(&store, kind, "random_operations_agree_with_the_model");
    for (size_t round = 0; round < 150; round++) {
        bool more = true;

        apply_random_batch(&store, 1 + fixture_below(&store.random, 64));
        for (size_t i = 0; i < 20; i++) {
            model_check_key(&store.model, store.engine, fixture_below(&store.random, KEYS),
                            random_revision(&store));
        }
        check_random_range(&store, sorted);
        if (fixture_below(&store.random, 8) == 0) {
            compact_at(&store, random_revision(&store));
        }
        if (fixture_below(&store.random, 2) == 0) {
            MUST(engine_compact_step(store.engine, 1 + fixture_below(&store.random, 40), &more,
                                     err));
        }
        if (fixture_below(&store.random, 20) == 0) {
            uint64_t before;
            uint64_t after;

            MUST(engine_hash(store.engine, 0, &before, err));
            store_reopen(&store);
            MUST(engine_hash(store.engine, 0, &after, err));
            cr_assert_eq(before, after);
        }
    }
    for (bool more = true; more;) {
        MUST(engine_compact_step(store.engine, 100, &more, err));
    }
    engine_meta(store.engine, &meta);
    for (uint64_t i = 0; i < 30; i++) {
        uint64_t revision = random_revision(&store);
        size_t alive = 0;

        for (size_t n = 0; n < KEYS; n++) {
            model_check_key(&store.model, store.engine, n, revision);
            alive += model_at(&store.model, n, meta.revision) != NULL;
        }
        cr_assert_eq(meta.keys, alive);
    }
    free(sorted);
    store_fini(&store);
}

/*
 * After compaction, the engine keeps only the versions that can still be read. These include a
 * tombstone at the compact revision, because a watch can still request that delete event. The next
 * compaction removes that tombstone.
 */
static void run_compaction_removes_what_cannot_be_read(const struct engine_kind *kind)
{
    struct store store = {0};
    struct ms_store_meta meta;
    struct ms_kv kv;
    struct fixture_key key;
    bool deleted_last;

    store_init(&store, kind, "compaction_removes_what_cannot_be_read");
    for (size_t i = 0; i < 30; i++) {
        apply_random_batch(&store, 64);
    }
    compact_at(&store, store.model.revision);
    engine_meta(store.engine, &meta);
    for (bool more = true; more;) {
        MUST(engine_compact_step(store.engine, 7, &more, err));
    }
    deleted_last = store.model.changes[store.model.count - 1].value == 0;
    cr_assert_eq(history_length(store.engine), meta.keys + deleted_last);
    fixture_key_of(0, &key);
    cr_assert_eq(engine_get(store.engine, key.data, key.bytes, meta.revision - 1, &kv, NULL),
                 MS_ECOMPACTED);
    cr_assert_eq(engine_get(store.engine, key.data, key.bytes, meta.revision + 1, &kv, NULL),
                 MS_EINVAL);
    for (size_t n = 0; n < KEYS; n++) {
        fixture_key_of(n, &key);
        (void)fixture_apply(store.engine, store.apply,
                            &(struct ms_command){.kind = MS_COMMAND_DELETE,
                                                 .key = key.data,
                                                 .key_bytes = key.bytes});
    }
    engine_meta(store.engine, &meta);
    cr_assert_eq(meta.keys, 0);
    compact_at(&store, meta.revision);
    for (bool more = true; more;) {
        MUST(engine_compact_step(store.engine, 7, &more, err));
    }
    cr_assert_eq(history_length(store.engine), 1);
    (void)fixture_apply(
        store.engine, store.apply,
        &(struct ms_command){.kind = MS_COMMAND_PUT, .key = key.data, .key_bytes = key.bytes});
    compact_at(&store, meta.revision + 1);
    for (bool more = true; more;) {
        MUST(engine_compact_step(store.engine, 7, &more, err));
    }
    cr_assert_eq(history_length(store.engine), 1);
    store_fini(&store);
}

/* While a snapshot is open, compaction does not physically remove any data from the engine. */
static void run_an_open_snapshot_pauses_compaction(const struct engine_kind *kind)
{
    struct store store = {0};
    struct engine_snapshot *snapshot;
    struct engine_stats stats;
    bool more = true;

    store_init(&store, kind, "an_open_snapshot_pauses_compaction");
    apply_random_batch(&store, 64);
    MUST(engine_snapshot_begin(store.engine, &snapshot, err));
    compact_at(&store, store.model.revision);
    MUST(engine_compact_step(store.engine, 1000, &more, err));
    engine_stats(store.engine, &stats);
    cr_assert(!more);
    cr_assert_eq(stats.compacted_to, 0);
    engine_snapshot_end(store.engine, snapshot);
    MUST(engine_compact_step(store.engine, 1000, &more, err));
    engine_stats(store.engine, &stats);
    cr_assert_eq(stats.compacted_to, store.model.revision);
    store_fini(&store);
}

/*
 * Every version of a frequently changed key is readable, even when its revisions span several
 * pages.
 */
static void run_hot_keys_keep_a_long_history(const struct engine_kind *kind)
{
    struct store store = {0};
    struct fixture_key key;
    bool more = true;

    store_init(&store, kind, "hot_keys_keep_a_long_history");
    fixture_key_of(3, &key);
    for (uint64_t i = 0; i < 3000; i++) {
        uint64_t seed = 2 + i;
        uint8_t value[16384];
        const struct ms_command command = {
            .kind = MS_COMMAND_PUT,
            .key = key.data,
            .key_bytes = key.bytes,
            .value = value,
            .value_bytes = model_value(seed, value),
        };

        model_put(&store.model, 3, seed);
        (void)fixture_apply(store.engine, store.apply, &command);
    }
    for (uint64_t revision = 2; revision <= store.model.revision; revision += 97) {
        model_check_key(&store.model, store.engine, 3, revision);
    }
    compact_at(&store, 2500);
    while (more) {
        MUST(engine_compact_step(store.engine, 100, &more, err));
    }
    cr_assert_eq(history_length(store.engine), 3001 - 2500 + 1);
    model_check_key(&store.model, store.engine, 3, 2500);
    model_check_key(&store.model, store.engine, 3, 2777);
    store_fini(&store);
}

/* ---- history, metadata records and read isolation ---- */

struct seen {
    char text[512];
    size_t bytes;
};

static bool append_change(void *ctx, const struct ms_change *change)
{
    struct seen *seen = ctx;

    seen->bytes += (size_t)snprintf(seen->text + seen->bytes, sizeof(seen->text) - seen->bytes,
                                    "%llu.%u%c%.*s ", (unsigned long long)change->kv.mod_revision,
                                    change->kv.sub, change->tombstone ? '-' : '+',
                                    (int)change->kv.key_bytes, (const char *)change->kv.key);
    return true;
}

static void expect_history(struct engine *engine, uint64_t revision, const char *text)
{
    const struct ms_history_pos from = {.revision = revision};
    struct seen seen = {.bytes = 0};

    MUST(engine_history(engine, &from, append_change, &seen, err));
    cr_assert_str_eq(seen.text, text);
}

static void command_on(struct store *store, enum ms_command_kind kind, const char *key)
{
    (void)fixture_apply(
        store->engine, store->apply,
        &(struct ms_command){.kind = kind, .key = (const uint8_t *)key, .key_bytes = strlen(key)});
}

/*
 * A tombstone at the compact revision stays readable until the next compaction. Older tombstones
 * are removed.
 */
static void run_history_begins_at_the_compacted_revision(const struct engine_kind *kind)
{
    const struct ms_history_pos before = {.revision = 5};
    struct store store = {0};
    struct seen seen = {.bytes = 0};

    store_init(&store, kind, "history_begins_at_the_compacted_revision");
    command_on(&store, MS_COMMAND_PUT, "a");
    command_on(&store, MS_COMMAND_PUT, "b");
    command_on(&store, MS_COMMAND_PUT, "c");
    command_on(&store, MS_COMMAND_DELETE, "b");
    command_on(&store, MS_COMMAND_DELETE, "a");
    command_on(&store, MS_COMMAND_PUT, "c");
    expect_history(store.engine, 2, "2.0+a 3.0+b 4.0+c 5.0-b 6.0-a 7.0+c ");
    expect_history(store.engine, 0, "2.0+a 3.0+b 4.0+c 5.0-b 6.0-a 7.0+c ");
    expect_history(store.engine, 8, "");
    compact_at(&store, 6);
    for (bool more = true; more;) {
        MUST(engine_compact_step(store.engine, 1, &more, err));
    }
    expect_history(store.engine, 6, "6.0-a 7.0+c ");
    cr_assert_eq(history_length(store.engine), 3);
    cr_assert_eq(engine_history(store.engine, &before, append_change, &seen, NULL), MS_ECOMPACTED);
    compact_at(&store, 7);
    for (bool more = true; more;) {
        MUST(engine_compact_step(store.engine, 1, &more, err));
    }
    expect_history(store.engine, 7, "7.0+c ");
    cr_assert_eq(history_length(store.engine), 1);
    store_fini(&store);
}

static int append_record(void *ctx, const uint8_t *name, size_t name_bytes, const uint8_t *value,
                         size_t value_bytes, struct ms_err *err)
{
    struct seen *seen = ctx;

    (void)err;
    seen->bytes += (size_t)snprintf(seen->text + seen->bytes, sizeof(seen->text) - seen->bytes,
                                    "%.*s=%.*s ", (int)name_bytes, (const char *)name,
                                    (int)value_bytes, (const char *)value);
    return MS_OK;
}

static void expect_records(struct engine *engine, const char *prefix, const char *text)
{
    struct seen seen = {.bytes = 0};

    MUST(engine_records_with_prefix(engine, (const uint8_t *)prefix, strlen(prefix), append_record,
                                    &seen, err));
    cr_assert_str_eq(seen.text, text);
}

/* Reads see the engine's last committed write batch, but not the batch that is still open. */
static void run_reads_see_the_newest_commit(const struct engine_kind *kind)
{
    static const char *const names[] = {"x1", "x2", "y", "x"};
    const struct engine_batch_size batch_size = {.operations = 10, .bytes = 1000};
    const struct engine_change change = {.kv = {.key = (const uint8_t *)"a",
                                                .key_bytes = 1,
                                                .mod_revision = 3,
                                                .create_revision = 2,
                                                .version = 2}};
    struct store store = {0};
    struct ms_store_meta meta;
    struct ms_kv kv;

    store_init(&store, kind, "reads_see_the_newest_commit");
    command_on(&store, MS_COMMAND_PUT, "a");
    engine_meta(store.engine, &meta);
    MUST(engine_begin(store.engine, &batch_size, err));
    for (size_t i = 0; i < 4; i++) {
        MUST(store.engine->ops->record_put(store.engine, (const uint8_t *)names[i],
                                           strlen(names[i]), (const uint8_t *)"v", 1, err));
    }
    MUST(engine_find(store.engine, (const uint8_t *)"a", 1, &kv, err));
    MUST(engine_change(store.engine, &change, err));
    expect_records(store.engine, "x", "");
    expect_history(store.engine, 2, "2.0+a ");
    MUST(engine_get(store.engine, (const uint8_t *)"a", 1, 0, &kv, err));
    cr_assert_eq(kv.version, 1);
    MUST(engine_find(store.engine, (const uint8_t *)"a", 1, &kv, err));
    cr_assert_eq(kv.version, 2);
    meta.revision++;
    MUST(engine_commit(store.engine, &meta, err));
    MUST(engine_get(store.engine, (const uint8_t *)"a", 1, 0, &kv, err));
    cr_assert_eq(kv.version, 2);
    expect_history(store.engine, 2, "2.0+a 3.0+a ");
    expect_records(store.engine, "x", "x=v x1=v x2=v ");
    expect_records(store.engine, "x1", "x1=v ");
    expect_records(store.engine, "z", "");
    expect_records(store.engine, "", "x=v x1=v x2=v y=v ");
    store_fini(&store);
}

/* Replaces the engine with a new engine of the same kind, restored from a snapshot. */
static void replace_by_snapshot(struct store *store)
{
    struct engine_snapshot_info info;
    struct engine_snapshot *snapshot;
    struct snapshot_files *files;
    struct snapshot_file file;
    char path[300];

    (void)snprintf(path, sizeof(path), "%s/snap", store->dir);
    MUST(snapshot_files_open(path, &files, err));
    MUST(engine_snapshot_begin(store->engine, &snapshot, err));
    MUST(snapshot_files_write(files, store->engine, snapshot, NULL, &file, err));
    engine_snapshot_end(store->engine, snapshot);
    store_close(store);
    (void)snprintf(path, sizeof(path), "%s/copy", store->dir);
    cr_assert_eq(mkdir(path, 0700), 0);
    MUST(store->kind->create(path, &store->engine, err));
    MUST(snapshot_files_load(files, &file, store->engine, NULL, &info, err));
    MUST(apply_create(store->engine, &store->apply, err));
    snapshot_files_close(files);
}

static void run_history_from_a_snapshot_is_compacted_as_well(const struct engine_kind *kind)
{
    struct store store = {0};
    struct ms_store_meta meta;
    uint64_t half;
    bool deleted_last;

    store_init(&store, kind, "history_from_a_snapshot_is_compacted_as_well");
    for (size_t i = 0; i < 20; i++) {
        apply_random_batch(&store, 64);
    }
    half = store.model.revision / 2;
    compact_at(&store, half);
    for (bool more = true; more;) {
        MUST(engine_compact_step(store.engine, 50, &more, err));
    }
    replace_by_snapshot(&store);
    for (size_t i = 0; i < 5; i++) {
        apply_random_batch(&store, 64);
    }
    for (size_t n = 0; n < KEYS; n++) {
        model_check_key(&store.model, store.engine, n, random_revision(&store));
    }
    for (uint64_t revision = half; revision <= store.model.revision; revision += 70) {
        compact_at(&store, revision);
        for (bool more = true; more;) {
            MUST(
                engine_compact_step(store.engine, 1 + fixture_below(&store.random, 9), &more, err));
        }
        for (size_t n = 0; n < KEYS; n++) {
            model_check_key(&store.model, store.engine, n, random_revision(&store));
        }
    }
    engine_meta(store.engine, &meta);
    compact_at(&store, store.model.revision);
    for (bool more = true; more;) {
        MUST(engine_compact_step(store.engine, 1, &more, err));
    }
    deleted_last = store.model.changes[store.model.count - 1].value == 0;
    cr_assert_eq(history_length(store.engine), meta.keys + deleted_last);
    store_fini(&store);
}

Test(engine, history_from_a_snapshot_is_compacted_as_well)
{
    for_each_engine(run_history_from_a_snapshot_is_compacted_as_well);
}

Test(engine, random_operations_agree_with_the_model)
{
    for_each_engine(run_random_operations_agree_with_the_model);
}

Test(engine, compaction_removes_what_cannot_be_read)
{
    for_each_engine(run_compaction_removes_what_cannot_be_read);
}

Test(engine, an_open_snapshot_pauses_compaction)
{
    for_each_engine(run_an_open_snapshot_pauses_compaction);
}

Test(engine, hot_keys_keep_a_long_history)
{
    for_each_engine(run_hot_keys_keep_a_long_history);
}

Test(engine, history_begins_at_the_compacted_revision)
{
    for_each_engine(run_history_begins_at_the_compacted_revision);
}

Test(engine, reads_see_the_newest_commit)
{
    for_each_engine(run_reads_see_the_newest_commit);
}
