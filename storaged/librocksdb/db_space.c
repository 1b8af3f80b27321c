/*
 * Measures a database's disk usage, and reclaims space by deleting files and by manual compaction.
 */
#include "storaged/librocksdb/db.h"

#include <errno.h>
#include <fcntl.h>
#include <string.h>
#include <sys/stat.h>

#include "common/os/dir.h"
#include "common/os/disk.h"
#include "storaged/librocksdb/library.h"

int rocks_free_bytes(const struct rocks *db, uint64_t *out, struct ms_err *err)
{
    const struct ms_disk disk = ms_disk_measure(-1, db->directory);

    if (!disk.is_known) {
        return ms_err_set(err, MS_EIO, errno, "cannot determine free disk space in %s",
                          db->directory);
    }
    *out = db->writes_files ? disk.free_bytes : 0;
    return MS_OK;
}

uint64_t rocks_table_file_bytes(const struct rocks *db)
{
    struct ms_dir dir = ms_dir_open(AT_FDCWD, db->directory);
    uint64_t bytes = 0;

    while (ms_dir_next(&dir)) {
        struct stat st;

        if (strstr(dir.name, ".sst") != NULL && fstatat(dir.fd, dir.name, &st, 0) == 0) {
            bytes += (uint64_t)st.st_size;
        }
    }
    (void)ms_dir_close(&dir, MS_OK, db->directory, NULL);
    return bytes;
}

void rocks_drop_files(struct rocks *db, size_t cf, const uint8_t *first, size_t first_bytes,
                      const uint8_t *last, size_t last_bytes)
{
    char *text = NULL;

    db->lib.delete_file_in_range_cf(db->db, db->cfs[cf], (const char *)first, first_bytes,
                                    (const char *)last, last_bytes, &text);
    /* Ignore errors, because a later compaction removes any files that remain. */
    (void)rocks_library_result(db, "cannot delete files", text, NULL);
}

/* Compacts one column family. Returns false if the manual compaction must end instead. */
static bool compact_column_family(struct rocks *db, const struct rocks_range *range)
{
    if (atomic_load(&db->compactor.cancel) ||
        (db->prepare_flush != NULL && db->prepare_flush(db->prepare_flush_ctx) != MS_OK)) {
        return false;
    }
    rocks_library_compact(db, range);
    return true;
}

static void run_manual_compaction(void *ctx)
{
    struct rocks *db = ctx;
    struct rocks_range whole = {.cf = 0};

    if (!db->compacts_all) {
        (void)compact_column_family(db, &db->compacted);
        return;
    }
    while (whole.cf < db->cf_count && compact_column_family(db, &whole)) {
        whole.cf++;
    }
}

bool rocks_manual_compaction_running(struct rocks *db)
{
    return db->compactor.busy && !ms_work_thread_collect(&db->compactor);
}

bool rocks_manual_compaction_start(struct rocks *db, const struct rocks_range *range,
                                   int (*prepare_flush)(void *ctx), void *ctx)
{
    struct ms_work_thread *compactor = &db->compactor;

    if (compactor->run == NULL &&
        ms_work_thread_init(compactor, run_manual_compaction, db, NULL) != MS_OK) {
        return false;
    }
    if (rocks_manual_compaction_running(db)) {
        return false;
    }
    db->prepare_flush = prepare_flush;
    db->prepare_flush_ctx = ctx;
    db->compacts_all = range == NULL;
    if (range != NULL) {
        db->compacted = *range;
    }
    ms_work_thread_start(compactor);
    return true;
}

void rocks_manual_compaction_cancel(struct rocks *db)
{
    if (db == NULL || db->compactor.run == NULL) {
        return;
    }
    db->lib.disable_manual_compaction(db->db);
    ms_work_thread_fini(&db->compactor);
    db->compactor = (struct ms_work_thread){0};
    db->lib.enable_manual_compaction(db->db);
}
