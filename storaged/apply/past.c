/*
 * past: marks that become coarser as they become many.
 *
 * Two records, named by the tag and a letter: 'm' has the complete marks, 'o' the open one. A mark
 * is its revision and bytes, 8 bytes each, little-endian.
 */
#include "storaged/apply/past.h"

#include <string.h>

#include "common/le.h"

#define BUCKET_BYTES 16

static const uint8_t buckets_name[] = {ENGINE_RECORD_PAST, 'm'};
static const uint8_t open_name[] = {ENGINE_RECORD_PAST, 'o'};

/* ---- records ------------------------------------------------------------------------------- */

static struct past_mark get_bucket(const uint8_t *src)
{
    return (struct past_mark){.revision = ms_le_get_u64(src), .bytes = ms_le_get_u64(src + 8)};
}

static void put_bucket(uint8_t *dst, const struct past_mark *bucket)
{
    ms_le_put_u64(dst, bucket->revision);
    ms_le_put_u64(dst + 8, bucket->bytes);
}

static int on_record(void *ctx, const uint8_t *name, size_t name_bytes, const uint8_t *value,
                     size_t value_bytes, struct ms_err *err)
{
    bool is_open = name_bytes == sizeof(open_name) && name[1] == open_name[1];
    size_t count = value_bytes / BUCKET_BYTES;
    struct past *past = ctx;

    if (name_bytes != sizeof(buckets_name) || value_bytes % BUCKET_BYTES != 0 ||
        count > (is_open ? 1 : PAST_MARKS_MAX)) {
        return ms_err_set(err, MS_ECORRUPT, 0, "a record of the past with %zu bytes", value_bytes);
    }
    for (size_t i = 0; i < count; i++) {
        struct past_mark bucket = get_bucket(value + i * BUCKET_BYTES);

        *(is_open ? &past->open : &past->buckets[past->count++]) = bucket;
        past->bytes += bucket.bytes;
    }
    return MS_OK;
}

int past_load(struct past *past, struct engine *engine, struct ms_err *err)
{
    *past = (struct past){.count = 0};
    return engine_records_under(engine, buckets_name, 1, on_record, past, err);
}

int past_store(struct past *past, struct engine *engine, struct ms_err *err)
{
    uint8_t value[PAST_MARKS_MAX * BUCKET_BYTES];
    int rc = MS_OK;

    if (past->open_changed) {
        put_bucket(value, &past->open);
        rc = engine_record_put(engine, open_name, sizeof(open_name), value, BUCKET_BYTES, err);
    }
    if (rc == MS_OK && past->buckets_changed) {
        for (size_t i = 0; i < past->count; i++) {
            put_bucket(value + i * BUCKET_BYTES, &past->buckets[i]);
        }
        rc = engine_record_put(engine, buckets_name, sizeof(buckets_name), value,
                               past->count * BUCKET_BYTES, err);
    }
    past->open_changed = false;
    past->buckets_changed = false;
    return rc;
}

/* ---- the marks ----------------------------------------------------------------------------- */

/* Makes one of those two neighbours that are the smallest together. */
static void merge(struct past *past)
{
    size_t at = 0;

    for (size_t i = 1; i + 1 < past->count; i++) {
        if (past->buckets[i].bytes + past->buckets[i + 1].bytes <
            past->buckets[at].bytes + past->buckets[at + 1].bytes) {
            at = i;
        }
    }
    past->buckets[at + 1].bytes += past->buckets[at].bytes;
    past->count--;
    memmove(&past->buckets[at], &past->buckets[at + 1], (past->count - at) * sizeof(past->buckets[0]));
}

void past_add(struct past *past, uint64_t revision, uint64_t bytes)
{
    /* A revision is let go as a whole, so a mark ends between two. */
    if (past->open.bytes >= PAST_MARK_BYTES && past->open.revision != revision) {
        if (past->count == PAST_MARKS_MAX) {
            merge(past);
        }
        past->buckets[past->count++] = past->open;
        past->buckets_changed = true;
        past->open.bytes = 0;
    }
    past->open.revision = revision;
    past->open.bytes += bytes;
    past->open_changed = true;
    past->bytes += bytes;
}

void past_drop(struct past *past, uint64_t revision)
{
    uint64_t before = past->bytes;
    size_t gone = 0;

    while (gone < past->count && past->buckets[gone].revision <= revision) {
        past->bytes -= past->buckets[gone++].bytes;
    }
    if (gone > 0) {
        past->count -= gone;
        memmove(past->buckets, past->buckets + gone, past->count * sizeof(past->buckets[0]));
        past->buckets_changed = true;
    }
    if (past->open.bytes > 0 && past->open.revision <= revision) {
        past->bytes -= past->open.bytes;
        past->open.bytes = 0;
        past->open_changed = true;
    }
    past->dropped_bytes += before - past->bytes;
}

uint64_t past_revision_for(const struct past *past, uint64_t bytes_max)
{
    uint64_t left = past->bytes;
    uint64_t revision = 0;

    for (size_t i = 0; i < past->count && left > bytes_max; i++) {
        left -= past->buckets[i].bytes;
        revision = past->buckets[i].revision;
    }
    return left > bytes_max ? past->open.revision : revision;
}
