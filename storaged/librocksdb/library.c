/*
 * Loads RocksDB when the first database is opened, and converts its errors to status codes.
 */
#include "storaged/librocksdb/library.h"

#include <assert.h>
#include <errno.h>
#include <string.h>

#include "common/os/dynlib.h"

int rocks_library_load(struct rocks_library *out, struct ms_err *err)
{
    static const char *const names[] = {
#define LIBRARY_NAME(name) "rocksdb_" #name,
        ROCKS_LIBRARY_CALLS(LIBRARY_NAME)
#undef LIBRARY_NAME
    };
    struct ms_err reason;

    _Static_assert(sizeof(names) == sizeof(*out),
                   "struct rocks_library must have one pointer per function");
    if (ms_dynlib_load(MS_ROCKSDB_LIBRARY, names, sizeof(names) / sizeof(names[0]), out, &reason) !=
        MS_OK) {
        return ms_err_set(err, MS_EUNAVAILABLE, 0, "RocksDB: %s", reason.text);
    }
    return MS_OK;
}

/* Returns true if a RocksDB error message says that reading a file failed with this cause. */
static bool is_read_error(const char *text, const char *cause)
{
    static const char *const reads[] = {"While pread", "While reading", "for random read",
                                        "for sequentially reading"};

    for (size_t i = 0; i < sizeof(reads) / sizeof(reads[0]); i++) {
        if (strstr(text, reads[i]) != NULL) {
            return strstr(text, cause) != NULL;
        }
    }
    return false;
}

/* Maps a RocksDB error message to a status. The C API provides no error codes. */
static int status_of(const char *text)
{
    if (strstr(text, "No space left") != NULL) {
        return MS_ENOSPC;
    }
    if (strstr(text, "does not exist (create_if_missing is false)") != NULL) {
        return MS_ENOENT;
    }
    if (strncmp(text, "IO error: While lock file", strlen("IO error: While lock file")) == 0 ||
        strncmp(text, "IO error: lock ", strlen("IO error: lock ")) == 0) {
        return MS_EBUSY;
    }
    if (strncmp(text, "Corruption", strlen("Corruption")) == 0 ||
        is_read_error(text, "No such file or directory")) {
        return MS_ECORRUPT;
    }
    /*
     * Despite their wording, these RocksDB messages mean that a disk error prevented a file from
     * being opened.
     */
    if (strstr(text, "Direct I/O is not supported") != NULL ||
        strstr(text, "options incompatible with filesystem") != NULL) {
        return MS_EIO;
    }
    return strncmp(text, "Invalid argument", strlen("Invalid argument")) == 0 ? MS_EINVAL : MS_EIO;
}

int rocks_library_result(const struct rocks *db, const char *what, char *text, struct ms_err *err)
{
    int rc;

    if (text == NULL) {
        return MS_OK;
    }
    rc = ms_err_set(err, status_of(text), 0, "%s: %s: %s", db->directory, what, text);
    if (err != NULL && is_read_error(text, "Input/output error")) {
        err->sys_errno = EIO;
    }
    db->lib.free(text);
    return rc;
}

void rocks_library_compact(struct rocks *db, const struct rocks_key *last)
{
    rocksdb_compactoptions_t *options = db->lib.compactoptions_create();

    assert(last->cf < db->cf_count);
    /* Allow automatic compactions to run concurrently with this manual compaction. */
    db->lib.compactoptions_set_exclusive_manual_compaction(options, 0);
    db->lib.compact_range_cf_opt(db->db, db->cfs[last->cf], options, NULL, 0,
                                 last->bytes > 0 ? (const char *)last->data : NULL, last->bytes);
    db->lib.compactoptions_destroy(options);
}
