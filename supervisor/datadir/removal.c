#include "supervisor/datadir/removal.h"

#include <errno.h>
#include <fcntl.h>
#include <fnmatch.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "common/base/decimal.h"
#include "common/base/log.h"
#include "common/memdb/dirs.h"
#include "common/node/files.h"
#include "common/os/dir.h"
#include "common/os/file.h"
#include "supervisor/datadir/directories.h"
#include "supervisor/datadir/log_owner.h"
#include "supervisor/datadir/wal_dir.h"

#define DISCARDING_NAME "discarding"
#define TEXT_BYTES      24
#define ENTRY_BYTES     (MS_CONFIG_PATH_BYTES + 64)

/*
 * The subdirectories that hold the node's data. Each may be a mount point or a symbolic link to
 * another disk.
 */
static const char *const movable[] = {MS_NODE_DIR_WAL, MS_NODE_DIR_ROCKS_LOG, MS_NODE_DIR_SNAPSHOTS,
                                      MS_NODE_DIR_ROCKS_STATE};

int removal_read(const struct datadir *datadir, const struct ms_config *config, struct removal *out,
                 struct ms_err *err)
{
    const int fd = ms_file_open(datadir->dir_fd, REMOVAL_FILE_NAME, O_RDONLY | O_NOFOLLOW);
    char text[TEXT_BYTES];
    const ssize_t len = fd < 0 ? -1 : ms_file_read_at(fd, text, sizeof(text), 0);
    int rc = MS_OK;

    *out = (struct removal){.is_removed = len >= 0};
    if (len < 0 && errno != ENOENT) {
        rc = ms_err_set(err, MS_EIO, errno, "cannot read %s/" REMOVAL_FILE_NAME, config->node_dir);
    } else if (len >= 0 && !ms_decimal_parse(text, (size_t)len, &out->cluster_id)) {
        rc = ms_err_set(err, MS_ECORRUPT, 0, "%s/" REMOVAL_FILE_NAME " is invalid; delete the file",
                        config->node_dir);
    }
    ms_file_close(fd);
    out->is_discarding = faccessat(datadir->dir_fd, DISCARDING_NAME, F_OK, 0) == 0;
    MS_TRY(rc);
    if (!out->is_discarding && errno != ENOENT) {
        return ms_err_set(err, MS_EIO, errno, "cannot access %s/" DISCARDING_NAME,
                          config->node_dir);
    }
    return MS_OK;
}

static int remove_entry(const struct ms_config *config, const char *name, struct ms_err *err)
{
    char path[ENTRY_BYTES];

    (void)snprintf(path, sizeof(path), "%s/%s", config->node_dir, name);
    return directories_remove(path, err);
}

int removal_write(const struct datadir *datadir, const struct ms_config *config,
                  uint64_t cluster_id, struct ms_err *err)
{
    char text[TEXT_BYTES];

    return ms_file_replace(datadir->dir_fd, REMOVAL_FILE_NAME, text,
                           ms_decimal_format(cluster_id, text))
               ? MS_OK
               : ms_err_set(err, MS_EIO, errno, "cannot write %s/" REMOVAL_FILE_NAME,
                            config->node_dir);
}

int removal_clear(const struct ms_config *config, struct ms_err *err)
{
    return remove_entry(config, REMOVAL_FILE_NAME, err);
}

/*
 * Returns true if the entry dir->name may hold storaged's data: it is either a file, or one of the
 * subdirectories described in storaged/engine/state_epochs.h, or a kept corrupt log. Returns false
 * for other subdirectories, such as lost+found.
 */
static bool is_data(const struct ms_dir *dir)
{
    struct stat st;

    return fstatat(dir->fd, dir->name, &st, AT_SYMLINK_NOFOLLOW) != 0 || !S_ISDIR(st.st_mode) ||
           fnmatch("epoch-[0-9]*", dir->name, 0) == 0 ||
           fnmatch("gone-[0-9]*", dir->name, 0) == 0 ||
           fnmatch(MS_NODE_KEPT_IN_LOG_PATTERN, dir->name, 0) == 0;
}

bool removal_finds_data(const struct datadir *datadir)
{
    bool has_data = false;

    for (size_t i = 0; !has_data && i < sizeof(movable) / sizeof(movable[0]); i++) {
        struct ms_dir dir = ms_dir_open(datadir->dir_fd, movable[i]);

        while (!has_data && ms_dir_next(&dir)) {
            has_data = is_data(&dir);
        }
        (void)ms_dir_close(&dir, MS_OK, movable[i], NULL); /* storaged reports such errors. */
    }
    return has_data;
}

/*
 * Durably deletes the data in the directory `path`. `path` itself may be a symbolic link, but links
 * inside the directory are not followed.
 */
static int empty_directory(const char *path, struct ms_err *err)
{
    struct ms_dir dir = ms_dir_open(AT_FDCWD, path);
    char entry[ENTRY_BYTES + NAME_MAX + 1];
    int rc = MS_OK;

    /*
     * Fail if the link's target is missing. Its disk may be unmounted, and the old data would
     * reappear when the disk is mounted again.
     */
    if (dir.error == ENOENT) {
        return ms_err_set(
            err, MS_EIO, 0,
            "the target of the link %s is missing; mount its disk, or delete the link", path);
    }
    while (ms_dir_next(&dir)) {
        (void)snprintf(entry, sizeof(entry), "%s/%s", path, dir.name);
        if (is_data(&dir)) {
            MS_TRY_GOTO(out, directories_remove(entry, err));
        }
    }
out:
    MS_TRY(ms_dir_close(&dir, rc, path, err));
    return datadir_sync(path, err);
}

/*
 * Returns true if the directory `path` is inside `root`, which must be a real path. To be safe, a
 * path that cannot be resolved counts as inside.
 */
static bool is_below(const char *path, const char *root)
{
    char real[PATH_MAX];

    return realpath(path, real) == NULL ||
           (strncmp(real, root, strlen(root)) == 0 && real[strlen(root)] == '/');
}

/*
 * Returns true if storaged could have changed where the symbolic link `path` leads. That is the
 * case if the link's target passes through a second link in a subdirectory of the data directory.
 * storaged can create links in those subdirectories, but not directly in the data directory.
 */
static bool may_be_redirected(const char *path, const char *node_dir)
{
    char root[PATH_MAX];
    char text[PATH_MAX] = "";
    char prefix[ENTRY_BYTES + PATH_MAX];
    char *rest = text;
    size_t len;

    if (realpath(node_dir, root) == NULL || readlink(path, text, sizeof(text) - 1) < 0) {
        return true;
    }
    len = (size_t)snprintf(prefix, sizeof(prefix), "%s", text[0] == '/' ? "" : node_dir);
    for (const char *name; (name = strsep(&rest, "/")) != NULL;) {
        const bool is_writable = len > 0 && is_below(prefix, root);
        struct stat st;

        len += (size_t)snprintf(prefix + len, sizeof(prefix) - len, "/%s", name);
        if (is_writable && lstat(prefix, &st) == 0 && S_ISLNK(st.st_mode)) {
            return true;
        }
    }
    return false;
}

/*
 * Deletes one of the directories listed in `movable`. If it is a mount point or a symbolic link
 * that the operator created, only its contents are deleted.
 */
static int discard_directory(const struct ms_config *config, const char *name, struct ms_err *err)
{
    const char *log_name =
        config->raft_log == MS_RAFT_LOG_ROCKSDB ? MS_NODE_DIR_ROCKS_LOG : MS_NODE_DIR_WAL;
    char path[ENTRY_BYTES];
    char log_dir[PATH_MAX];
    struct stat st;

    (void)snprintf(path, sizeof(path), "%s/%s", config->node_dir, name);
    if (lstat(path, &st) != 0 || !S_ISLNK(st.st_mode)) {
        return rmdir(path) != 0 && errno == EBUSY ? empty_directory(path, err)
                                                  : directories_remove(path, err);
    }
    if (may_be_redirected(path, config->node_dir)) {
        ms_log(MS_LOG_WARN,
               "deleting a symbolic link but keeping its target: the path to the target passes "
               "through an untrusted link in the data directory",
               MS_F_STR("link", path));
        return directories_remove(path, err);
    }
    if (log_owner_resolve(path, log_dir)) {
        MS_TRY(directories_remove(path, err));
        /*
         * Delete the link's target only if the link is this node's Raft log directory (log_name).
         * Any other link might lead to another node's log.
         */
        return strcmp(name, log_name) == 0 ? log_owner_remove_log(log_dir, err) : MS_OK;
    }
    return empty_directory(path, err);
}

int removal_discard(struct datadir *datadir, const struct ms_config *config, struct ms_err *err)
{
    static const char *const entries[] = {MS_MEMDB_FALLBACK_DIR,      MS_NODE_DIR_PLACEHOLDER,
                                          MS_NODE_FILE_SHUTDOWN_COPY, MS_NODE_FILE_QUARANTINE,
                                          MS_NODE_FILE_COPIED,        MS_NODE_FILE_SUMMARY};

    if (renameat(datadir->dir_fd, REMOVAL_FILE_NAME, datadir->dir_fd, DISCARDING_NAME) != 0 &&
        errno != ENOENT) {
        return ms_err_set(err, MS_EIO, errno, "cannot rename %s/" REMOVAL_FILE_NAME,
                          config->node_dir);
    }
    MS_TRY(datadir_sync(config->node_dir, err));
    /*
     * Reset the identity before deleting the data. Otherwise, after a crash during the deletion,
     * the node could start as the old member with part of its data missing.
     */
    MS_TRY(datadir_reset_identity(datadir, config, err));
    for (size_t i = 0; i < sizeof(movable) / sizeof(movable[0]); i++) {
        MS_TRY(discard_directory(config, movable[i], err));
    }
    for (size_t i = 0; i < sizeof(entries) / sizeof(entries[0]); i++) {
        MS_TRY(remove_entry(config, entries[i], err));
    }
    MS_TRY(datadir_sync(config->node_dir, err));
    MS_TRY(remove_entry(config, DISCARDING_NAME, err));
    MS_TRY(datadir_sync(config->node_dir, err));
    return wal_dir_link(datadir, config, err);
}
