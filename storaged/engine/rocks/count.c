/*
 * Splits the buckets of the count index in small steps, between the batches of applied entries.
 */
#include "storaged/engine/rocks/private.h"

/*
 * Maximum number of count index buckets to split between two ticks. The limit leaves most of the
 * time for client requests.
 */
#define TICK_SPLITS 2048

/*
 * Splitting a bucket of the count index scans its keys, along with the values stored in the same
 * rows. The scan stops after this many bytes of values, even if that results in a small bucket.
 */
#define SPLIT_BYTES ((size_t)1 << 20)

/* Advances to the next bucket that must be split. Ends this tick's work if there is none. */
static void find_large_bucket(struct rocks_engine *engine)
{
    const struct rocks_count_index *counts = &engine->counts;

    while (engine->split_at < counts->count &&
           counts->buckets[engine->split_at]->keys <= 2 * ROCKS_COUNT_BUCKET_KEYS) {
        engine->split_at++;
    }
    if (engine->split_at == counts->count) {
        engine->splits_allowed = 0;
    }
}

int rocks_engine_reset_counts(struct rocks_engine *engine, struct ms_err *err)
{
    engine->splits_allowed = 0;
    return rocks_count_index_reset(&engine->counts, &engine->meta.meta) == MS_OK
               ? MS_OK
               : ms_err_set(err, MS_ENOMEM, 0, "cannot allocate memory for the count index");
}

void rocks_engine_tick_counts(struct rocks_engine *engine)
{
    (void)pthread_mutex_lock(&engine->counts_mutex);
    rocks_count_index_merge(&engine->counts);
    (void)pthread_mutex_unlock(&engine->counts_mutex);
    engine->split_at = 0;
    engine->splits_allowed = TICK_SPLITS;
    find_large_bucket(engine);
}

/* A scan from the start of a bucket to the key at which the bucket is split. */
struct split {
    struct rocks_engine *engine;
    uint64_t visited; /* Number of keys so far, including deleted ones. */
    uint64_t keys;
    size_t bytes;
    int rc;
};

static bool on_key(void *ctx, const struct ms_kv *kv)
{
    struct split *split = ctx;
    struct rocks_engine *engine = split->engine;

    if (split->visited == ROCKS_COUNT_BUCKET_KEYS || split->bytes >= SPLIT_BYTES) {
        (void)pthread_mutex_lock(&engine->counts_mutex);
        split->rc = rocks_count_index_split(&engine->counts, engine->split_at, kv->key,
                                            kv->key_bytes, split->keys);
        (void)pthread_mutex_unlock(&engine->counts_mutex);
        return false;
    }
    split->visited++;
    split->keys += kv->mod_revision != 0;
    split->bytes += rocks_layout_is_separated(kv) ? 0 : kv->value_bytes;
    return true;
}

/* Splits the bucket at engine->split_at. */
static int split_bucket(struct rocks_engine *engine, struct ms_err *err)
{
    const struct rocks_count_index *counts = &engine->counts;
    const struct rocks_count_bucket *bucket = counts->buckets[engine->split_at];
    struct ms_scan scan = {.from = bucket->start,
                           .from_bytes = bucket->start_bytes,
                           .without_values = true,
                           .include_deleted = true};
    struct split split = {.engine = engine, .rc = MS_ENOENT};

    if (engine->split_at + 1 < counts->count) {
        scan.to = counts->buckets[engine->split_at + 1]->start;
        scan.to_bytes = counts->buckets[engine->split_at + 1]->start_bytes;
    }
    MS_TRY(rocks_engine_range(&engine->base, &scan, on_key, &split, err));
    if (split.rc == MS_OK) {
        return MS_OK;
    }
    if (split.rc == MS_ENOMEM) {
        return ms_err_set(err, MS_ENOMEM, 0, "cannot allocate memory for the count index");
    }
    return ms_err_set(err, MS_ECORRUPT, 0, "%s: the store has fewer keys than its metadata states",
                      rocks_directory(engine->db));
}

int rocks_engine_count_step(struct rocks_engine *engine, struct ms_err *err)
{
    /*
     * Check the size again, because deletes may have shrunk the bucket since it was chosen for
     * splitting.
     */
    const bool is_large =
        engine->counts.buckets[engine->split_at]->keys > 2 * ROCKS_COUNT_BUCKET_KEYS;
    const int rc = is_large ? split_bucket(engine, err) : MS_OK;

    engine->splits_allowed--;
    find_large_bucket(engine);
    return rc;
}
