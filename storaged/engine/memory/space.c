/*
 * Allocates pages for the memory engine's file and counts its free pages.
 */
#include "storaged/engine/memory/space.h"

#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <sys/resource.h>
#include <sys/stat.h>

#include "common/memdb/layout.h"
#include "common/os/disk.h"
#include "storaged/engine/engine.h"

#define STEP_BYTES        (UINT64_C(4) << 20)
#define RESERVE_BYTES_MAX (UINT64_C(16) << 20)
#define RESERVE_BYTES_MIN (UINT64_C(2) << 20)
#define MAP_SLACK_BYTES   (UINT64_C(1) << 30)

/*
 * The size of the LMDB memory map is MAP_FACTOR times the memory limit. The extra space is for a
 * batch that deletes every key of a full store. If keys and values are small, such a batch can
 * request several times the store's size.
 *
 * The multiplication is capped at MAP_FACTOR_BYTES_MAX, because both the address space and the size
 * of a sparse file are limited.
 */
#define MAP_FACTOR           8
#define MAP_FACTOR_BYTES_MAX (UINT64_C(128) << 30)

/* A map gets a quarter of a limited address space, because a process can have two at once. */
#define ADDRESS_SHARE 4

/*
 * While the file takes more than half of the memory limit, its free pages are recounted after this
 * many LMDB commits. They are also recounted when the commits may have used STEP_BYTES.
 */
#define MEASURE_COMMITS 64

/*
 * Once the store is full, its usage must fall slightly below the memory limit before it accepts
 * writes again. The threshold is limit - (limit >> REOPEN_SHIFT).
 */
#define REOPEN_SHIFT 6

static uint64_t round_up(uint64_t value, uint64_t unit)
{
    return (value + unit - 1) / unit * unit;
}

static uint64_t reserve_bytes(const struct memory_space *space)
{
    uint64_t quarter = space->limit_bytes / 4;

    if (quarter > RESERVE_BYTES_MAX) {
        return RESERVE_BYTES_MAX;
    }
    return quarter < RESERVE_BYTES_MIN ? RESERVE_BYTES_MIN : quarter;
}

uint64_t memory_space_map_bytes_max(void)
{
    struct rlimit file = {.rlim_cur = RLIM_INFINITY};
    struct rlimit addresses = {.rlim_cur = RLIM_INFINITY};

    /* LMDB extends its sparse file to the size of the map. */
    (void)getrlimit(RLIMIT_FSIZE, &file);
    (void)getrlimit(RLIMIT_AS, &addresses);
    return MIN(file.rlim_cur, addresses.rlim_cur / ADDRESS_SHARE) / STEP_BYTES * STEP_BYTES;
}

uint64_t memory_space_map_bytes(uint64_t limit_bytes)
{
    uint64_t bytes = limit_bytes > (UINT64_MAX >> 2) ? UINT64_MAX >> 2 : limit_bytes;
    uint64_t for_deletes =
        bytes < MAP_FACTOR_BYTES_MAX / MAP_FACTOR ? bytes * MAP_FACTOR : MAP_FACTOR_BYTES_MAX;

    bytes = 2 * bytes > for_deletes ? 2 * bytes : for_deletes;
    return MIN(round_up(bytes + MAP_SLACK_BYTES, STEP_BYTES), memory_space_map_bytes_max());
}

/* Returns the file size up to the last page that LMDB has used, including free pages. */
static uint64_t file_bytes_of(const struct memory_space *space)
{
    MDB_envinfo info;
    MDB_stat stat;

    (void)mdb_env_info(space->env, &info); /* These calls fail only on NULL arguments. */
    (void)mdb_env_stat(space->env, &stat);
    return ((uint64_t)info.me_last_pgno + 1) * stat.ms_psize;
}

static bool is_out_of_space(int sys_errno)
{
    return ms_disk_is_shortage(sys_errno) || sys_errno == ENOMEM;
}

/* Grows the file's preallocated space to at least target_bytes. */
static int grow(struct memory_space *space, uint64_t target_bytes, struct ms_err *err)
{
    uint64_t target = round_up(target_bytes, STEP_BYTES);
    mdb_filehandle_t fd;
    int failed = ENOSPC;

    if (target > space->map_bytes) {
        target = space->map_bytes;
    }
    if (target_bytes <= target && mdb_env_get_fd(space->env, &fd) == MDB_SUCCESS) {
        if (target <= space->reserved_bytes) {
            return MS_OK;
        }
        if (space->quota != NULL &&
            space->quota->used_bytes + (target - space->reserved_bytes) > space->quota->max_bytes) {
            return ms_err_set(
                err, MS_ENOSPC, 0,
                "memory engine: cannot reserve %llu bytes within the memory limit of the cgroup",
                (unsigned long long)target_bytes);
        }
        do {
            failed = fallocate(fd, 0, (off_t)space->reserved_bytes,
                               (off_t)(target - space->reserved_bytes)) == 0
                         ? 0
                         : errno;
        } while (failed == EINTR);
        /*
         * If the file system does not support fallocate(), continue without preallocation. A write
         * then raises SIGBUS if the file system is full. This case is rare, because tmpfs and the
         * common disk file systems support fallocate().
         */
        if (failed == 0 || failed == EOPNOTSUPP) {
            if (space->quota != NULL) {
                space->quota->used_bytes += target - space->reserved_bytes;
            }
            space->reserved_bytes = target;
            return MS_OK;
        }
    }
    return ms_err_set(err, is_out_of_space(failed) ? MS_ENOSPC : MS_EIO, failed,
                      "memory engine: cannot reserve %llu bytes", (unsigned long long)target_bytes);
}

int memory_space_init(struct memory_space *space, MDB_env *env, uint64_t limit_bytes,
                      uint64_t map_bytes, struct ms_err *err)
{
    uint64_t file_bytes;
    mdb_filehandle_t fd;
    struct stat st;
    int rc;

    *space = (struct memory_space){.env = env, .limit_bytes = limit_bytes, .map_bytes = map_bytes};
    file_bytes = file_bytes_of(space);
    if (space->limit_bytes > map_bytes - map_bytes / 4) {
        space->limit_bytes = map_bytes - map_bytes / 4;
    }
    /*
     * The file is allocated without gaps from offset 0. The number of allocated bytes is therefore
     * also the offset at which the allocated part ends.
     */
    if (mdb_env_get_fd(env, &fd) == MDB_SUCCESS && fstat(fd, &st) == 0) {
        space->reserved_bytes = (uint64_t)st.st_blocks * 512 / STEP_BYTES * STEP_BYTES;
    }
    space->used_bytes = file_bytes;
    rc = grow(space, file_bytes + reserve_bytes(space), err);
    if (rc != MS_OK) {
        if (space->reserved_bytes <= file_bytes) {
            return rc;
        }
        space->cannot_grow = true;
        /*
         * The file cannot grow, so the engine starts in the out-of-space state. It can still reuse
         * the free pages inside the file.
         */
        space->exhausted = true;
        space->full = true;
    }
    return MS_OK;
}

/* Free pages inside the file. */
struct free_pages {
    uint64_t bytes;
    /* Size of the free pages that LMDB can reuse, because no reader can still access them. */
    uint64_t usable_bytes;
};

/*
 * Callback for mdb_reader_list() that finds the oldest transaction id among the LMDB readers. Each
 * line describes one reader and ends in that reader's transaction id. The lowest id seen so far is
 * kept in *ctx.
 */
static int on_reader(const char *line, void *ctx)
{
    const char *last = strrchr(line, ' ');
    size_t *oldest = ctx;
    char *end = NULL;
    unsigned long long commit = last != NULL ? strtoull(last, &end, 10) : 0;

    if (end != NULL && *end == '\n' && end > last + 1 && commit < *oldest) {
        *oldest = commit;
    }
    return 0;
}

static int count_free(struct memory_space *space, struct free_pages *out, struct ms_err *err)
{
    size_t oldest = SIZE_MAX;
    MDB_cursor *cursor = NULL;
    uint64_t usable = 0;
    uint64_t pages = 0;
    MDB_val key;
    MDB_val value;
    MDB_stat stat;
    int code;

    code = space->txn != NULL ? mdb_txn_renew(space->txn)
                              : mdb_txn_begin(space->env, NULL, MDB_RDONLY, &space->txn);
    if (code != MDB_SUCCESS) {
        goto out;
    }
    /* The list of LMDB readers includes this function's own read transaction. */
    (void)mdb_reader_list(space->env, on_reader, &oldest);
    /*
     * Database 0 is LMDB's free list. The key is the id of the transaction that freed the pages,
     * and the value is a count followed by the page numbers.
     */
    code = mdb_cursor_open(space->txn, 0, &cursor);
    if (code != MDB_SUCCESS) {
        goto out;
    }
    while ((code = mdb_cursor_get(cursor, &key, &value, MDB_NEXT)) == MDB_SUCCESS) {
        size_t freed_by;
        size_t count;

        if (value.mv_size < sizeof(count) || key.mv_size != sizeof(freed_by)) {
            code = MDB_CORRUPTED;
            goto out;
        }
        memcpy(&count, value.mv_data, sizeof(count));
        memcpy(&freed_by, key.mv_data, sizeof(freed_by));
        pages += count;
        usable += freed_by < oldest ? count : 0;
    }
    if (code == MDB_NOTFOUND) {
        code = mdb_env_stat(space->env, &stat);
        *out = (struct free_pages){pages * stat.ms_psize, usable * stat.ms_psize};
    }

out:
    if (cursor != NULL) {
        mdb_cursor_close(cursor);
    }
    if (space->txn != NULL) {
        mdb_txn_reset(space->txn);
    }
    return code == MDB_SUCCESS
               ? MS_OK
               : ms_err_set(err, ms_memdb_status(code), 0,
                            "memory engine: cannot count free pages: %s", mdb_strerror(code));
}

/*
 * Returns the effective capacity of the file: the allocated size plus half the size of the reusable
 * free pages. Only half is counted because the free pages may be scattered, whereas a large value
 * needs contiguous pages.
 */
static uint64_t usable_limit(const struct memory_space *space, const struct free_pages *free_space)
{
    return space->reserved_bytes + free_space->usable_bytes / 2;
}

/*
 * Returns true if a file that cannot grow still has space for puts. The total free space must be
 * sufficient, and there must be contiguous free pages for large values. The function assumes that
 * there are such pages if the space preallocated at the end of the file is mostly unused, or if
 * half of the file is free.
 */
static bool has_space_for_puts(const struct memory_space *space, uint64_t file_bytes,
                               uint64_t wanted, const struct free_pages *free_space)
{
    return usable_limit(space, free_space) >= wanted &&
           (space->reserved_bytes >= file_bytes + reserve_bytes(space) / 4 * 3 ||
            free_space->usable_bytes >= file_bytes / 2);
}

int memory_space_ensure(struct memory_space *space, uint64_t need_bytes, struct ms_err *err)
{
    uint64_t file_bytes = file_bytes_of(space);
    uint64_t reserve = reserve_bytes(space);
    uint64_t ahead = need_bytes > reserve ? need_bytes : reserve;
    struct free_pages free_space;

    space->wanted_bytes = file_bytes + need_bytes;
    space->unmeasured_bytes += need_bytes;
    if (space->reserved_bytes >= file_bytes + ahead) {
        return MS_OK;
    }
    if (!space->cannot_grow && grow(space, file_bytes + ahead, err) == MS_OK) {
        return MS_OK;
    }
    space->cannot_grow = true;
    /*
     * The file cannot grow. Rely on the remaining preallocated space and on free pages inside the
     * file.
     */
    MS_TRY(count_free(space, &free_space, err));
    space->exhausted = !has_space_for_puts(space, file_bytes, file_bytes + ahead, &free_space);
    space->full = space->full || space->exhausted;
    if (usable_limit(space, &free_space) >= file_bytes + need_bytes) {
        return MS_OK;
    }
    return grow(space, file_bytes + need_bytes, err);
}

static void update_full(struct memory_space *space)
{
    uint64_t threshold = space->limit_bytes;

    if (space->full) {
        threshold -= threshold >> REOPEN_SHIFT;
    }
    space->full = space->exhausted || space->used_bytes > threshold;
}

void memory_space_committed(struct memory_space *space)
{
    uint64_t file_bytes = file_bytes_of(space);

    space->unmeasured_commits++;
    if (!memory_space_is_tight(space, file_bytes) && !space->exhausted) {
        space->used_bytes = file_bytes;
        space->full = false;
        return;
    }
    if (space->unmeasured_commits >= MEASURE_COMMITS || space->unmeasured_bytes >= STEP_BYTES) {
        /*
         * Ignore a failure to count the free pages. The next read would fail in the same way and
         * report the error.
         */
        (void)memory_space_measure(space, NULL);
    }
}

int memory_space_measure(struct memory_space *space, struct ms_err *err)
{
    uint64_t file_bytes = file_bytes_of(space);
    uint64_t wanted = file_bytes + reserve_bytes(space);
    struct free_pages free_space;

    MS_TRY(count_free(space, &free_space, err));
    space->unmeasured_commits = 0;
    space->unmeasured_bytes = 0;
    space->used_bytes = free_space.bytes < file_bytes ? file_bytes - free_space.bytes : 0;
    if (space->cannot_grow) {
        space->cannot_grow = grow(space, wanted, NULL) != MS_OK;
        space->exhausted =
            space->cannot_grow && !has_space_for_puts(space, file_bytes, wanted, &free_space);
    }
    update_full(space);
    return MS_OK;
}

void memory_space_set_quota(struct memory_space *space, struct memory_quota *quota)
{
    if (space->quota != NULL) {
        space->quota->used_bytes -= space->reserved_bytes;
    }
    space->quota = quota;
    if (quota != NULL) {
        quota->used_bytes += space->reserved_bytes;
    }
}

void memory_space_fini(struct memory_space *space)
{
    memory_space_set_quota(space, NULL);
    if (space->txn != NULL) {
        mdb_txn_abort(space->txn);
    }
}
