/*
 * Manages the directory of corrupt log files.
 */
#include "storaged/startup/corrupt_log.h"

#include <errno.h>
#include <fnmatch.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "common/base/array.h"
#include "common/os/dir.h"
#include "common/os/file.h"
#include "storaged/disk/dir.h"
#include "storaged/disk/node_dirs.h"
#include "storaged/divergence/quarantine.h"
#include "storaged/engine/state_epochs.h"
#include "storaged/log/wal/wal.h"
#include "storaged/startup/rocks_setup.h"

const char *corrupt_log_store_name(const struct ms_config *config)
{
    return config->raft_log == MS_RAFT_LOG_ROCKSDB ? NODE_DIR_ROCKS_LOG : NODE_DIR_WAL;
}

log_salvage_reader *corrupt_log_reader(const struct ms_config *config)
{
    return config->raft_log == MS_RAFT_LOG_ROCKSDB ? rocks_setup_read_log : wal_salvage_read;
}

static int kept_path(const struct ms_config *config, uint64_t generation, bool is_in_log,
                     char path[MS_CONFIG_PATH_BYTES], struct ms_err *err)
{
    char name[64];

    (void)snprintf(name, sizeof(name),
                   is_in_log ? "%s/" MS_NODE_KEPT_IN_LOG("%" PRIu64)
                             : MS_NODE_DIR_CORRUPT_LOG "/%s-%" PRIu64,
                   corrupt_log_store_name(config), generation);
    return node_dirs_path(config, name, path, err);
}

int corrupt_log_path(const struct ms_config *config, uint64_t generation,
                     char path[MS_CONFIG_PATH_BYTES], struct ms_err *err)
{
    MS_TRY(kept_path(config, generation, true, path, err));
    if (access(path, F_OK) == 0) {
        return MS_OK;
    }
    return errno == ENOENT ? kept_path(config, generation, false, path, err)
                           : DISK_IO_ERROR(err, "cannot access %s", path);
}

static void remove_subdirectories(const struct ms_config *config, const char *parent,
                                  const char *pattern)
{
    char path[MS_CONFIG_PATH_BYTES];
    struct ms_dir dir;

    if (node_dirs_path(config, parent, path, NULL) != MS_OK) {
        return;
    }
    dir = ms_dir_open(AT_FDCWD, path);
    while (ms_dir_next(&dir)) {
        if (fnmatch(pattern, dir.name, 0) == 0) {
            (void)ms_dir_remove(dir.fd, dir.name, NULL);
        }
    }
    (void)ms_dir_close(&dir, MS_OK, path, NULL);
}

void corrupt_log_discard(const struct ms_config *config)
{
    remove_subdirectories(config, MS_NODE_DIR_CORRUPT_LOG, "*");
    remove_subdirectories(config, corrupt_log_store_name(config), MS_NODE_KEPT_IN_LOG_PATTERN);
}

struct transfer {
    const char *only; /* This field and the next are as in corrupt_log_keep(). */
    bool needs_all;
    bool must_link; /* If true, a file that cannot be linked gives MS_EAGAIN instead of a copy. */
};

static int transfer_file(const struct ms_dir *dir, const char *from, const struct transfer *how,
                         int to_fd, struct ms_err *err)
{
    int rc;

    if (how->only == NULL && linkat(dir->fd, dir->name, to_fd, dir->name, 0) == 0) {
        return MS_OK;
    }
    if (how->must_link) {
        return MS_EAGAIN;
    }
    rc = disk_io_copy_readable(dir->fd, dir->name, to_fd, dir->name, err);
    if (rc == MS_ECORRUPT && how->needs_all) {
        return ms_err_set(err, MS_EIO, 0,
                          "cannot read %s/%s, which may hold the last copy of an entry; if the "
                          "other members are healthy, delete it or replace this member",
                          from, dir->name);
    }
    return rc == MS_ECORRUPT ? MS_OK : rc;
}

/* Durably links or copies the files in `from` to to_fd. */
static int transfer_files(const char *from, const struct transfer *how, int to_fd,
                          struct ms_err *err)
{
    struct ms_dir dir = ms_dir_open(AT_FDCWD, from);
    int rc = MS_OK;

    if (dir.error == ENOENT) {
        return MS_OK;
    }
    while (ms_dir_next(&dir)) {
        struct stat st;

        if ((how->only != NULL && strcmp(dir.name, how->only) != 0) ||
            (fstatat(dir.fd, dir.name, &st, 0) == 0 && !S_ISREG(st.st_mode))) {
            continue;
        }
        MS_TRY_GOTO(out, transfer_file(&dir, from, how, to_fd, err));
    }
    if (fsync(to_fd) != 0) {
        rc = DISK_IO_ERROR(err, "cannot sync the copy of %s", from);
    }
out:
    return ms_dir_close(&dir, rc, from, err);
}

/* Transfers files of the log to the directory `to`. */
static int keep_in(const struct ms_config *config, const char *to, const struct transfer *how,
                   struct ms_err *err)
{
    char from[MS_CONFIG_PATH_BYTES];
    int to_fd = -1;
    int rc;

    MS_TRY(node_dirs_path(config, corrupt_log_store_name(config), from, err));
    MS_TRY_GOTO(out, disk_dir_open(to, &to_fd, err));
    /* An interrupted attempt may have left files. */
    MS_TRY_GOTO(out, ms_dir_remove_files(to_fd, NULL, to, err));
    rc = transfer_files(from, how, to_fd, err);
out:
    ms_file_close(to_fd);
    return rc;
}

static bool may_be_kept(const struct ms_config *config, uint64_t generation)
{
    char path[MS_CONFIG_PATH_BYTES];

    return corrupt_log_path(config, generation, path, NULL) != MS_OK || access(path, F_OK) == 0 ||
           errno != ENOENT;
}

int corrupt_log_keep(const struct ms_config *config, struct log_mark *mark, const char *only,
                     bool needs_all, struct ms_err *err)
{
    uint64_t generation = mark->record.generation + 1;
    struct transfer how = {.only = only, .needs_all = needs_all, .must_link = only == NULL};
    char path[MS_CONFIG_PATH_BYTES];
    int rc;

    MS_TRY(node_dirs_path(config, MS_NODE_DIR_CORRUPT_LOG, path, err));
    if (mark->record.loss.end.index == 0) {
        corrupt_log_discard(config);
        /* An unused number separates this loss from older files that could not be removed. */
        generation += may_be_kept(config, mark->record.generation);
    }
    MS_TRY(disk_dir_open(path, NULL, err));
    MS_TRY(corrupt_log_path(config, generation, path, err));
    rc = keep_in(config, path, &how, err);
    /* A copy to another file system would make a passing read fault permanent. */
    if (rc == MS_EAGAIN) {
        how.must_link = false;
        MS_TRY(kept_path(config, generation, true, path, err));
        rc = keep_in(config, path, &how, err);
    }
    if (rc == MS_OK) {
        mark->record.generation = generation;
    }
    return rc;
}

static bool is_store_file(const char *name)
{
    return strcmp(name, "lost+found") != 0 && fnmatch(MS_NODE_KEPT_IN_LOG_PATTERN, name, 0) != 0;
}

int corrupt_log_replace(const struct ms_config *config, const char *kept, struct ms_err *err)
{
    char path[MS_CONFIG_PATH_BYTES];
    int dir_fd = -1;
    int rc;

    MS_TRY(node_dirs_path(config, corrupt_log_store_name(config), path, err));
    MS_TRY_GOTO(out, disk_dir_open(path, &dir_fd, err));
    MS_TRY_GOTO(out, ms_dir_remove_files(dir_fd, is_store_file, path, err));
    if (fsync(dir_fd) != 0) {
        rc = DISK_IO_ERROR(err, "cannot sync %s", path);
        goto out;
    }
    if (kept != NULL) {
        rc = transfer_files(kept, &(struct transfer){.needs_all = true}, dir_fd, err);
    }
out:
    ms_file_close(dir_fd);
    return rc;
}

bool corrupt_log_has_state(const struct ms_config *config)
{
    return node_dirs_may_exist(config, NODE_DIR_KEPT_STATE) ||
           node_dirs_may_exist(config, NODE_DIR_KEPT_QUARANTINED);
}

bool corrupt_log_keep_state(const struct ms_config *config, const char *path)
{
    char kept[MS_CONFIG_PATH_BYTES];

    return !corrupt_log_has_state(config) &&
           node_dirs_path(config, NODE_DIR_KEPT_STATE, kept, NULL) == MS_OK &&
           rename(path, kept) == 0;
}

int corrupt_log_keep_quarantined_state(const struct ms_config *config, struct ms_err *err)
{
    char kept[MS_CONFIG_PATH_BYTES];
    char path[MS_CONFIG_PATH_BYTES];
    uint64_t epoch = 0;
    int dir_fd = -1;
    int rc;

    if (!node_dirs_may_exist(config, NODE_DIR_ROCKS_STATE) || corrupt_log_has_state(config)) {
        return MS_OK;
    }
    MS_TRY(node_dirs_path(config, MS_NODE_DIR_CORRUPT_LOG, path, err));
    MS_TRY(disk_dir_open(path, NULL, err));
    MS_TRY(node_dirs_path(config, NODE_DIR_KEPT_QUARANTINED, kept, err));
    MS_TRY(node_dirs_path(config, NODE_DIR_ROCKS_STATE, path, err));
    MS_TRY_GOTO(out, disk_dir_open(path, &dir_fd, err));
    MS_TRY_GOTO(out, state_epochs_scan(dir_fd, false, 0, &epoch, err));
    (void)snprintf(path, sizeof(path), STATE_EPOCH_FORMAT, epoch);
    if (epoch != 0) {
        /* Opening the directory makes its new name durable. */
        rc = renameat(dir_fd, path, AT_FDCWD, kept) == 0
                 ? disk_dir_open(kept, NULL, err)
                 : DISK_IO_ERROR(err, "cannot move the state to %s", kept);
    }
out:
    ms_file_close(dir_fd);
    return rc;
}

int corrupt_log_restore_state(const struct ms_config *config, struct ms_err *err)
{
    const struct quarantine unverified = {
        .is_active = true, .has_placeholder = true, .is_only_unreadable = true};
    char kept[MS_CONFIG_PATH_BYTES];
    char path[MS_CONFIG_PATH_BYTES];
    uint64_t epoch = 0;
    int dir_fd = -1;
    int rc;

    if (node_dirs_may_exist(config, NODE_DIR_KEPT_STATE)) {
        MS_TRY(node_dirs_path(config, NODE_DIR_KEPT_STATE, kept, err));
    } else if (node_dirs_may_exist(config, NODE_DIR_KEPT_QUARANTINED)) {
        MS_TRY(node_dirs_path(config, NODE_DIR_KEPT_QUARANTINED, kept, err));
        MS_TRY(quarantine_store(config, &unverified, err));
    } else {
        return MS_OK;
    }
    MS_TRY(node_dirs_path(config, NODE_DIR_ROCKS_STATE, path, err));
    MS_TRY_GOTO(out, disk_dir_open(path, &dir_fd, err));
    MS_TRY_GOTO(out, state_epochs_create(dir_fd, 0, &epoch, err));
    (void)snprintf(path, sizeof(path), STATE_EPOCH_FORMAT, epoch);
    if (renameat(AT_FDCWD, kept, dir_fd, path) != 0 || fsync(dir_fd) != 0) {
        rc = DISK_IO_ERROR(err, "cannot move %s back", kept);
    }
out:
    ms_file_close(dir_fd);
    return rc;
}

static int add_source(struct corrupt_log_sources *sources, const struct ms_config *config,
                      const char *path, struct ms_err *err)
{
    char *directory = strdup(path);

    if (directory == NULL ||
        MS_ARRAY_RESERVE(&sources->items, &sources->capacity, sources->count + 1) != MS_OK) {
        free(directory);
        return ms_err_set(err, MS_ENOMEM, 0, "cannot allocate memory to list the logs");
    }
    sources->items[sources->count++] =
        (struct log_salvage_source){.read = corrupt_log_reader(config), .directory = directory};
    return MS_OK;
}

int corrupt_log_sources_add(struct corrupt_log_sources *sources, const struct ms_config *config,
                            enum corrupt_log_scope scope, struct ms_err *err)
{
    char path[MS_CONFIG_PATH_BYTES];
    struct log_mark mark;
    bool adds_kept;

    MS_TRY(log_mark_load(config->node_dir, 0, &mark, err));
    log_mark_close(&mark);
    adds_kept = scope == CORRUPT_LOG_ALL || ms_log_loss_is_pending(&mark.record.loss) ||
                (mark.record.flags & LOG_MARK_REBUILDING) != 0;
    sources->stored = ms_log_position_max(
        sources->stored, ms_log_position_max(mark.record.end, mark.record.loss.end));
    sources->is_uncertain |= !mark.is_exact || mark.record.loss.uncertain_term != 0;
    MS_TRY(node_dirs_path(config, corrupt_log_store_name(config), path, err));
    MS_TRY(add_source(sources, config, path, err));
    for (uint64_t at = mark.record.generation; adds_kept && at > 0 && may_be_kept(config, at);
         at--) {
        MS_TRY(corrupt_log_path(config, at, path, err));
        MS_TRY(add_source(sources, config, path, err));
    }
    return MS_OK;
}

void corrupt_log_sources_fini(struct corrupt_log_sources *sources)
{
    for (size_t i = 0; i < sources->count; i++) {
        free((void *)sources->items[i].directory);
    }
    free(sources->items);
    *sources = (struct corrupt_log_sources){0};
}
