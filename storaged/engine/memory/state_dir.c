/*
 * Finds, locks, validates and cleans up the memory engine's state directory.
 *
 * The parent directory, usually /dev/shm, may be writable by other users. The state directory is
 * therefore used only if it is a real directory, belongs to the current user and has no permissions
 * for anyone else. After that check, the state directory is accessed only through its descriptor.
 */
#include "storaged/engine/memory/state_dir.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <sys/stat.h>
#include <unistd.h>

#include "common/memdb/layout.h"
#include "common/node/disk_policy.h"
#include "common/os/dir.h"
#include "common/os/file.h"
#include "storaged/disk/dir.h"
#include "storaged/disk/io.h"
#include "storaged/disk/node_dirs.h"
#include "storaged/engine/memory/engine.h"
#include "storaged/engine/memory/shutdown_copy.h"
#include "storaged/engine/memory/space.h"
#include "storaged/engine/memory/state_files.h"
#include "storaged/engine/state_epochs.h"

/*
 * Maximum number of attempts to lock the state directory. An attempt is repeated if another process
 * removes the directory at the same time.
 */
#define LOCK_TRIES 8

struct memory_state_dir {
    struct state_dir base;
    int parent_fd; /* Descriptor of the directory that contains the state directory. */
    /*
     * Descriptor of the owner file, which records which node owns the state directory. This process
     * holds a lock on the file.
     */
    int owner_fd;
    int marker_fd;
    bool marker_is_new;
    char name[NAME_BYTES]; /* Name of the state directory within its parent. */
    uint64_t limit_bytes;
    /* Limit on the total size of the engine's files. quota.max_bytes is 0 if there is no limit. */
    struct memory_quota quota;
    const char *invalid_reason;
    const char *fallback_reason;
    char shutdown_copy_path[STATE_DIR_PATH_BYTES];
    char node_dir[STATE_DIR_PATH_BYTES];
    /*
     * Path of the state directory if it is placed in the node's data directory instead of in shared
     * memory.
     */
    char fallback_path[STATE_DIR_PATH_BYTES];
    /*
     * Path of the owner file in fallback_path. If this file exists, the state has moved from shared
     * memory to the data directory.
     */
    char fallback_owner[STATE_DIR_PATH_BYTES];
    /*
     * True if the previous storaged process crashed. The shutdown copy is then not trusted,
     * because its contents may have caused the crash.
     */
    bool shutdown_copy_is_suspect;
    uint64_t data_id;
};

/* ---- epochs -------------------------------------------------------------------------------- */

/* Returns the number of bytes allocated to the LMDB file that holds the current state. */
static uint64_t occupied_bytes(const struct memory_state_dir *dir)
{
    char path[NAME_BYTES + sizeof("/" MS_MEMDB_DATA_FILE)];
    struct stat st;

    (void)snprintf(path, sizeof(path), STATE_EPOCH_FORMAT "/" MS_MEMDB_DATA_FILE,
                   dir->base.in_use.epoch);
    if (dir->base.in_use.epoch == 0 ||
        fstatat(dir->base.dir_fd, path, &st, AT_SYMLINK_NOFOLLOW) != 0) {
        return 0;
    }
    return (uint64_t)st.st_blocks * 512;
}

/* ---- the directory and its lock ------------------------------------------------------------ */

static void close_all(struct memory_state_dir *dir)
{
    int *const fds[] = {&dir->marker_fd, &dir->owner_fd, &dir->base.dir_fd, &dir->parent_fd};

    for (size_t i = 0; i < sizeof(fds) / sizeof(fds[0]); i++) {
        ms_file_close(*fds[i]);
        *fds[i] = -1;
    }
}

/* Returns MS_EAGAIN if the directory was removed before it could be locked. */
static int try_lock(struct memory_state_dir *dir, struct ms_err *err)
{
    MS_TRY(ms_memdb_dirs_open_private(dir->parent_fd, dir->name, &dir->base.dir_fd, err));
    return state_files_lock_owner(dir->base.dir_fd, O_CREAT, &dir->owner_fd, err);
}

static int open_and_lock(struct memory_state_dir *dir, struct ms_err *err)
{
    int rc = MS_EAGAIN;

    for (int i = 0; i < LOCK_TRIES && rc == MS_EAGAIN; i++) {
        ms_file_close(dir->base.dir_fd);
        dir->base.dir_fd = -1;
        if (mkdirat(dir->parent_fd, dir->name, 0700) != 0 && errno != EEXIST) {
            return DISK_IO_ERROR(err, "cannot create directory %s", dir->base.directory);
        }
        rc = try_lock(dir, err);
    }
    if (rc != MS_OK) {
        return rc == MS_EAGAIN ? MS_EIO : rc;
    }
    dir->marker_fd = openat(dir->base.dir_fd, MARKER_FILE, O_RDWR | O_NOFOLLOW | O_CLOEXEC);
    dir->marker_is_new = dir->marker_fd < 0 && errno == ENOENT;
    if (dir->marker_is_new) {
        dir->marker_fd =
            openat(dir->base.dir_fd, MARKER_FILE, O_RDWR | O_CREAT | O_NOFOLLOW | O_CLOEXEC, 0600);
    }
    return dir->marker_fd >= 0 ? MS_OK
                               : DISK_IO_ERROR(err, "memory directory: cannot open " MARKER_FILE);
}

/* ---- validation ---------------------------------------------------------------------------- */

/*
 * Sets *out to the reason why the state left by the previous storaged cannot be reused. Sets *out
 * to NULL if that state can be reused.
 */
static int find_invalid_reason(const struct memory_state_dir *dir,
                               const struct memory_state_dir_options *options, const char *expected,
                               const char **out, struct ms_err *err)
{
    char text[OWNER_BYTES_MAX];
    struct stat marker;

    if (fstat(dir->marker_fd, &marker) != 0) {
        return ms_err_set(err, MS_EIO, errno, "memory directory: cannot stat " MARKER_FILE);
    }
    *out = NULL;
    if (dir->base.in_use.epoch == 0) {
        *out = "no previous state exists";
    } else if (state_files_read_text(dir->owner_fd, text, sizeof(text), NULL) != MS_OK) {
        *out = "the file " OWNER_FILE " is unreadable";
    } else if (strcmp(text, expected) != 0) {
        *out = "the previous state is from an earlier run of the node";
    } else if (options->previous_end == MS_END_CRASHED) {
        *out = "the previous storaged crashed";
    } else if (dir->marker_is_new) {
        /*
         * The crash marker file is missing, so it is unknown whether the previous storaged crashed.
         * Assume that it did.
         */
        *out = "the crash marker file " MARKER_FILE " was removed";
    } else if (marker.st_size > 0) {
        *out = "the previous storaged left a crash marker";
    }
    return MS_OK;
}

/*
 * Removes the old state, then rewrites the owner file and clears the crash marker. The order
 * matters: if the marker were cleared first, an interruption could leave the old state in place
 * with nothing to mark it as invalid.
 */
static int reset_directory(struct memory_state_dir *dir, const char *expected, struct ms_err *err)
{
    size_t length = strlen(expected);
    uint64_t newest;

    MS_TRY(state_epochs_scan(dir->base.dir_fd, true, 0, &newest, err));
    if (ftruncate(dir->owner_fd, 0) != 0 || !ms_file_write_at(dir->owner_fd, expected, length, 0) ||
        ftruncate(dir->marker_fd, 0) != 0) {
        return DISK_IO_ERROR(err, "memory directory: cannot write " OWNER_FILE);
    }
    return MS_OK;
}

/* ---- opening ------------------------------------------------------------------------------- */

static const char not_enough_space[] = "the memory directory has too little free space";

/*
 * Decides whether an error justifies trying another location for the state directory. If so,
 * returns a message that gives the reason. Otherwise returns NULL.
 */
static const char *fallback_reason_for(int rc, int sys_errno)
{
    if (rc == MS_EPERM) {
        return "the state directory's name is in use by another user";
    }
    if (sys_errno == EROFS || sys_errno == EACCES || sys_errno == EPERM) {
        return "the memory directory is not writable";
    }
    return rc == MS_ENOSPC ? not_enough_space : NULL;
}

/* Locks the directory, and empties it unless it holds a valid state of the `expected` owner. */
static int claim_directory(struct memory_state_dir *dir,
                           const struct memory_state_dir_options *options, const char *expected,
                           struct ms_err *err)
{
    MS_TRY(open_and_lock(dir, err));
    MS_TRY(state_epochs_scan(dir->base.dir_fd, false, 0, &dir->base.in_use.epoch, err));
    MS_TRY(find_invalid_reason(dir, options, expected, &dir->invalid_reason, err));
    if (dir->invalid_reason == NULL) {
        return MS_OK;
    }
    dir->base.in_use.epoch = 0;
    return reset_directory(dir, expected, err);
}

/*
 * Opens, locks and validates the state directory in `parent`. If `parent` is unusable and the
 * caller should try another location, sets *unusable_reason to the reason.
 */
static int open_in(struct memory_state_dir *dir, const struct memory_state_dir_options *options,
                   const char *parent, const char **unusable_reason, struct ms_err *err)
{
    char expected[OWNER_BYTES_MAX];
    struct ms_err local_err = {0};
    uint64_t occupied;
    struct ms_disk disk;
    uint64_t available;
    int rc;

    MS_TRY(state_files_owner_text(options, expected, err));
    *unusable_reason = NULL;
    /*
     * If the caller passed no err, use a local one. err->sys_errno is needed to decide whether to
     * fall back to another directory.
     */
    err = err == NULL ? &local_err : err;
    if (snprintf(dir->base.directory, sizeof(dir->base.directory), "%s/%s", parent, dir->name) >=
        (int)sizeof(dir->base.directory)) {
        return ms_err_set(err, MS_EINVAL, 0, "path of the memory directory is too long");
    }
    dir->parent_fd = open(parent, O_PATH | O_DIRECTORY | O_CLOEXEC);
    if (dir->parent_fd < 0) {
        if (options->dir_is_default) {
            *unusable_reason = "the memory directory does not exist";
        }
        return ms_err_set(err, MS_EIO, errno, "cannot open memory directory %s", parent);
    }
    rc = claim_directory(dir, options, expected, err);
    if (rc != MS_OK) {
        *unusable_reason = fallback_reason_for(rc, err->sys_errno);
        return rc;
    }
    occupied = occupied_bytes(dir);
    disk = ms_disk_measure(dir->parent_fd, NULL);
    /* A directory in memory that reports no size could use up all memory. */
    available =
        occupied + (disk.total_bytes > 0 || dir->fallback_reason != NULL ? disk.free_bytes : 0);
    dir->limit_bytes = options->limit_bytes != 0
                           ? options->limit_bytes
                           : MIN(available, memory_space_map_bytes_max()) / MS_DISK_STATE_SHARE;
    if (dir->base.in_use.epoch != 0) {
        /*
         * Raise the memory limit to at least the size of the existing state, so that the state is
         * kept even if little space is free. The store may then be full, but it still allows reads
         * and deletes.
         */
        dir->limit_bytes = dir->limit_bytes > occupied ? dir->limit_bytes : occupied;
    } else if (available <
               (options->limit_bytes != 0 ? options->limit_bytes : MEMORY_STATE_DIR_BYTES_MIN)) {
        *unusable_reason = not_enough_space;
        (void)state_files_clear(dir->base.dir_fd, NULL);
        return ms_err_set(err, MS_ENOSPC, 0,
                          "not enough space in %s: only %" PRIu64 " bytes are available", parent,
                          available);
    }
    /*
     * Cap the default memory limit at data_bytes_max, so that the state fits within the cgroup's
     * memory limit. A state on disk may exceed that limit, because the kernel can evict its pages.
     * It is therefore not capped if --quota-backend-bytes is set.
     */
    if (options->limit_bytes == 0 && options->data_bytes_max != 0 &&
        (dir->fallback_reason == NULL || options->wanted_bytes == 0) &&
        dir->limit_bytes > options->data_bytes_max) {
        dir->limit_bytes = options->data_bytes_max;
    }
    *unusable_reason = NULL;
    return MS_OK;
}

/*
 * The state is normally kept in shared memory (memory_dir). If it must be kept in the data
 * directory instead, returns the reason. Otherwise returns NULL.
 */
static const char *reason_to_leave_memory(const struct memory_state_dir *dir,
                                          const struct memory_state_dir_options *options)
{
    struct stat copy;

    if (options->limit_bytes == 0 && dir->base.in_use.epoch == 0 &&
        dir->limit_bytes < options->wanted_bytes &&
        ms_disk_fits(MS_DISK_STATE_FALLBACK, dir->limit_bytes,
                     ms_disk_measure(-1, dir->node_dir).free_bytes)) {
        return "the memory directory or the cgroup is too small for --quota-backend-bytes";
    }
    if (options->files_bytes_max != 0 && (options->limit_bytes > options->files_bytes_max ||
                                          (stat(dir->shutdown_copy_path, &copy) == 0 &&
                                           (uint64_t)copy.st_size > options->files_bytes_max))) {
        return "the memory limit of the cgroup is too low";
    }
    if (options->exceeds_memory ||
        (options->previous_end != MS_END_NONE && access(dir->fallback_owner, F_OK) == 0)) {
        return "the state needed more space than the memory directory or the cgroup allows";
    }
    return NULL;
}

/*
 * Keeps the state in shared memory if possible, and limits the size of the engine's files, because
 * they count toward the cgroup's memory limit.
 *
 * If the state cannot stay in shared memory, deletes its files there, sets *unusable_reason and
 * returns MS_ENOSPC.
 */
static int settle_in_memory(struct memory_state_dir *dir,
                            const struct memory_state_dir_options *options,
                            const char **unusable_reason)
{
    int left_fd;

    *unusable_reason = reason_to_leave_memory(dir, options);
    if (*unusable_reason != NULL) {
        (void)state_files_clear(dir->base.dir_fd, NULL);
        return MS_ENOSPC;
    }
    dir->quota.max_bytes = options->files_bytes_max;
    /*
     * This run keeps the state in shared memory. A killed node may have left state files in the
     * fallback directory on disk. They are not needed, so remove them.
     */
    if (ms_memdb_dirs_open_private(AT_FDCWD, dir->fallback_path, &left_fd, NULL) == MS_OK) {
        (void)state_files_clear(left_fd, NULL);
        (void)close(left_fd);
    }
    return MS_OK;
}

static int open_engine(const struct state_dir *base, const char *path, bool create,
                       struct engine **out, struct ms_err *err)
{
    struct memory_state_dir *dir = (struct memory_state_dir *)base;
    struct engine *engine = NULL;
    int rc;

    MS_TRY(
        (create ? memory_engine_create : memory_engine_open)(path, dir->limit_bytes, &engine, err));
    rc = state_files_share_lock(base->dir_fd, strrchr(path, '/') + 1, err);
    if (rc != MS_OK) {
        engine_close(engine);
        return rc;
    }
    if (dir->quota.max_bytes != 0) {
        memory_engine_set_quota(engine, &dir->quota);
    }
    *out = engine;
    return MS_OK;
}

static void close_state_dir(struct memory_state_dir *dir)
{
    close_all(dir);
    free(dir);
}

static void memory_state_dir_close(struct state_dir *base, bool stopped)
{
    struct memory_state_dir *dir = (struct memory_state_dir *)base;

    if (stopped) {
        /*
         * Ignore a failure to remove the state files. The next startup checks whether any remaining
         * files can be reused.
         */
        (void)state_files_clear(base->dir_fd, NULL);
    }
    close_state_dir(dir);
}

static int memory_state_dir_create(const struct state_dir *base, const char *path,
                                   struct engine **out, struct ms_err *err)
{
    return open_engine(base, path, true, out, err);
}

static int memory_state_dir_write_shutdown_copy(const struct state_dir *base, struct engine *engine,
                                                uint64_t budget_ms, struct ms_err *err)
{
    const struct memory_state_dir *dir = (const struct memory_state_dir *)base;
    struct shutdown_copy_source source = {.data_id = dir->data_id, .budget_ms = budget_ms};
    struct engine_stats stats;

    memory_engine_file(engine, &source.fd, &source.len_bytes);
    engine_stats(engine, &stats);
    /*
     * Skip the shutdown copy if the engine's file has moved to disk and is now mostly unused.
     * The next start then rebuilds the state in a smaller file, which might fit in shared memory
     * again. Restoring a copy would keep the file at its current size.
     */
    if (dir->fallback_reason != NULL && stats.used_bytes < source.len_bytes / 2) {
        return ms_err_set(err, MS_EAGAIN, 0, "most of the memory engine's file is unused");
    }
    return shutdown_copy_write(dir->shutdown_copy_path, &source, err);
}

/*
 * Loads the shutdown copy and makes it the current state. Sets *out to NULL if there is no
 * usable copy. If a copy exists but cannot be loaded, also stores the reason in
 * *invalid_reason.
 */
static int open_shutdown_copy(struct memory_state_dir *dir, struct engine **out,
                              const char **invalid_reason, struct ms_err *err)
{
    struct state_location location;

    if (dir->shutdown_copy_is_suspect || access(dir->shutdown_copy_path, F_OK) != 0) {
        return MS_OK;
    }
    /* Discard the existing state, which is unusable, to free its space. */
    dir->base.in_use.epoch = 0;
    MS_TRY(state_dir_remove_unused(&dir->base, err));
    MS_TRY(state_dir_new_epoch(&dir->base, &location, err));
    if (shutdown_copy_read(dir->shutdown_copy_path, dir->data_id, location.path, err) != MS_OK ||
        open_engine(&dir->base, location.path, false, out, err) != MS_OK) {
        *out = NULL;
        *invalid_reason = "the shutdown checkpoint could not be loaded";
        return state_dir_remove(&dir->base, location.epoch, err);
    }
    dir->base.from_shutdown_copy = true;
    (void)state_dir_switch(&dir->base, &location);
    return MS_OK;
}

static int memory_state_dir_open_existing(struct state_dir *base, struct engine **out,
                                          const char **invalid_reason, struct ms_err *err)
{
    struct ms_err cause = {0};

    *out = NULL;
    *invalid_reason = memory_state_dir_invalid_reason(base);
    if (*invalid_reason == NULL) {
        int rc = open_engine(base, base->in_use.path, false, out, &cause);

        if (rc != MS_ENOENT && rc != MS_ECORRUPT) {
            return rc == MS_OK ? MS_OK : ms_err_set(err, rc, cause.sys_errno, "%s", cause.text);
        }
        *out = NULL;
        *invalid_reason = rc == MS_ENOENT ? "the previous state is incomplete"
                                          : "the previous state has an invalid layout";
    }
    return open_shutdown_copy((struct memory_state_dir *)base, out, invalid_reason, err);
}

static const struct state_dir_ops memory_state_dir_ops = {
    .close = memory_state_dir_close,
    .open_existing = memory_state_dir_open_existing,
    .create = memory_state_dir_create,
    .write_shutdown_copy = memory_state_dir_write_shutdown_copy,
    .shared = true,
};

static int open_in_memory(struct memory_state_dir *dir,
                          const struct memory_state_dir_options *options,
                          const char **unusable_reason, struct ms_err *err)
{
    MS_TRY(open_in(dir, options, options->memory_dir, unusable_reason, err));
    return settle_in_memory(dir, options, unusable_reason);
}

int memory_state_dir_open(const struct memory_state_dir_options *options, struct state_dir **out,
                          struct ms_err *err)
{
    struct memory_state_dir *dir = calloc(1, sizeof(*dir));
    const char *unusable_reason = NULL;
    int rc;

    if (dir == NULL) {
        return ms_err_set(err, MS_ENOMEM, 0, "memory directory: out of memory");
    }
    dir->base.ops = &memory_state_dir_ops;
    dir->data_id = options->data_id;
    dir->shutdown_copy_is_suspect = options->previous_end == MS_END_CRASHED;
    (void)snprintf(dir->shutdown_copy_path, sizeof(dir->shutdown_copy_path),
                   "%s/" NODE_FILE_SHUTDOWN_COPY, options->node_dir);
    (void)snprintf(dir->node_dir, sizeof(dir->node_dir), "%s", options->node_dir);
    (void)snprintf(dir->fallback_path, sizeof(dir->fallback_path), "%s/" NODE_DIR_MEMORY,
                   options->node_dir);
    (void)snprintf(dir->fallback_owner, sizeof(dir->fallback_owner),
                   "%s/" NODE_DIR_MEMORY "/" OWNER_FILE, options->node_dir);
    dir->base.dir_fd = dir->parent_fd = dir->owner_fd = dir->marker_fd = -1;
    ms_memdb_dirs_name(options->node_dir, dir->name);
    rc = open_in_memory(dir, options, &unusable_reason, err);
    if (rc != MS_OK && unusable_reason != NULL) {
        close_all(dir);
        dir->fallback_reason = unusable_reason;
        dir->base.in_use.epoch = 0;
        (void)snprintf(dir->name, sizeof(dir->name), NODE_DIR_MEMORY);
        rc = open_in(dir, options, options->node_dir, &unusable_reason, err);
    }
    if (rc != MS_OK) {
        goto fail;
    }
    if (dir->base.in_use.epoch != 0) {
        state_dir_use(&dir->base, dir->base.in_use.epoch);
        MS_TRY_GOTO(fail, state_dir_remove_unused(&dir->base, err));
    }
    *out = &dir->base;
    return MS_OK;

fail:
    close_state_dir(dir);
    return rc;
}

void memory_state_dir_remove_leftovers(const char *memory_dir, const char *node_dir)
{
    char name[NAME_BYTES];

    ms_memdb_dirs_name(node_dir, name);
    state_files_remove_leftovers(memory_dir, name);
}

const char *memory_state_dir_invalid_reason(const struct state_dir *dir)
{
    return ((const struct memory_state_dir *)dir)->invalid_reason;
}

uint64_t memory_state_dir_limit_bytes(const struct state_dir *dir)
{
    return ((const struct memory_state_dir *)dir)->limit_bytes;
}

const char *memory_state_dir_fallback_reason(const struct state_dir *dir)
{
    return ((const struct memory_state_dir *)dir)->fallback_reason;
}

int memory_state_dir_prepare_move(const struct state_dir *base, struct engine *engine,
                                  struct ms_err *err)
{
    const struct memory_state_dir *dir = (const struct memory_state_dir *)base;
    const uint64_t wanted = memory_engine_wanted_bytes(engine);
    struct ms_disk_facts facts = {0};
    uint64_t bytes;
    struct engine_stats stats;
    int owner_fd;

    if (dir->fallback_reason != NULL || wanted > memory_space_map_bytes(dir->limit_bytes)) {
        return ms_err_set(err, MS_ENOSPC, 0, "the file in %s cannot grow to %" PRIu64 " bytes",
                          base->directory, wanted);
    }
    /* To move the state, storaged writes a shutdown copy, restarts, and loads the copy. */
    engine_stats(engine, &stats);
    bytes = MAX(wanted, dir->limit_bytes) + stats.file_bytes;
    facts.free_bytes = ms_disk_measure(-1, dir->node_dir).free_bytes;
    if (!ms_disk_allows(MS_DISK_STATE_MOVE, bytes, facts)) {
        return ms_err_set(err, MS_ENOSPC, 0,
                          "the memory engine's file needs %" PRIu64 " free bytes to move to %s",
                          ms_disk_needed_bytes(MS_DISK_STATE_MOVE, bytes, facts),
                          dir->fallback_path);
    }
    if (mkdir(dir->fallback_path, 0700) != 0 && errno != EEXIST) {
        return DISK_IO_ERROR(err, "cannot create directory %s", dir->fallback_path);
    }
    owner_fd = open(dir->fallback_owner, O_WRONLY | O_CREAT | O_NOFOLLOW | O_CLOEXEC, 0600);
    if (owner_fd < 0) {
        return DISK_IO_ERROR(err, "cannot create %s", dir->fallback_owner);
    }
    (void)close(owner_fd);
    return MS_OK;
}

int memory_state_dir_marker_fd(const struct state_dir *dir)
{
    return ((const struct memory_state_dir *)dir)->marker_fd;
}
