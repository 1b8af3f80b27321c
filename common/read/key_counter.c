#include "common/read/key_counter.h"

#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "common/kv/command.h"
#include "common/read/range.h"

/*
 * The counter alternates between two counting methods (see key_counter.h). These constants bound
 * how many keys one method visits before the other takes over. That allowance doubles each time
 * both methods have run.
 */
#define TURN_KEYS_MIN 128
#define TURN_KEYS_MAX 65536

/*
 * When the indirect count visits the keys outside the range, its number of keys per turn is divided
 * by this value. That method wins only if the range holds nearly all keys, which is rare, so it
 * gets less time than the direct count.
 */
#define OUTSIDE_DIVISOR 8

/*
 * A cached key count is removed after use if it probably belongs to an earlier page of the same
 * paginated read. That is assumed if updating the count required scanning at most this many pages
 * of keys.
 */
#define NEARBY_PAGES 8

/* State of a resumable count of the keys in one or two key ranges. */
struct tally {
    struct ms_scan scans[2]; /* stack of unfinished scans; the top one is running */
    size_t scan_count;
    uint64_t keys;
    uint8_t last[MS_KEY_BYTES_MAX]; /* the key at which the previous turn ended */
};

struct ms_key_counter {
    struct ms_key_counter_options options;
    struct tally *current; /* the tally whose turn it is; NULL before the first run */
    uint64_t turn_keys;
    uint64_t turn_left;
    /*
     * True if `known` holds the number of keys in a nearby range or in the whole store. It is then
     * enough to count the keys that make up the difference (indirect.keys).
     */
    bool has_known;
    bool subtracts;
    uint64_t known;
    uint64_t cached_serial; /* the cache entry from which `known` came, or 0 */
    struct tally direct;
    struct tally indirect;
    /* start key of the cached count; copied because the cache entry can be evicted */
    uint8_t cached_key[MS_RANGE_END_BYTES_MAX];
};

static void add_scan(const struct ms_key_counter *counter, struct tally *tally, struct ms_scan scan)
{
    scan.revision = counter->options.op->get.revision;
    scan.keys_only = true;
    scan.skipped_keys = &tally->keys;
    /* Deleted keys take time to scan too, so they count toward the work limit. */
    scan.include_deleted = true;
    tally->scans[tally->scan_count++] = scan;
}

static void add_indirect(struct ms_key_counter *counter, const uint8_t *key, size_t key_bytes,
                         const uint8_t *end, size_t end_bytes)
{
    const struct ms_key_range range = {
        .key = key, .key_bytes = key_bytes, .end = end, .end_bytes = end_bytes};
    struct ms_scan scan;

    if (ms_range_bounds(&range, &scan)) {
        add_scan(counter, &counter->indirect, scan);
    }
}

/*
 * Sets up a count that reuses the earlier result `cached`. Only the keys between the start of the
 * cached range and the start of the requested range must then be counted. Does nothing if `cached`
 * is too old for `revision`.
 */
static int use_cached(struct ms_key_counter *counter, const struct ms_kv_reader *reader,
                      const struct ms_range_count *cached, uint64_t revision)
{
    const struct ms_key_range *range = &counter->options.op->range;
    struct ms_key_range rest = *range;
    int rc;

    rest.key = cached->key;
    rest.key_bytes = cached->key_bytes;
    rc = ms_range_count_at(reader, &rest, cached, revision, &counter->known);
    if (rc != MS_OK) {
        return rc == MS_ENOENT ? MS_OK : rc;
    }
    counter->has_known = true;
    counter->cached_serial = cached->serial;
    counter->subtracts = ms_key_compare(rest.key, rest.key_bytes, range->key, range->key_bytes) < 0;
    if (counter->subtracts) {
        add_indirect(counter, rest.key, rest.key_bytes, range->key, range->key_bytes);
    } else {
        add_indirect(counter, range->key, range->key_bytes, rest.key, rest.key_bytes);
    }
    return MS_OK;
}

/* Prepares to count the range as `keys`, the store's total, minus the keys outside the range. */
static void use_total(struct ms_key_counter *counter, uint64_t keys)
{
    static const uint8_t zero; /* the smallest key, and also the end of an open range */
    const struct ms_key_range *range = &counter->options.op->range;

    counter->has_known = true;
    counter->subtracts = true;
    counter->known = keys;
    if (ms_key_compare(&zero, 1, range->key, range->key_bytes) < 0) {
        add_indirect(counter, &zero, 1, range->key, range->key_bytes);
    }
    if (!ms_key_range_is_open(range)) {
        add_indirect(counter, range->end, range->end_bytes, &zero, 1);
    }
}

static int begin(struct ms_key_counter *counter, const struct ms_kv_reader *reader)
{
    const struct ms_count_cache *cache = counter->options.cache;
    const struct ms_op *op = counter->options.op;
    struct ms_range_count cached = {.key = counter->cached_key};
    struct ms_store_meta meta;
    uint64_t revision;

    MS_TRY(reader->meta(reader->ctx, &meta));
    revision = op->get.revision != 0 ? op->get.revision : meta.revision;
    /*
     * Also accept a count that was cached at an older revision. A paginated read without a fixed
     * revision probably cached its count on the previous page, when the store's revision was lower.
     */
    if (op->get.revision == 0 && (op->flags & MS_OP_COUNT_ONLY) == 0 &&
        ms_count_cache_find_up_to(cache, &op->range, revision, &cached)) {
        MS_TRY(use_cached(counter, reader, &cached, revision));
    }
    if (!counter->has_known && ms_count_cache_find_at(cache, &op->range, revision, &cached)) {
        MS_TRY(use_cached(counter, reader, &cached, revision));
    }
    if (!counter->has_known && revision == meta.revision) {
        use_total(counter, meta.keys);
    }
    add_scan(counter, &counter->direct, counter->options.rest);
    counter->current = counter->cached_serial != 0 ? &counter->indirect : &counter->direct;
    counter->turn_keys = MAX(TURN_KEYS_MIN, MIN(counter->options.counted * 4, TURN_KEYS_MAX));
    counter->turn_left = counter->turn_keys;
    return MS_OK;
}

static bool on_key(void *ctx, const struct ms_kv *kv)
{
    struct ms_key_counter *counter = ctx;
    struct tally *tally = counter->current;
    struct ms_scan *scan = &tally->scans[tally->scan_count - 1];

    tally->keys += kv->mod_revision != 0;
    if (--counter->turn_left > 0) {
        return true;
    }
    scan->from = memcpy(tally->last, kv->key, kv->key_bytes);
    scan->from_bytes = kv->key_bytes;
    scan->after = true;
    return false;
}

static void next_turn(struct ms_key_counter *counter)
{
    if (counter->current == &counter->direct && counter->has_known) {
        counter->current = &counter->indirect;
        counter->turn_left =
            counter->turn_keys / (counter->cached_serial != 0 ? 1 : OUTSIDE_DIVISOR);
    } else {
        counter->current = &counter->direct;
        counter->turn_keys = MIN(counter->turn_keys * 2, TURN_KEYS_MAX);
        counter->turn_left = counter->turn_keys;
    }
}

int ms_key_counter_run(struct ms_key_counter *counter, const struct ms_kv_reader *reader,
                       uint64_t *keys)
{
    const struct ms_key_counter_options *options = &counter->options;

    if (counter->current == NULL) {
        MS_TRY(begin(counter, reader));
    }
    while (counter->current->scan_count > 0) {
        struct tally *tally = counter->current;
        const struct ms_scan scan = tally->scans[tally->scan_count - 1];

        MS_TRY(reader->walk(reader->ctx, &scan, on_key, counter));
        if (counter->turn_left > 0) {
            tally->scan_count--;
        } else {
            next_turn(counter);
        }
    }
    if (counter->current == &counter->direct) {
        *keys = options->counted + counter->direct.keys;
        return MS_OK;
    }
    *keys = counter->subtracts ? counter->known - counter->indirect.keys
                               : counter->known + counter->indirect.keys;
    if (counter->cached_serial != 0 && options->counted > 0 &&
        counter->indirect.keys <= NEARBY_PAGES * options->counted) {
        ms_count_cache_remove(options->cache, counter->cached_serial);
    }
    return MS_OK;
}

struct ms_key_counter *ms_key_counter_create(const struct ms_key_counter_options *options)
{
    struct ms_key_counter *counter = malloc(sizeof(*counter));

    if (counter != NULL) {
        /* Zero everything except the key buffers, which are large. */
        memset(counter, 0, offsetof(struct ms_key_counter, direct.last));
        memset(&counter->indirect, 0, offsetof(struct tally, last));
        counter->options = *options;
    }
    return counter;
}

void ms_key_counter_destroy(struct ms_key_counter *counter)
{
    free(counter);
}
