/*
 * Creates a checkpoint of a database, and verifies a database's checksums.
 */
#include "storaged/librocksdb/db.h"

#include "storaged/librocksdb/library.h"

#define VERIFY_READAHEAD_BYTES ((size_t)2 << 20)

int rocks_checkpoint(struct rocks *db, const char *directory, struct ms_err *err)
{
    char *text = NULL;
    rocksdb_checkpoint_t *checkpoint = db->lib.checkpoint_object_create(db->db, &text);

    if (text == NULL) {
        /* This size forbids a flush, which would not be atomic in RocksDB 7.8. */
        db->lib.checkpoint_create(checkpoint, directory, UINT64_MAX, &text);
        db->lib.checkpoint_object_destroy(checkpoint);
    }
    return rocks_library_result(db, "cannot create a checkpoint", text, err);
}

/* The C API has no DB::VerifyChecksum(), but a scan verifies each block that it reads. */
int rocks_verify(struct rocks *db, const atomic_bool *cancel, struct ms_err *err)
{
    rocksdb_readoptions_t *read = db->lib.readoptions_create();
    char *text = NULL;

    db->lib.readoptions_set_total_order_seek(read, 1);
    db->lib.readoptions_set_fill_cache(read, 0);
    db->lib.readoptions_set_readahead_size(read, VERIFY_READAHEAD_BYTES);
    db->lib.readoptions_set_ignore_range_deletions(read, 1); /* or the scan would skip blocks */
    for (size_t cf = 0; cf < db->cf_count && text == NULL; cf++) {
        rocksdb_iterator_t *iter = db->lib.create_iterator_cf(db->db, read, db->cfs[cf]);

        db->lib.iter_seek(iter, "", 0);
        while (db->lib.iter_valid(iter) && !atomic_load_explicit(cancel, memory_order_relaxed)) {
            db->lib.iter_next(iter);
        }
        db->lib.iter_get_error(iter, &text);
        db->lib.iter_destroy(iter);
    }
    db->lib.readoptions_destroy(read);
    if (text == NULL && atomic_load(cancel)) {
        return ms_err_set(err, MS_EAGAIN, 0, "verifying %s was canceled", db->directory);
    }
    return rocks_library_result(db, "verification failed", text, err);
}
