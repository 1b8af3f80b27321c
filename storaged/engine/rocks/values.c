/*
 * Writes and reads separated values.
 *
 * A separated value is a large value that is stored under its revision in a separate column family,
 * so that a scan of the keys does not have to read it. Revisions only grow, so a new file of that
 * column family overlaps no older file, and RocksDB can move the file between levels without
 * rewriting it. Files are rewritten only to drop the values that physical compaction has removed.
 */
#include <string.h>
#include <sys/resource.h>

#include "storaged/engine/rocks/private.h"

void rocks_engine_put_version(struct rocks_engine *engine, struct ms_bytes key,
                              const struct engine_change *change)
{
    const struct ms_kv *kv = &change->kv;
    uint8_t header[ROCKS_LAYOUT_REFERENCE_BYTES];
    struct ms_bytes row[] = {{header, sizeof(header)}, {kv->value, kv->value_bytes}};
    uint8_t rev[ROCKS_LAYOUT_REV_BYTES];

    if (!rocks_engine_separates_value(engine, kv)) {
        row[0].len_bytes = rocks_layout_encode_header(kv, change->tombstone, header);
        rocks_batch_put(engine->batch, ROCKS_LAYOUT_VERSIONS, key.data, key.len_bytes, row, 2);
        return;
    }
    rocks_layout_encode_reference(kv, header);
    rocks_batch_put(engine->batch, ROCKS_LAYOUT_VERSIONS, key.data, key.len_bytes, &row[0], 1);
    rocks_layout_history_key(kv->mod_revision, change->sub, rev);
    rocks_batch_put(engine->batch, ROCKS_LAYOUT_VALUES, rev, sizeof(rev), &row[1], 1);
}

static int value_is_missing(const struct rocks_engine *engine, const struct ms_kv *kv,
                            struct ms_err *err)
{
    return ms_err_set(err, MS_ECORRUPT, 0,
                      "%s: the value written at revision %llu is missing or has the wrong length",
                      rocks_directory(engine->db), (unsigned long long)kv->mod_revision);
}

int rocks_engine_load_value(struct rocks_engine *engine, struct ms_kv *kv, bool in_scan,
                            struct ms_err *err)
{
    uint8_t rev[ROCKS_LAYOUT_REV_BYTES];
    const struct rocks_key key = {ROCKS_LAYOUT_VALUES, rev, sizeof(rev)};
    struct rocks_value *value = &engine->held_value;
    int rc;

    if (!rocks_layout_is_separated(kv)) {
        return MS_OK;
    }
    rocks_value_release(engine->db, value);
    rocks_layout_history_key(kv->mod_revision, kv->sub, rev);
    /*
     * A scan does not cache a value that fills a whole block, because it will not read that block
     * again. Smaller values share a block, which is worth caching for the values that follow.
     */
    rc = in_scan && kv->value_bytes >= ROCKS_BLOCK_BYTES
             ? rocks_get_uncached(engine->db, &key, value, err)
             : rocks_get(engine->db, NULL, &key, value, err);
    if (rc == MS_ENOENT || (rc == MS_OK && value->bytes != kv->value_bytes)) {
        return value_is_missing(engine, kv, err);
    }
    kv->value = value->data;
    return rc;
}

/* Returns the number of blocks that the calling thread has read from disks. */
static long blocks_read(void)
{
    struct rusage usage;

    return getrusage(RUSAGE_THREAD, &usage) == 0 ? usage.ru_inblock : 0;
}

bool rocks_engine_prefetch_value(void *ctx, const struct engine_rev *rev)
{
    const struct rocks_engine *engine = ctx;
    uint8_t name[ROCKS_LAYOUT_REV_BYTES];
    const struct rocks_key key = {ROCKS_LAYOUT_VALUES, name, sizeof(name)};
    const long before = blocks_read();
    struct rocks_value value;

    rocks_layout_history_key(rev->revision, rev->sub, name);
    /* The read that needs the value reports any error. */
    if (rocks_get_uncached(engine->db, &key, &value, NULL) == MS_OK) {
        rocks_value_release(engine->db, &value);
    }
    return blocks_read() != before;
}

/* Returns true if the iterator, which must be on a row, is on the row with the key `rev`. */
static bool is_at(const struct rocks_iter *values, const uint8_t rev[ROCKS_LAYOUT_REV_BYTES])
{
    size_t bytes = 0;
    const uint8_t *key = rocks_iter_key(values, &bytes);

    return bytes == ROCKS_LAYOUT_REV_BYTES && memcmp(key, rev, bytes) == 0;
}

int rocks_engine_next_value(const struct rocks_engine *engine, struct rocks_iter *values,
                            struct ms_kv *kv, struct ms_err *err)
{
    uint8_t rev[ROCKS_LAYOUT_REV_BYTES];
    size_t bytes = 0;

    if (!rocks_layout_is_separated(kv)) {
        return MS_OK;
    }
    rocks_layout_history_key(kv->mod_revision, kv->sub, rev);
    if ((rocks_iter_valid(values) && rocks_iter_next(values) && is_at(values, rev)) ||
        (rocks_iter_seek(values, rev, sizeof(rev)) && is_at(values, rev))) {
        kv->value = rocks_iter_value(values, &bytes);
    }
    if (bytes == kv->value_bytes) {
        return MS_OK;
    }
    MS_TRY(rocks_iter_status(values, err));
    return value_is_missing(engine, kv, err);
}
