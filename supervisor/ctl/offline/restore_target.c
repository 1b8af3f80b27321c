#include "supervisor/ctl/offline/restore_target.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <string.h>
#include <sys/file.h>
#include <unistd.h>

#include "common/node/files.h"
#include "common/node/identity_file.h"
#include "common/os/dir.h"
#include "common/os/file.h"
#include "supervisor/ctl/offline/file_owner.h"
#include "supervisor/datadir/directories.h"
#include "supervisor/datadir/layout.h"
#include "supervisor/datadir/log_owner.h"
#include "supervisor/datadir/members_file.h"
#include "supervisor/datadir/succession.h"
#include "supervisor/datadir/wal_dir.h"
#include "supervisor/etcd/data_files.h"

#define LOCK_NAME "lock"

static const char *path_of(const struct restore_target *target, const char *name,
                           char path[static PATH_MAX])
{
    (void)snprintf(path, PATH_MAX, "%s/%s", target->config->node_dir, name);
    return path;
}

/* ---- the files in the directory ---- */

/* Returns true if a restore can have created the directory entry `name`. */
static bool is_restored_file(const char *name)
{
    static const char *const stems[] = {MS_IDENTITY_FILE_NAME, "members",
                                        MS_NODE_DIR_SNAPSHOTS, MS_NODE_DIR_WAL,
                                        MS_NODE_DIR_ROCKS_LOG, PREDECESSOR_FILE_NAME};
    static const char *const suffixes[] = {"", ".new", ".copy"};

    for (size_t i = 0; i < sizeof(stems) / sizeof(stems[0]); i++) {
        const size_t len = strlen(stems[i]);

        for (size_t j = 0; j < sizeof(suffixes) / sizeof(suffixes[0]); j++) {
            if (strncmp(name, stems[i], len) == 0 && strcmp(name + len, suffixes[j]) == 0) {
                return true;
            }
        }
    }
    return strncmp(name, MS_FILE_SCRATCH_PREFIX, strlen(MS_FILE_SCRATCH_PREFIX)) == 0;
}

/* Returns true if the directory entry `name` is not data, and may stay where it is. */
static bool is_ignored(const struct restore_target *target, const char *name)
{
    const char *wal_dir = target->config->wal_dir;
    char path[PATH_MAX];
    const size_t len = strlen(path_of(target, name, path));

    return strcmp(name, "lost+found") == 0 || strcmp(name, LOCK_NAME) == 0 ||
           strcmp(name, DATADIR_RESTORE_NAME) == 0 || strcmp(name, MS_NODE_PASSWORD_LINK) == 0 ||
           strcmp(name, MS_NODE_PASSWORD_LINK_NEW) == 0 ||
           (target->is_repeated && strncmp(wal_dir, path, len) == 0 &&
            (wal_dir[len] == '\0' || wal_dir[len] == '/'));
}

/* Checks that the directory is missing, or has at most the files of an unfinished restore. */
static int check_empty(const struct restore_target *target, struct ms_err *err)
{
    const char *node_dir = target->config->node_dir;
    struct ms_dir dir = ms_dir_open(AT_FDCWD, node_dir);
    int rc = MS_OK;

    if (dir.error == ENOENT) {
        return MS_OK;
    }
    while (ms_dir_next(&dir)) {
        if (!is_ignored(target, dir.name) && !(target->is_repeated && is_restored_file(dir.name))) {
            rc = ms_err_set(err, MS_EEXIST, 0,
                            "%s exists and is not empty; restore can only create a new data "
                            "directory",
                            node_dir);
            break;
        }
    }
    return ms_dir_close(&dir, rc, node_dir, err);
}

/* Deletes the files of an unfinished restore, including its log in --wal-dir. */
static int discard_files(const struct restore_target *target, struct ms_err *err)
{
    const char *node_dir = target->config->node_dir;
    const bool owns_log = log_owner_check(node_dir, NULL) == MS_OK;
    struct ms_dir dir = ms_dir_open(AT_FDCWD, node_dir);
    int rc = MS_OK;

    while (ms_dir_next(&dir)) {
        char path[PATH_MAX];
        char log_dir[PATH_MAX];

        if (!is_restored_file(dir.name)) {
            continue;
        }
        if (log_owner_resolve(path_of(target, dir.name, path), log_dir) && owns_log &&
            log_owner_has_path(log_dir, node_dir)) {
            MS_TRY_GOTO(out, log_owner_remove_log(log_dir, err));
        }
        MS_TRY_GOTO(out, directories_remove(path, err));
    }
out:
    return ms_dir_close(&dir, rc, node_dir, err);
}

/* ---- parent directories and owners ---- */

/* Returns the length of the longest prefix of an absolute path that exists, and its metadata. */
static size_t find_present(const char *path, struct stat *out)
{
    char prefix[MS_CONFIG_PATH_BYTES];
    char *slash;

    (void)snprintf(prefix, sizeof(prefix), "%s", path);
    while (stat(prefix, out) != 0 && strlen(prefix) > 1 && (slash = strrchr(prefix, '/')) != NULL) {
        slash[slash == prefix ? 1 : 0] = '\0';
    }
    return strlen(prefix);
}

/* Removes the directories on `path` that the restore created, if they are empty. */
static void remove_created(const char *path, size_t present_bytes)
{
    char rest[MS_CONFIG_PATH_BYTES];

    (void)snprintf(rest, sizeof(rest), "%s", path);
    while (strlen(rest) > present_bytes && rmdir(rest) == 0) {
        *strrchr(rest, '/') = '\0';
    }
}

/* Gives everything that the restore has created so far to the owner. */
static int set_owner(const struct restore_target *target, struct ms_err *err)
{
    const struct ms_config *config = target->config;
    char path[PATH_MAX];
    struct stat st;

    MS_TRY(file_owner_set(config->node_dir, target->present_bytes, &target->owner, err));
    wal_dir_log_path(config, target->datadir.data_id, path);
    if (config->wal_dir[0] == '\0' || stat(path, &st) != 0) {
        return MS_OK;
    }
    MS_TRY(file_owner_set(path, target->wal_present_bytes, &target->owner, err));
    (void)strncat(path, LOG_OWNER_SUFFIX, sizeof(path) - strlen(path) - 1);
    return file_owner_set(path, target->wal_present_bytes, &target->owner, err);
}

/* ---- the steps of a restore ---- */

/* Opens the marker, or creates it, and locks it against other restores. */
static int take_marker(struct restore_target *target, struct ms_err *err)
{
    const int flags =
        O_RDWR | O_CLOEXEC | O_NOFOLLOW | (target->is_repeated ? 0 : O_CREAT | O_EXCL);
    char path[PATH_MAX];
    const int fd = open(path_of(target, DATADIR_RESTORE_NAME, path), flags, 0600);
    struct stat st;

    if (fd < 0 && errno != EEXIST && errno != ENOENT) {
        return ms_err_set(err, MS_EIO, errno, "cannot create %s", path);
    }
    /* The other restore may have finished, and deleted the file, before the lock was free. */
    if (fd < 0 || flock(fd, LOCK_EX | LOCK_NB) != 0 || fstat(fd, &st) != 0 || st.st_nlink == 0) {
        ms_file_close(fd);
        return ms_err_set(err, MS_EBUSY, 0, "another restore is running in %s",
                          target->config->node_dir);
    }
    target->marker_fd = fd;
    return MS_OK;
}

int restore_target_open(struct restore_target *target, const struct ms_config *config,
                        struct ms_err *err)
{
    struct stat ignored;
    int rc;

    *target = (struct restore_target){.config = config,
                                      .datadir = {.dir_fd = -1, .lock_fd = -1, .log_lock_fd = -1},
                                      .marker_fd = -1,
                                      .is_repeated = datadir_is_being_restored(config->node_dir)};
    target->present_bytes = find_present(config->node_dir, &target->owner);
    target->wal_present_bytes = find_present(config->wal_dir, &ignored);
    MS_TRY(layout_check_no_other_data(config, err));
    MS_TRY(check_empty(target, err));
    MS_TRY(directories_create(config->node_dir, err));
    MS_TRY(take_marker(target, err));
    /* A repeated restore takes the owner from the directory, so set it before anything can fail. */
    MS_TRY(set_owner(target, err));
    MS_TRY(datadir_sync(config->node_dir, err));
    MS_TRY(directories_sync_parents(config->node_dir, err));
    MS_TRY(datadir_lock(config, &target->datadir, err));
    /* A node may have used the directory since the first check. */
    rc = check_empty(target, err);
    if (rc != MS_OK) {
        datadir_close(&target->datadir);
        return rc;
    }
    return discard_files(target, err);
}

int restore_target_prepare(struct restore_target *target, struct ms_err *err)
{
    const struct ms_config *config = target->config;

    MS_TRY(datadir_write_id(&target->datadir, config, err));
    MS_TRY(wal_dir_link(&target->datadir, config, err));
    MS_TRY(datadir_write_used(&target->datadir, config, err));
    if (config->finds_id) {
        MS_TRY(members_file_write(config, err));
    }
    return set_owner(target, err);
}

int restore_target_commit(struct restore_target *target, struct ms_err *err)
{
    struct ms_config config = *target->config;

    /* Leave a log of etcd in --wal-dir alone until the node starts. It may be the source. */
    config.wal_dir[0] = '\0';
    etcd_data_files_block(&config, false, target->datadir.dir_fd);
    MS_TRY(set_owner(target, err));
    MS_TRY(datadir_sync(config.node_dir, err));
    if (unlinkat(target->datadir.dir_fd, DATADIR_RESTORE_NAME, 0) != 0) {
        return ms_err_set(err, MS_EIO, errno, "cannot delete %s/" DATADIR_RESTORE_NAME,
                          config.node_dir);
    }
    ms_file_close(target->marker_fd);
    target->marker_fd = -1;
    return datadir_sync(config.node_dir, err);
}

/* Returns true if the same command may succeed later, so that the operator still wants the data. */
static bool is_interruption(int status)
{
    return status == MS_EAGAIN || status == MS_ENOSPC || status == MS_EIO || status == MS_ENOMEM ||
           status == MS_EPEER || status == MS_EPROTO;
}

void restore_target_close(struct restore_target *target, int status)
{
    const struct ms_config *config = target->config;
    const bool is_locked = target->datadir.lock_fd >= 0;
    char path[PATH_MAX];

    /* If the files cannot be deleted, the marker must stay, and the next restore deletes them. */
    if (target->marker_fd >= 0 && (!is_locked || discard_files(target, NULL) == MS_OK) &&
        !target->is_repeated && !is_interruption(status)) {
        if (is_locked) {
            (void)unlink(path_of(target, LOCK_NAME, path));
        }
        (void)unlink(path_of(target, DATADIR_RESTORE_NAME, path));
        remove_created(config->wal_dir, target->wal_present_bytes);
        remove_created(config->node_dir, target->present_bytes);
    }
    ms_file_close(target->marker_fd);
    datadir_close(&target->datadir);
}
