/*
 * RocksDB wrapper functions for write batches and flushes.
 */
#include "storaged/librocksdb/db.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "storaged/librocksdb/library.h"

/* Up to this size, copying a value costs less than the allocations of writebatch_putv_cf(). */
#define JOINED_BYTES_MAX 2048

int rocks_batch_create(struct rocks *db, struct rocks_batch **out, struct ms_err *err)
{
    struct rocks_batch *batch = calloc(1, sizeof(*batch));

    if (batch == NULL) {
        return ms_err_set(err, MS_ENOMEM, 0, "cannot allocate memory for a write batch");
    }
    batch->db = db;
    batch->batch = db->lib.writebatch_create();
    *out = batch;
    return MS_OK;
}

void rocks_batch_destroy(struct rocks_batch *batch)
{
    if (batch != NULL) {
        batch->db->lib.writebatch_destroy(batch->batch);
        free(batch);
    }
}

void rocks_batch_clear(struct rocks_batch *batch)
{
    batch->db->lib.writebatch_clear(batch->batch);
}

size_t rocks_batch_bytes(const struct rocks_batch *batch)
{
    size_t bytes = 0;

    if (batch->db->lib.writebatch_count(batch->batch) > 0) {
        (void)batch->db->lib.writebatch_data(batch->batch, &bytes);
    }
    return bytes;
}

struct ms_bytes rocks_batch_encoded(const struct rocks_batch *batch)
{
    struct ms_bytes encoded;

    encoded.data =
        (const uint8_t *)batch->db->lib.writebatch_data(batch->batch, &encoded.len_bytes);
    return encoded;
}

void rocks_batch_load(struct rocks_batch *batch, struct ms_bytes encoded)
{
    batch->db->lib.writebatch_destroy(batch->batch);
    batch->batch =
        batch->db->lib.writebatch_create_from((const char *)encoded.data, encoded.len_bytes);
}

void rocks_batch_put(struct rocks_batch *batch, size_t cf, const uint8_t *key, size_t key_bytes,
                     const struct ms_bytes *value, size_t slices)
{
    const char *keys[1] = {(const char *)key};
    const char *values[ROCKS_SLICES_MAX];
    size_t sizes[ROCKS_SLICES_MAX];
    char joined[JOINED_BYTES_MAX];
    size_t total_bytes = 0;

    assert(cf < batch->db->cf_count && slices <= ROCKS_SLICES_MAX);
    for (size_t i = 0; i < slices; i++) {
        values[i] = value[i].len_bytes > 0 ? (const char *)value[i].data : "";
        sizes[i] = value[i].len_bytes;
        if (total_bytes + sizes[i] <= sizeof(joined)) {
            memcpy(joined + total_bytes, values[i], sizes[i]);
        }
        total_bytes += sizes[i];
    }
    if (total_bytes > 0 && total_bytes <= sizeof(joined)) {
        batch->db->lib.writebatch_put_cf(batch->batch, batch->db->cfs[cf], keys[0], key_bytes,
                                         joined, total_bytes);
        return;
    }
    batch->db->lib.writebatch_putv_cf(batch->batch, batch->db->cfs[cf], 1, keys, &key_bytes,
                                      (int)slices, values, sizes);
}

void rocks_batch_remove(struct rocks_batch *batch, size_t cf, const uint8_t *key, size_t key_bytes)
{
    assert(cf < batch->db->cf_count);
    batch->db->lib.writebatch_delete_cf(batch->batch, batch->db->cfs[cf], (const char *)key,
                                        key_bytes);
}

void rocks_batch_remove_range(struct rocks_batch *batch, size_t cf, const uint8_t *low,
                              size_t low_bytes, const uint8_t *high, size_t high_bytes)
{
    assert(cf < batch->db->cf_count);
    batch->db->lib.writebatch_delete_range_cf(batch->batch, batch->db->cfs[cf], (const char *)low,
                                              low_bytes, (const char *)high, high_bytes);
}

int rocks_write(struct rocks *db, const struct rocks_batch *batch, struct ms_err *err)
{
    char *text = NULL;

    rocks_set_counting(db, false);
    db->lib.write(db->db, db->write, batch->batch, &text);
    rocks_set_counting(db, true);
    return rocks_library_result(db, "write failed", text, err);
}

/*
 * Flushes all column families atomically. The flush function in RocksDB's C API cannot do that,
 * because it flushes one column family at a time.
 *
 * As a workaround, this function runs a manual compaction of marker_cf, which makes RocksDB flush
 * all column families first. The compaction itself is cheap, because marker_cf has few keys.
 */
void rocks_flush(struct rocks *db, size_t marker_cf)
{
    const struct rocks_range whole = {.cf = marker_cf};

    rocks_library_compact(db, &whole);
}
