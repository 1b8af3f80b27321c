#include "supervisor/datadir/removal.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "common/decimal.h"
#include "common/file.h"
#include "common/kv/memdb_dirs.h"
#include "common/node_files.h"
#include "supervisor/datadir/directories.h"
#include "supervisor/datadir/log_owner.h"
#include "supervisor/datadir/wal_dir.h"

#define TEMPORARY_NAME  REMOVAL_FILE_NAME ".new"
#define DISCARDING_NAME "discarding"
#define TEXT_BYTES      24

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
    return rc;
}

/* Removes an entry of the directory. If the entry links to a log in --wal-dir, removes that too. */
static int remove_entry(const struct ms_config *config, const char *name, struct ms_err *err)
{
    char path[PATH_MAX];
    char log_dir[PATH_MAX];
    bool has_log;
    int rc;

    (void)snprintf(path, sizeof(path), "%s/%s", config->node_dir, name);
    /* Only the link at the log's usual place is known to lead to this node's own log. */
    has_log = strcmp(name, config->raft_log == MS_RAFT_LOG_ROCKSDB ? MS_NODE_DIR_ROCKS_LOG
                                                                   : MS_NODE_DIR_WAL) == 0 &&
              log_owner_resolve(path, log_dir);
    rc = directories_remove(path, err);
    return rc == MS_OK && has_log ? log_owner_remove_log(log_dir, err) : rc;
}

int removal_write(const struct datadir *datadir, const struct ms_config *config,
                  uint64_t cluster_id, struct ms_err *err)
{
    char text[TEXT_BYTES];
    int rc = remove_entry(config, TEMPORARY_NAME, err);
    int fd;

    if (rc != MS_OK) {
        return rc;
    }
    fd = openat(datadir->dir_fd, TEMPORARY_NAME, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
    if (fd < 0 || !ms_file_write_at(fd, text, ms_decimal_format(cluster_id, text), 0) ||
        fsync(fd) != 0 ||
        renameat(datadir->dir_fd, TEMPORARY_NAME, datadir->dir_fd, REMOVAL_FILE_NAME) != 0) {
        rc = ms_err_set(err, MS_EIO, errno, "cannot write %s/" REMOVAL_FILE_NAME, config->node_dir);
    }
    ms_file_close(fd);
    return rc == MS_OK ? datadir_sync(config->node_dir, err) : rc;
}

int removal_clear(const struct ms_config *config, struct ms_err *err)
{
    return remove_entry(config, REMOVAL_FILE_NAME, err);
}

int removal_discard(struct datadir *datadir, const struct ms_config *config, struct ms_err *err)
{
    static const char *const entries[] = {
        MS_NODE_DIR_WAL,         MS_NODE_DIR_ROCKS_LOG,   MS_NODE_DIR_SNAPSHOTS,
        MS_MEMDB_FALLBACK_DIR,   MS_NODE_DIR_ROCKS_STATE, MS_NODE_DIR_PLACEHOLDER,
        MS_NODE_FILE_CHECKPOINT, MS_NODE_FILE_QUARANTINE, MS_NODE_FILE_COPIED};
    int rc;

    if (renameat(datadir->dir_fd, REMOVAL_FILE_NAME, datadir->dir_fd, DISCARDING_NAME) != 0 &&
        errno != ENOENT) {
        return ms_err_set(err, MS_EIO, errno, "cannot rename %s/" REMOVAL_FILE_NAME,
                          config->node_dir);
    }
    rc = datadir_sync(config->node_dir, err);
    /* The identity goes first, so that the old member can never run with a part of its data. */
    if (rc == MS_OK) {
        rc = datadir_reset_identity(datadir, config, err);
    }
    for (size_t i = 0; rc == MS_OK && i < sizeof(entries) / sizeof(entries[0]); i++) {
        rc = remove_entry(config, entries[i], err);
    }
    if (rc == MS_OK) {
        rc = datadir_sync(config->node_dir, err);
    }
    if (rc == MS_OK) {
        rc = remove_entry(config, DISCARDING_NAME, err);
    }
    if (rc == MS_OK) {
        rc = datadir_sync(config->node_dir, err);
    }
    return rc == MS_OK ? wal_dir_link(datadir, config, err) : rc;
}
