/*
 * A move has four steps, and each is durable before the next begins:
 *
 *   1. The log is copied to a temporary directory in --wal-dir, which is then renamed.
 *   2. The log's entry in the data directory, a directory or a link, is renamed to OLD_NAME.
 *   3. The new link is created.
 *   4. The old log is deleted.
 *
 * Until step 2, the old log is the valid one, and a repeated move copies it again.
 */
#include "supervisor/datadir/wal_dir.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/sendfile.h>
#include <sys/stat.h>
#include <unistd.h>

#include "common/dir.h"
#include "common/file.h"
#include "common/log.h"
#include "common/node_files.h"
#include "supervisor/datadir/directories.h"

#define OLD_NAME        "log.old"
#define PATH_BYTES      (MS_CONFIG_PATH_BYTES + 64)
#define COPY_STEP_BYTES (1 << 30)

struct paths {
    const char *base;           /* --wal-dir */
    char target[PATH_BYTES];    /* the log's directory in `base` */
    char temporary[PATH_BYTES]; /* the name of `target` while it is incomplete */
    char link[PATH_BYTES];      /* the log's entry in the data directory */
    char old[PATH_BYTES];       /* the name of the previous `link` until it is deleted */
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

/* Deletes a log directory, or a link and the log directory that it points to, if they exist. */
static int remove_log(const char *path, struct ms_err *err)
{
    char real[PATH_MAX];

    if (realpath(path, real) != NULL) {
        const int fd = open(real, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
        const int rc = fd < 0 ? ms_err_set(err, MS_EIO, errno, "cannot open %s", real)
                              : ms_dir_remove_files(fd, NULL, real, err);

        ms_file_close(fd);
        if (rc != MS_OK) {
            return rc;
        }
        /* A link may point to a mount point, which cannot be removed. It stays behind, empty. */
        (void)rmdir(real);
    }
    if (remove(path) != 0 && errno != ENOENT) {
        return ms_err_set(err, MS_EIO, errno, "cannot remove %s", path);
    }
    return MS_OK;
}

static int copy_file(const struct ms_dir *from, const char *to_dir, struct ms_err *err)
{
    char to[PATH_BYTES + NAME_MAX + 1];
    const int from_fd = ms_file_open(from->fd, from->name, O_RDONLY);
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

/* Creates the target directory, with a copy of the current log if there is one. */
static int create_target(const struct paths *paths, bool has_log, struct ms_err *err)
{
    int rc = directories_create(paths->base, err);

    if (rc == MS_OK) {
        rc = directories_sync_parents(paths->base, err);
    }
    if (rc == MS_OK) {
        rc = remove_log(paths->temporary, err);
    }
    if (rc == MS_OK && mkdir(paths->temporary, 0700) != 0) {
        rc = ms_err_set(err, MS_EIO, errno, "--wal-dir: cannot create %s", paths->temporary);
    }
    if (rc == MS_OK && has_log) {
        struct ms_dir from = ms_dir_open(AT_FDCWD, paths->link);

        ms_log(MS_LOG_INFO, "moving the Raft log", MS_F_STR("to", paths->target));
        while (rc == MS_OK && ms_dir_next(&from)) {
            rc = copy_file(&from, paths->temporary, err);
        }
        rc = ms_dir_close(&from, rc, paths->link, err);
    }
    if (rc == MS_OK) {
        rc = datadir_sync(paths->temporary, err);
    }
    if (rc == MS_OK) {
        rc = remove_log(paths->target, err);
    }
    if (rc == MS_OK && rename(paths->temporary, paths->target) != 0) {
        rc = ms_err_set(err, MS_EIO, errno, "cannot rename %s", paths->temporary);
    }
    return rc == MS_OK ? datadir_sync(paths->base, err) : rc;
}

static int replace_link(const struct paths *paths, const char *node_dir, struct ms_err *err)
{
    if (rename(paths->link, paths->old) != 0 && errno != ENOENT) {
        return ms_err_set(err, MS_EIO, errno, "cannot rename %s", paths->link);
    }
    if (symlink(paths->target, paths->link) != 0) {
        return ms_err_set(err, MS_EIO, errno, "cannot create the link %s", paths->link);
    }
    return datadir_sync(node_dir, err);
}

static int move_log(const struct paths *paths, const struct datadir *datadir, const char *node_dir,
                    struct ms_err *err)
{
    struct stat st;
    bool has_log = false;
    bool has_target = false;
    int rc = set_exists(paths->link, &has_log, err);

    if (rc == MS_OK) {
        rc = set_exists(paths->target, &has_target, err);
    }
    if (rc == MS_OK && !has_log && !has_target &&
        (datadir->was_used || lstat(paths->link, &st) == 0)) {
        rc = ms_err_set(err, MS_ENOENT, 0,
                        "--wal-dir: the Raft log is in neither %s nor %s; mount its disk, or "
                        "replace this member if the log is lost",
                        paths->target, paths->link);
    }
    if (rc == MS_OK && has_log) {
        rc = remove_log(paths->old, err);
    }
    if (rc == MS_OK && (has_log || !has_target)) {
        rc = create_target(paths, has_log, err);
    }
    return rc == MS_OK ? replace_link(paths, node_dir, err) : rc;
}

int wal_dir_link(const struct datadir *datadir, const struct ms_config *config, struct ms_err *err)
{
    struct paths paths;
    int rc = MS_OK;

    if (config->wal_dir[0] == '\0') {
        return MS_OK;
    }
    paths.base = config->wal_dir;
    (void)snprintf(paths.target, sizeof(paths.target), "%s/metastore-%016" PRIx64, paths.base,
                   datadir->data_id);
    (void)snprintf(paths.temporary, sizeof(paths.temporary), "%s/metastore-%016" PRIx64 ".new",
                   paths.base, datadir->data_id);
    (void)snprintf(paths.link, sizeof(paths.link), "%s/%s", config->node_dir,
                   config->raft_log == MS_RAFT_LOG_ROCKSDB ? MS_NODE_DIR_ROCKS_LOG
                                                           : MS_NODE_DIR_WAL);
    (void)snprintf(paths.old, sizeof(paths.old), "%s/" OLD_NAME, config->node_dir);
    /* --wal-dir may name the log's usual place, for example because that is a mount point. */
    if (strcmp(paths.base, paths.link) == 0 || is_same_file(paths.base, paths.link)) {
        return MS_OK;
    }
    if (strncmp(paths.base, paths.link, strlen(paths.link)) == 0 &&
        paths.base[strlen(paths.link)] == '/') {
        return ms_err_set(err, MS_EINVAL, 0, "--wal-dir must not be below %s", paths.link);
    }
    if (!is_same_file(paths.link, paths.target)) {
        rc = move_log(&paths, datadir, config->node_dir, err);
    }
    /* After a move back to an earlier place, a leftover link can point to the current log. */
    if (rc == MS_OK && is_same_file(paths.old, paths.target) && unlink(paths.old) != 0) {
        rc = ms_err_set(err, MS_EIO, errno, "cannot remove %s", paths.old);
    }
    return rc == MS_OK ? remove_log(paths.old, err) : rc;
}
