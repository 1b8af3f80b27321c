/*
 * Moves the Raft log to --wal-dir and leaves a symbolic link in the data directory. Each step is
 * durable before the next begins:
 *
 *   1. The log is copied to a temporary directory in --wal-dir, which is then renamed.
 *   2. The log's entry in the data directory, a directory or a link, is renamed to OLD_NAME.
 *   3. The new link is created.
 *   4. The old log is deleted.
 *
 * If the move is interrupted before step 2, the old log stays valid and is copied again.
 */
#include "supervisor/datadir/wal_dir.h"

#include <errno.h>
#include <fcntl.h>
#include <fnmatch.h>
#include <inttypes.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/sendfile.h>
#include <sys/stat.h>
#include <unistd.h>

#include "common/base/log.h"
#include "common/node/files.h"
#include "common/node/identity_file.h"
#include "common/os/dir.h"
#include "common/os/file.h"
#include "supervisor/datadir/directories.h"
#include "supervisor/datadir/log_owner.h"

#define OLD_NAME        "log.old"
#define PATH_BYTES      WAL_DIR_PATH_BYTES
#define COPY_STEP_BYTES (1 << 30)

struct paths {
    const char *node_dir;
    const char *base;           /* --wal-dir */
    char target[PATH_BYTES];    /* the log's directory in `base` */
    char temporary[PATH_BYTES]; /* the path at which `target` is built before being renamed */
    char link[PATH_BYTES];      /* the log's usual path in the data directory */
    /* the name to which the old `link` is renamed before it is deleted */
    char old[PATH_BYTES];
};

static bool is_same_file(const char *first, const char *second)
{
    struct stat a;
    struct stat b;

    return stat(first, &a) == 0 && stat(second, &b) == 0 && a.st_dev == b.st_dev &&
           a.st_ino == b.st_ino;
}

static int set_exists(const char *path, bool *out, struct ms_err *err)
{
    struct stat st;

    *out = stat(path, &st) == 0;
    return *out || errno == ENOENT ? MS_OK
                                   : ms_err_set(err, MS_EIO, errno, "cannot access %s", path);
}

/*
 * Makes this data directory the owner of log_dir. Releases the lock on the previous log directory,
 * and locks log_dir.
 */
static int claim(struct datadir *datadir, const struct paths *paths, const char *log_dir,
                 struct ms_err *err)
{
    ms_file_close(datadir->log_lock_fd);
    return log_owner_claim(log_dir, paths->node_dir, &datadir->log_lock_fd, err);
}

/* Claims the log that the data directory links to, if --wal-dir created that log. */
static int claim_linked_log(struct datadir *datadir, const struct paths *paths, struct ms_err *err)
{
    char log_dir[PATH_MAX];

    return log_owner_resolve(paths->link, log_dir) ? claim(datadir, paths, log_dir, err) : MS_OK;
}

/*
 * Deletes the previous log (paths->old), if there is one. If that path is a symbolic link that the
 * operator created by hand, deletes only the link, because another data directory may use the
 * link's target.
 */
static int remove_old_log(struct datadir *datadir, const struct paths *paths, struct ms_err *err)
{
    char log_dir[PATH_MAX];

    /*
     * Do not delete the log if paths->old and paths->link lead to the same directory. That happens
     * if the log was moved back to its previous location.
     */
    if (!is_same_file(paths->old, paths->link) && log_owner_resolve(paths->old, log_dir)) {
        MS_TRY(claim(datadir, paths, log_dir, err));
        MS_TRY(log_owner_remove_log(log_dir, err));
    }
    return directories_remove(paths->old, err);
}

static int copy_file(const struct ms_dir *from, const char *to_dir, struct ms_err *err)
{
    char to[PATH_BYTES + 2 * (NAME_MAX + 1)];
    /*
     * Do not follow symbolic links. storaged could have created a link to a file that its sandbox
     * does not allow it to read.
     */
    const int from_fd = ms_file_open(from->fd, from->name, O_RDONLY | O_NOFOLLOW);
    ssize_t sent = -1;
    int to_fd = -1;
    int rc = MS_OK;

    (void)snprintf(to, sizeof(to), "%s/%s", to_dir, from->name);
    if (from_fd >= 0) {
        to_fd = open(to, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
    }
    while (to_fd >= 0 && (sent = sendfile(to_fd, from_fd, NULL, COPY_STEP_BYTES)) > 0) {
    }
    if (sent != 0 || fsync(to_fd) != 0) {
        rc = ms_err_set(err, MS_EIO, errno, "cannot copy the Raft log to %s", to);
    }
    ms_file_close(to_fd);
    ms_file_close(from_fd);
    return rc;
}

/* Copies a subdirectory of corrupt files, which may hold the last copy of an entry. */
static int copy_kept_files(const struct ms_dir *log, const char *to_dir, struct ms_err *err)
{
    char to[PATH_BYTES + NAME_MAX + 1];
    const int fd = openat(log->fd, log->name, O_PATH | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC);
    struct ms_dir from = ms_dir_open(fd, ".");
    int rc;

    ms_file_close(fd);
    (void)snprintf(to, sizeof(to), "%s/%s", to_dir, log->name);
    MS_TRY_GOTO(out, directories_create(to, err));
    while (ms_dir_next(&from)) {
        MS_TRY_GOTO(out, copy_file(&from, to, err));
    }
out:
    MS_TRY(ms_dir_close(&from, rc, log->name, err));
    return datadir_sync(to, err);
}

/* Copies the current log to the temporary directory. */
static int copy_log(const struct paths *paths, struct ms_err *err)
{
    struct ms_dir from = ms_dir_open(AT_FDCWD, paths->link);
    int rc = MS_OK;

    ms_log(MS_LOG_INFO, "moving the Raft log", MS_F_STR("to", paths->target));
    while (ms_dir_next(&from)) {
        MS_TRY_GOTO(out, fnmatch(MS_NODE_KEPT_IN_LOG_PATTERN, from.name, 0) == 0
                             ? copy_kept_files(&from, paths->temporary, err)
                             : copy_file(&from, paths->temporary, err));
    }
out:
    return ms_dir_close(&from, rc, paths->link, err);
}

/* Creates the target directory, with a copy of the current log if there is one. */
static int create_target(const struct paths *paths, bool has_log, struct ms_err *err)
{
    MS_TRY(directories_sync_parents(paths->base, err));
    MS_TRY(directories_remove(paths->temporary, err));
    if (mkdir(paths->temporary, 0700) != 0) {
        return ms_err_set(err, MS_EIO, errno, "--wal-dir: cannot create %s", paths->temporary);
    }
    if (has_log) {
        MS_TRY(copy_log(paths, err));
    }
    MS_TRY(datadir_sync(paths->temporary, err));
    MS_TRY(directories_remove(paths->target, err));
    if (rename(paths->temporary, paths->target) != 0) {
        return ms_err_set(err, MS_EIO, errno, "cannot rename %s", paths->temporary);
    }
    return datadir_sync(paths->base, err);
}

static int replace_link(const struct paths *paths, struct ms_err *err)
{
    if (rename(paths->link, paths->old) != 0 && errno != ENOENT) {
        return ms_err_set(err, MS_EIO, errno, "cannot rename %s", paths->link);
    }
    if (symlink(paths->target, paths->link) != 0) {
        return ms_err_set(err, MS_EIO, errno, "cannot create the link %s", paths->link);
    }
    return datadir_sync(paths->node_dir, err);
}

static int move_log(const struct paths *paths, struct datadir *datadir, struct ms_err *err)
{
    struct stat st;
    bool has_log = false;
    bool has_target = false;

    MS_TRY(set_exists(paths->link, &has_log, err));
    MS_TRY(set_exists(paths->target, &has_target, err));
    if (!has_log && !has_target && (datadir->was_used || lstat(paths->link, &st) == 0)) {
        return ms_err_set(err, MS_ENOENT, 0,
                          "--wal-dir: the Raft log is in neither %s nor %s; mount its disk, or "
                          "replace this member if the log is lost",
                          paths->target, paths->link);
    }
    if (has_log) {
        MS_TRY(remove_old_log(datadir, paths, err));
    }
    MS_TRY(directories_create(paths->base, err));
    MS_TRY(claim(datadir, paths, paths->target, err));
    if (has_log || !has_target) {
        MS_TRY(create_target(paths, has_log, err));
    }
    return replace_link(paths, err);
}

static bool is_empty(const char *path)
{
    struct ms_dir dir = ms_dir_open(AT_FDCWD, path);
    const bool has_entry = ms_dir_next(&dir);

    return ms_dir_close(&dir, MS_OK, path, NULL) == MS_OK && !has_entry;
}

/*
 * Checks one entry of --wal-dir while the data directory is empty. Fails if the entry is an etcd
 * log, or a Raft log that was used with the same data directory path. Such a log suggests that the
 * data directory's disk is not mounted.
 */
static int check_entry(const struct ms_config *config, const char *name, struct ms_err *err)
{
    char path[PATH_BYTES + NAME_MAX];

    (void)snprintf(path, sizeof(path), "%s/%s", config->wal_dir, name);
    if (fnmatch(WAL_DIR_ETCD_PATTERN, name, 0) == 0) {
        return ms_err_set(err, MS_EINVAL, 0,
                          "data dir %s is empty, but --wal-dir holds a log of etcd. Mount or "
                          "correct the data dir. To start without that data, use another --wal-dir",
                          config->node_dir);
    }
    if (log_owner_has_path(path, config->node_dir) && !is_empty(path)) {
        return ms_err_set(err, MS_EINVAL, 0,
                          "data dir %s is empty, but --wal-dir holds its Raft log. Mount the data "
                          "dir. To start without that data, use another --wal-dir or delete %s",
                          config->node_dir, path);
    }
    return MS_OK;
}

static int check_new(const struct ms_config *config, struct ms_err *err)
{
    char identity[PATH_BYTES];
    struct datadir_info copy;
    struct ms_dir dir;
    int rc = MS_OK;

    (void)snprintf(identity, sizeof(identity), "%s/" MS_IDENTITY_FILE_NAME, config->node_dir);
    if (config->wal_dir[0] == '\0' || faccessat(AT_FDCWD, identity, F_OK, AT_EACCESS) == 0 ||
        errno != ENOENT || datadir_peek(config->node_dir, &copy, NULL) == MS_OK) {
        return MS_OK;
    }
    dir = ms_dir_open(AT_FDCWD, config->wal_dir);
    if (dir.error == ENOENT) {
        return MS_OK;
    }
    while (ms_dir_next(&dir)) {
        MS_TRY_GOTO(out, check_entry(config, dir.name, err));
    }
out:
    return ms_dir_close(&dir, rc, config->wal_dir, err);
}

static void name_link(const struct ms_config *config, char dst[static PATH_BYTES])
{
    (void)snprintf(dst, PATH_BYTES, "%s/%s", config->node_dir,
                   config->raft_log == MS_RAFT_LOG_ROCKSDB ? MS_NODE_DIR_ROCKS_LOG
                                                           : MS_NODE_DIR_WAL);
}

int wal_dir_check(const struct ms_config *config, struct ms_err *err)
{
    char link[PATH_BYTES];

    name_link(config, link);
    if (strncmp(config->wal_dir, link, strlen(link)) == 0 && config->wal_dir[strlen(link)] == '/') {
        return ms_err_set(err, MS_EINVAL, 0, "--wal-dir must not be below %s", link);
    }
    return check_new(config, err);
}

void wal_dir_log_path(const struct ms_config *config, uint64_t data_id,
                      char dst[static WAL_DIR_PATH_BYTES])
{
    (void)snprintf(dst, WAL_DIR_PATH_BYTES, "%s/metastore-%016" PRIx64, config->wal_dir, data_id);
}

int wal_dir_link(struct datadir *datadir, const struct ms_config *config, struct ms_err *err)
{
    struct paths paths = {.node_dir = config->node_dir, .base = config->wal_dir};

    wal_dir_log_path(config, datadir->data_id, paths.target);
    (void)snprintf(paths.temporary, sizeof(paths.temporary), "%s/metastore-%016" PRIx64 ".new",
                   paths.base, datadir->data_id);
    name_link(config, paths.link);
    (void)snprintf(paths.old, sizeof(paths.old), "%s/" OLD_NAME, config->node_dir);
    MS_TRY(claim_linked_log(datadir, &paths, err));
    if (paths.base[0] == '\0') {
        return MS_OK;
    }
    /*
     * There is nothing to move if --wal-dir is the log's default location in the data directory,
     * for example because a separate disk is mounted there.
     */
    if (strcmp(paths.base, paths.link) == 0 || is_same_file(paths.base, paths.link)) {
        return MS_OK;
    }
    if (!is_same_file(paths.link, paths.target)) {
        MS_TRY(move_log(&paths, datadir, err));
    }
    MS_TRY(remove_old_log(datadir, &paths, err));
    return claim_linked_log(datadir, &paths, err);
}
