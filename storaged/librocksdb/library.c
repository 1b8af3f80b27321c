/*
 * Loads RocksDB when the first database is opened, starts its threads, and converts its errors to
 * status codes.
 */
#include "storaged/librocksdb/library.h"

#include <assert.h>
#include <errno.h>
#include <string.h>
#include <sys/param.h>
#include <sys/prctl.h>

#include "common/os/disk.h"
#include "common/os/dynlib.h"

int rocks_library_load(struct rocks_library *out, struct ms_err *err)
{
    static const char *const names[] = {
#define LIBRARY_NAME(name) "rocksdb_" #name,
        ROCKS_LIBRARY_CALLS(LIBRARY_NAME)
#undef LIBRARY_NAME
    };
    struct ms_err reason;

    static_assert(sizeof(names) == sizeof(*out),
                  "struct rocks_library must have one pointer per function");
    if (ms_dynlib_load(MS_ROCKSDB_LIBRARY, names, sizeof(names) / sizeof(names[0]), out, &reason) !=
        MS_OK) {
        return ms_err_set(err, MS_EUNAVAILABLE, 0, "RocksDB: %s", reason.text);
    }
    return MS_OK;
}

struct pools {
    const struct rocks_library *lib;
    rocksdb_env_t *env;
    int flushes;
    int compactions;
};

/* The threads that this starts inherit the priority and the name of the calling thread. */
static void grow_pools(void *ctx)
{
    const struct pools *pools = ctx;

    /* Without MS_THREAD_NAME_PREFIX, the supervisor counts storaged as busy while they run. */
    (void)prctl(PR_SET_NAME, "rocksdb");
    pools->lib->env_set_high_priority_background_threads(pools->env, pools->flushes);
    pools->lib->env_set_background_threads(pools->env, pools->compactions);
}

/* RocksDB itself can lower their priority only to nice 19, which could starve a flush. */
void rocks_library_start_threads(const struct rocks_library *lib, unsigned jobs)
{
    rocksdb_env_t *env = lib->create_default_env();
    /* This is how DBImpl::GetBGJobLimits() divides the jobs. */
    const int flushes = MAX((int)jobs / 4, 1);
    struct pools pools = {lib, env, flushes, MAX((int)jobs - flushes, 1)};
    const int existing =
        lib->env_get_high_priority_background_threads(env) + lib->env_get_background_threads(env);
    struct ms_work_thread starter;

    /* All databases share the pools, so they must never shrink. */
    if (pools.flushes + pools.compactions > existing &&
        ms_work_thread_init(&starter, grow_pools, &pools, NULL) == MS_OK) {
        ms_work_thread_start(&starter);
        ms_work_thread_fini(&starter); /* Waits for the job, which cannot be canceled. */
    }
    lib->env_destroy(env);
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
    if (ms_disk_find_shortage(text) != 0) {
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
    if (err != NULL) {
        err->sys_errno =
            is_read_error(text, "Input/output error") ? EIO : ms_disk_find_shortage(text);
    }
    db->lib.free(text);
    return rc;
}

/* BottommostLevelCompaction::kForceOptimized, which the C API has no name for. */
#define BOTTOMMOST_FORCE_OPTIMIZED 3

static const char *bound_of(struct ms_bytes key)
{
    return key.len_bytes > 0 ? (const char *)key.data : NULL;
}

void rocks_library_compact(struct rocks *db, const struct rocks_range *range)
{
    rocksdb_compactoptions_t *options = db->lib.compactoptions_create();

    assert(range->cf < db->cf_count);
    /* Allow automatic compactions to run concurrently with this manual compaction. */
    db->lib.compactoptions_set_exclusive_manual_compaction(options, 0);
    if (range->purges) {
        db->lib.compactoptions_set_bottommost_level_compaction(options, BOTTOMMOST_FORCE_OPTIMIZED);
    }
    db->lib.compact_range_cf_opt(db->db, db->cfs[range->cf], options, bound_of(range->first),
                                 range->first.len_bytes, bound_of(range->last),
                                 range->last.len_bytes);
    db->lib.compactoptions_destroy(options);
}
