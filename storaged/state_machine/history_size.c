/*
 * Buckets that count the bytes of MVCC history per range of revisions. Adjacent buckets are merged
 * when the array is full.
 *
 * The buckets are stored in two metadata records, each named by the record tag and one letter: 'm'
 * for the closed buckets and 'o' for the open (still growing) bucket.
 */
#include "storaged/state_machine/history_size.h"

#include <string.h>
#include <sys/param.h>

#include "common/base/ascii.h"
#include "common/base/wire.h"

#define BUCKET_BYTES 16

static const uint8_t buckets_name[] = {ENGINE_RECORD_HISTORY_SIZE, 'm'};
static const uint8_t open_name[] = {ENGINE_RECORD_HISTORY_SIZE, 'o'};

/* ---- records ------------------------------------------------------------------------------- */

static MS_WIRE_INLINE void wire_bucket(struct ms_wire *wire, struct history_size_bucket *bucket)
{
    MS_WIRE_U64(wire, &bucket->revision);
    MS_WIRE_U64(wire, &bucket->bytes);
}

static void put_bucket(uint8_t *dst, const struct history_size_bucket *bucket)
{
    struct ms_wire wire = ms_wire_writer(dst, BUCKET_BYTES);

    wire_bucket(&wire, (struct history_size_bucket *)bucket);
}

static void put_closed_buckets(uint8_t *dst, const struct history_size *history_size)
{
    for (size_t i = 0; i < history_size->count; i++) {
        put_bucket(dst + i * BUCKET_BYTES, &history_size->buckets[i]);
    }
}

static int on_record(void *ctx, const uint8_t *name, size_t name_bytes, const uint8_t *value,
                     size_t value_bytes, struct ms_err *err)
{
    bool is_open = name_bytes == sizeof(open_name) && name[1] == open_name[1];
    bool is_closed = name_bytes == sizeof(buckets_name) && name[1] == buckets_name[1];
    size_t count = value_bytes / BUCKET_BYTES;
    struct history_size *history_size = ctx;
    struct ms_wire wire = ms_wire_reader(value, value_bytes);

    if (!(is_open || is_closed) || value_bytes % BUCKET_BYTES != 0 ||
        count > (is_open ? 1 : HISTORY_SIZE_BUCKETS_MAX - history_size->count)) {
        return ms_err_set(err, MS_ECORRUPT, 0, "invalid history size record of %zu bytes",
                          value_bytes);
    }
    for (size_t i = 0; i < count; i++) {
        struct history_size_bucket *bucket =
            is_open ? &history_size->open : &history_size->buckets[history_size->count++];

        wire_bucket(&wire, bucket);
        history_size->bytes += bucket->bytes;
    }
    return MS_OK;
}

int history_size_load(struct history_size *history_size, struct engine *engine, struct ms_err *err)
{
    *history_size = (struct history_size){.count = 0};
    return engine_records_with_prefix(engine, buckets_name, 1, on_record, history_size, err);
}

int history_size_store(struct history_size *history_size, struct engine *engine, struct ms_err *err)
{
    uint8_t value[HISTORY_SIZE_BUCKETS_MAX * BUCKET_BYTES];

    if (history_size->open_changed) {
        put_bucket(value, &history_size->open);
        MS_TRY(engine_record_put(engine, open_name, sizeof(open_name), value, BUCKET_BYTES, err));
    }
    if (history_size->buckets_changed) {
        put_closed_buckets(value, history_size);
        MS_TRY(engine_record_put(engine, buckets_name, sizeof(buckets_name), value,
                                 history_size->count * BUCKET_BYTES, err));
    }
    history_size->open_changed = false;
    history_size->buckets_changed = false;
    return MS_OK;
}

int history_size_export(const struct history_size *history_size, const struct engine_sink *sink,
                        struct ms_err *err)
{
    uint8_t value[HISTORY_SIZE_BUCKETS_MAX * BUCKET_BYTES];

    if (history_size->count > 0) {
        put_closed_buckets(value, history_size);
        MS_TRY(sink->record(sink->ctx, buckets_name, sizeof(buckets_name), value,
                            history_size->count * BUCKET_BYTES, err));
    }
    put_bucket(value, &history_size->open);
    return sink->record(sink->ctx, open_name, sizeof(open_name), value, BUCKET_BYTES, err);
}

/* ---- buckets ---- */

/* Merges the two adjacent buckets that have the smallest combined size. */
static void merge(struct history_size *history_size)
{
    size_t at = 0;

    for (size_t i = 1; i + 1 < history_size->count; i++) {
        if (history_size->buckets[i].bytes + history_size->buckets[i + 1].bytes <
            history_size->buckets[at].bytes + history_size->buckets[at + 1].bytes) {
            at = i;
        }
    }
    history_size->buckets[at + 1].bytes += history_size->buckets[at].bytes;
    history_size->count--;
    memmove(&history_size->buckets[at], &history_size->buckets[at + 1],
            (history_size->count - at) * sizeof(history_size->buckets[0]));
}

void history_size_add(struct history_size *history_size, uint64_t revision, uint64_t bytes)
{
    /*
     * Each bucket counts the history bytes of a range of revisions. Start a new bucket only when a
     * new revision begins. A revision must not span two buckets, because history compaction removes
     * whole revisions.
     */
    if (history_size->open.bytes >= HISTORY_SIZE_BUCKET_BYTES &&
        history_size->open.revision != revision) {
        if (history_size->count == HISTORY_SIZE_BUCKETS_MAX) {
            merge(history_size);
        }
        history_size->buckets[history_size->count++] = history_size->open;
        history_size->buckets_changed = true;
        history_size->open.bytes = 0;
    }
    history_size->open.revision = revision;
    history_size->open.bytes += bytes;
    history_size->open_changed = true;
    history_size->bytes += bytes;
}

uint64_t history_size_after(const struct history_size *history_size, uint64_t revision)
{
    uint64_t bytes = history_size->open.revision > revision ? history_size->bytes : 0;

    for (size_t i = 0; i < history_size->count && bytes > 0; i++) {
        bytes -= history_size->buckets[i].revision <= revision ? history_size->buckets[i].bytes : 0;
    }
    return bytes;
}

void history_size_drop(struct history_size *history_size, uint64_t revision)
{
    uint64_t before = history_size->bytes;
    size_t dropped = 0;

    while (dropped < history_size->count && history_size->buckets[dropped].revision <= revision) {
        history_size->bytes -= history_size->buckets[dropped++].bytes;
    }
    if (dropped > 0) {
        history_size->count -= dropped;
        memmove(history_size->buckets, history_size->buckets + dropped,
                history_size->count * sizeof(history_size->buckets[0]));
        history_size->buckets_changed = true;
    }
    if (history_size->open.bytes > 0 && history_size->open.revision <= revision) {
        history_size->bytes -= history_size->open.bytes;
        history_size->open.bytes = 0;
        history_size->open_changed = true;
    }
    history_size->dropped_bytes += before - history_size->bytes;
}

uint64_t history_size_compaction_target(const struct history_size *history_size, uint64_t bytes_max)
{
    uint64_t left = history_size->bytes;
    uint64_t revision = 0;

    for (size_t i = 0; i < history_size->count && left > bytes_max; i++) {
        left -= history_size->buckets[i].bytes;
        revision = history_size->buckets[i].revision;
    }
    return left > bytes_max ? history_size->open.revision : revision;
}

/* ---- sampled keys ---- */

void history_size_sample(struct history_size *history_size, struct ms_bytes key, uint64_t bytes)
{
    history_size->unsampled_bytes += bytes;
    while (history_size->unsampled_bytes >= HISTORY_SIZE_SAMPLE_BYTES) {
        history_size->unsampled_bytes -= HISTORY_SIZE_SAMPLE_BYTES;
        (void)ms_ascii_copy(
            history_size->samples[history_size->sample_count++ % HISTORY_SIZE_SAMPLES],
            HISTORY_SIZE_PREFIX_BYTES, key, '\0');
    }
}

void history_size_main_prefix(const struct history_size *history_size,
                              char dst[static HISTORY_SIZE_PREFIX_BYTES])
{
    const size_t count = MIN(history_size->sample_count, HISTORY_SIZE_SAMPLES);

    memset(dst, 0, HISTORY_SIZE_PREFIX_BYTES);
    for (size_t i = 0; i < count; i++) {
        const char *key = history_size->samples[i];

        /* Two prefixes that both have a majority are nested, so each one found extends dst. */
        for (size_t end = strlen(dst); end < strlen(key); end++) {
            size_t matches = 0;

            for (size_t other = 0; key[end] == '/' && other < count; other++) {
                matches += strncmp(key, history_size->samples[other], end + 1) == 0;
            }
            if (matches > count / 2) {
                memcpy(dst, key, end + 1);
            }
        }
    }
}
