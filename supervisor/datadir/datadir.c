#include "supervisor/datadir/datadir.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <limits.h>
#include <signal.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <sys/random.h>
#include <sys/stat.h>
#include <sys/time.h>
#include <unistd.h>

#include "common/memdb/dirs.h"
#include "common/node/files.h"
#include "common/node/identity_file.h"
#include "common/node/version.h"
#include "common/os/disk.h"
#include "common/os/file.h"
#include "supervisor/datadir/directories.h"
#include "supervisor/datadir/identity.h"
#include "supervisor/worker/process.h"

#define LOCK_NAME     "lock"
#define IDENTITY_NAME MS_IDENTITY_FILE_NAME
#define FILE_MODE     0600

/*
 * Time to wait for the process that holds the data directory lock to exit. The wait is needed
 * because a supervisor that was just killed can take a moment to disappear.
 */
#define HOLDER_EXIT_MS 300

/*
 * Time to wait for the workers of a dead supervisor to exit. The kernel kills those workers, but
 * any disk write in progress completes first.
 */
#define ORPHANS_EXIT_S 5

static void on_alarm(int signo)
{
    /* This handler does nothing, because the only purpose of the signal is to interrupt flock(). */
    (void)signo;
}

bool datadir_wait_for_lock(int fd)
{
    const struct itimerval limit = {.it_value = {.tv_sec = ORPHANS_EXIT_S}};
    const struct itimerval none = {0};
    const struct sigaction action = {.sa_handler = on_alarm};
    struct sigaction before;
    int result;

    if (sigaction(SIGALRM, &action, &before) != 0) {
        return false;
    }
    (void)setitimer(ITIMER_REAL, &limit, NULL);
    result = flock(fd, LOCK_EX);
    (void)setitimer(ITIMER_REAL, &none, NULL);
    (void)sigaction(SIGALRM, &before, NULL);
    return result == 0;
}

/* Returns the pid stored in the lock file, or 0 if there is none. */
static pid_t read_holder(int fd)
{
    char text[32];
    ssize_t len = pread(fd, text, sizeof(text) - 1, 0);

    text[len > 0 ? len : 0] = '\0';
    return (pid_t)strtol(text, NULL, 10);
}

/*
 * Locks the data directory, and sets *out_fd to the lock file. The file is opened read-only where
 * possible, so that the workers, which inherit the descriptor, cannot write to it.
 */
static int take_lock(int dir_fd, const char *node_dir, int *out_fd, struct ms_err *err)
{
    char text[32];
    int rc = MS_OK;
    pid_t holder;
    int len;
    int write_fd;
    int fd;

    write_fd = openat(dir_fd, LOCK_NAME, O_RDWR | O_CREAT | O_CLOEXEC | O_NOFOLLOW, FILE_MODE);
    fd = write_fd < 0 ? -1 : openat(dir_fd, LOCK_NAME, O_RDONLY | O_CLOEXEC | O_NOFOLLOW);
    if (fd < 0) {
        rc = ms_err_set(err, MS_EIO, errno, "data dir %s: cannot open %s", node_dir, LOCK_NAME);
        goto out;
    }
    if (flock(fd, LOCK_EX | LOCK_NB) != 0 &&
        /* On NFS, locking a read-only descriptor fails with EBADF. Retry with write_fd. */
        (errno != EBADF || dup3(write_fd, fd, O_CLOEXEC) < 0 ||
         flock(fd, LOCK_EX | LOCK_NB) != 0)) {
        if (errno != EWOULDBLOCK) {
            rc = ms_err_set(err, MS_EIO, errno, "cannot lock data dir %s", node_dir);
            goto out;
        }
        holder = read_holder(fd);
        if (holder <= 0 || !process_exits_within(holder, HOLDER_EXIT_MS)) {
            rc = ms_err_set(err, MS_EBUSY, 0, "data dir %s is locked by pid %d", node_dir,
                            (int)holder);
            goto out;
        }
        if (!datadir_wait_for_lock(fd)) {
            rc = ms_err_set(err, MS_EBUSY, 0,
                            "data dir %s is locked: pid %d has exited, but some of its workers "
                            "are still running",
                            node_dir, (int)holder);
            goto out;
        }
    }
    /* The locking is done by flock(), so a disk without space for the pid is not an error. */
    len = snprintf(text, sizeof(text), "%d\n", (int)getpid());
    if ((!ms_file_write_at(write_fd, text, (size_t)len, 0) || ftruncate(write_fd, len) != 0) &&
        !ms_disk_is_shortage(errno)) {
        rc = ms_err_set(err, MS_EIO, errno, "data dir %s: cannot write %s", node_dir, LOCK_NAME);
        goto out;
    }
    *out_fd = fd;
    fd = -1;

out:
    ms_file_close(write_fd);
    ms_file_close(fd);
    return rc;
}

static const char *storage_name(uint32_t storage)
{
    return storage == MS_STORAGE_ROCKSDB ? "rocksdb" : "memory";
}

static const char *raft_log_name(uint32_t raft_log)
{
    return raft_log == MS_RAFT_LOG_ROCKSDB ? "rocksdb" : "wal";
}

static int generate_data_id(uint64_t *out, struct ms_err *err)
{
    uint64_t id;

    do {
        if (getrandom(&id, sizeof(id), 0) != (ssize_t)sizeof(id)) {
            return ms_err_set(err, MS_EIO, errno, "cannot generate a random data id");
        }
    } while (id == 0);
    *out = id;
    return MS_OK;
}

static int write_identity(const struct datadir *datadir, const struct ms_config *config,
                          uint64_t format, bool used, struct ms_err *err)
{
    struct identity identity = {
        .format = format, .id = datadir->id, .data_id = datadir->data_id, .used = used};

    (void)snprintf(identity.storage, sizeof(identity.storage), "%s", storage_name(config->storage));
    (void)snprintf(identity.raft_log, sizeof(identity.raft_log), "%s",
                   raft_log_name(config->raft_log));
    return identity_store(config->node_dir, &identity, err);
}

static int compare_option(const struct ms_config *config, const char *name, const char *found,
                          const char *wanted, struct ms_err *err)
{
    if (strcmp(found, wanted) == 0) {
        return MS_OK;
    }
    return ms_err_set(err, MS_EINVAL, 0,
                      "data dir %s was created with --%s %s, not %s; set --%s to %s, or switch "
                      "with `metastorectl member replace`, or on a single node with "
                      "`metastorectl restore`",
                      config->node_dir, name, found, wanted, name, found);
}

static int compare_identity(const struct identity *found, const struct ms_config *config,
                            struct ms_err *err)
{
    if (found->id != config->id && (found->id != 0 || found->used)) {
        return ms_err_set(err, MS_EINVAL, 0,
                          "data dir %s belongs to --id %" PRIu64 ", not to --id %" PRIu64,
                          config->node_dir, found->id, config->id);
    }
    MS_TRY(compare_option(config, "storage", found->storage, storage_name(config->storage), err));
    return compare_option(config, "raft-log", found->raft_log, raft_log_name(config->raft_log),
                          err);
}

/*
 * Creates the identity file of a new data directory. First syncs all ancestor directories, even
 * those that already existed. Otherwise a power failure could lose the whole data directory,
 * including the Raft log.
 */
static int make_identity(struct datadir *datadir, const struct ms_config *config,
                         struct ms_err *err)
{
    MS_TRY(directories_sync_parents(config->node_dir, err));
    MS_TRY(generate_data_id(&datadir->data_id, err));
    return write_identity(datadir, config, MS_CLUSTER_VERSION_MIN, false, err);
}

/*
 * Fails if a shutdown copy is all that is left of a directory without an identity. storaged
 * would take the directory for a new one, and delete the copy.
 */
static int check_no_orphaned_shutdown_copy(int dir_fd, const char *node_dir, struct ms_err *err)
{
    if (faccessat(dir_fd, MS_NODE_FILE_SHUTDOWN_COPY, F_OK, 0) != 0 ||
        faccessat(dir_fd, MS_NODE_DIR_WAL, F_OK, 0) == 0 ||
        faccessat(dir_fd, MS_NODE_DIR_ROCKS_LOG, F_OK, 0) == 0) {
        return MS_OK;
    }
    return ms_err_set(err, MS_ECORRUPT, 0,
                      "data dir %s has lost its identity and its log; recover its data with "
                      "`metastorectl restore --salvage`, or empty the directory",
                      node_dir);
}

static int check_identity(struct datadir *datadir, const struct ms_config *config,
                          struct ms_err *err)
{
    struct identity_files found;
    int rc = identity_load(datadir->dir_fd, config->node_dir, &found, err);

    if (rc == MS_ENOENT) {
        MS_TRY(check_no_orphaned_shutdown_copy(datadir->dir_fd, config->node_dir, err));
        return make_identity(datadir, config, err);
    }
    MS_TRY(rc);
    /*
     * Sync the directory, because the process that wrote the identity file may have died before it
     * synced the directory.
     */
    if (fsync(datadir->dir_fd) != 0) {
        return ms_err_set(err, MS_EIO, errno, "cannot sync data dir %s", config->node_dir);
    }
    MS_TRY(compare_identity(&found.identity, config, err));
    MS_TRY(identity_repair(config->node_dir, &found, err));
    datadir->data_id = found.identity.data_id;
    datadir->was_used = found.identity.used;
    if (found.identity.id != config->id) {
        MS_TRY(write_identity(datadir, config, found.identity.format, false, err));
    }
    return MS_OK;
}

bool datadir_is_being_restored(const char *node_dir)
{
    return directories_find_entry(node_dir, DATADIR_RESTORE_NAME, NULL) == MS_OK;
}

int datadir_check_not_being_restored(const char *node_dir, struct ms_err *err)
{
    const int rc = directories_find_entry(node_dir, DATADIR_RESTORE_NAME, err);

    if (rc != MS_OK) {
        return rc == MS_ENOENT ? MS_OK : rc;
    }
    return ms_err_set(err, MS_EINVAL, 0,
                      "a restore into data dir %s has not finished; run the restore again, "
                      "or empty the directory to start without the restored data",
                      node_dir);
}

int datadir_lock(const struct ms_config *config, struct datadir *out, struct ms_err *err)
{
    struct datadir opened = {.dir_fd = -1, .lock_fd = -1, .log_lock_fd = -1, .id = config->id};
    struct identity_files found;
    int rc;

    MS_TRY(directories_create(config->node_dir, err));
    opened.dir_fd = open(config->node_dir, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (opened.dir_fd < 0) {
        return ms_err_set(err, MS_EIO, errno, "cannot open data dir %s", config->node_dir);
    }
    /*
     * Check the format version before taking the lock. Taking the lock writes to the directory, and
     * a directory that requires a newer release must not be modified. Other errors are ignored
     * here, because check_identity() reports them later.
     */
    if (identity_load(opened.dir_fd, config->node_dir, &found, err) == MS_EVERSION) {
        rc = MS_EVERSION;
        goto fail;
    }
    MS_TRY_GOTO(fail, take_lock(opened.dir_fd, config->node_dir, &opened.lock_fd, err));
    *out = opened;
    return MS_OK;
fail:
    datadir_close(&opened);
    return rc;
}

int datadir_open(const struct ms_config *config, struct datadir *out, struct ms_err *err)
{
    struct datadir opened = {.dir_fd = -1, .lock_fd = -1, .log_lock_fd = -1};
    int rc;

    MS_TRY(datadir_check_not_being_restored(config->node_dir, err));
    MS_TRY(datadir_lock(config, &opened, err));
    /* A restore may have begun, and died, since the first check. */
    MS_TRY_GOTO(fail, datadir_check_not_being_restored(config->node_dir, err));
    MS_TRY_GOTO(fail, check_identity(&opened, config, err));
    *out = opened;
    return MS_OK;
fail:
    datadir_close(&opened);
    return rc;
}

static int peek_identity(const char *node_dir, struct identity_files *out, struct ms_err *err)
{
    const int dir_fd = open(node_dir, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    int rc;

    if (dir_fd < 0) {
        return ms_err_set(err, errno == ENOENT ? MS_ENOENT : MS_EIO, errno,
                          "cannot open data dir %s", node_dir);
    }
    rc = identity_load(dir_fd, node_dir, out, err);
    (void)close(dir_fd);
    return rc;
}

int datadir_check(const struct ms_config *config, struct ms_err *err)
{
    struct identity_files found;

    MS_TRY(datadir_check_not_being_restored(config->node_dir, err));
    MS_TRY(peek_identity(config->node_dir, &found, err));
    return compare_identity(&found.identity, config, err);
}

/* Takes a shared lock for read-only access. Sets *out to -1 if there is no lock file. */
static int share_lock(int dir_fd, const char *node_dir, int *out, struct ms_err *err)
{
    int fd = ms_file_open(dir_fd, LOCK_NAME, O_RDONLY | O_NOFOLLOW);
    int rc = MS_OK;

    *out = -1;
    if (fd < 0) {
        return errno == ENOENT ? MS_OK
                               : ms_err_set(err, MS_EIO, errno, "data dir %s: cannot open %s",
                                            node_dir, LOCK_NAME);
    }
    if (flock(fd, LOCK_SH | LOCK_NB) == 0) {
        *out = fd;
        return MS_OK;
    }
    rc = errno == EWOULDBLOCK
             ? ms_err_set(err, MS_EBUSY, 0, "data dir %s is in use by a running node, pid %d",
                          node_dir, (int)read_holder(fd))
             : ms_err_set(err, MS_EIO, errno, "cannot lock data dir %s", node_dir);
    (void)close(fd);
    return rc;
}

static int interpret_identity(const struct identity_files *files, const char *node_dir,
                              struct datadir_info *out, struct ms_err *err)
{
    const struct identity *found = &files->identity;

    out->corruption = files->corruption;
    out->is_copy_corrupt = files->is_copy_corrupt;
    out->id = found->id;
    out->data_id = found->data_id;
    out->was_used = found->used;
    out->storage = strcmp(found->storage, storage_name(MS_STORAGE_ROCKSDB)) == 0
                       ? MS_STORAGE_ROCKSDB
                       : MS_STORAGE_MEMORY;
    out->raft_log = strcmp(found->raft_log, raft_log_name(MS_RAFT_LOG_ROCKSDB)) == 0
                        ? MS_RAFT_LOG_ROCKSDB
                        : MS_RAFT_LOG_WAL;
    if (strcmp(found->storage, storage_name(out->storage)) != 0 ||
        strcmp(found->raft_log, raft_log_name(out->raft_log)) != 0) {
        return ms_err_set(err, MS_ECORRUPT, 0, "%s/%s: unsupported storage %s or raft-log %s",
                          node_dir, IDENTITY_NAME, found->storage, found->raft_log);
    }
    return MS_OK;
}

int datadir_inspect(const char *node_dir, struct datadir_info *out, struct ms_err *err)
{
    struct datadir_info info = {.lock_fd = -1};
    struct identity_files found;
    int dir_fd = open(node_dir, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    int rc;

    if (dir_fd < 0) {
        return ms_err_set(err, errno == ENOENT ? MS_ENOENT : MS_EIO, errno,
                          "cannot open data dir %s", node_dir);
    }
    MS_TRY_GOTO(out, share_lock(dir_fd, node_dir, &info.lock_fd, err));
    MS_TRY_GOTO(out, datadir_check_not_being_restored(node_dir, err));
    MS_TRY_GOTO(out, identity_load(dir_fd, node_dir, &found, err));
    MS_TRY_GOTO(out, interpret_identity(&found, node_dir, &info, err));
    *out = info;
    info.lock_fd = -1;
out:
    (void)close(dir_fd);
    ms_file_close(info.lock_fd);
    return rc;
}

int datadir_peek(const char *node_dir, struct datadir_info *out, struct ms_err *err)
{
    struct identity_files found;

    out->lock_fd = -1;
    MS_TRY(peek_identity(node_dir, &found, err));
    return interpret_identity(&found, node_dir, out, err);
}

uint64_t datadir_created_s(const struct datadir *datadir)
{
    struct statx st;
    const int rc = statx(datadir->dir_fd, "", AT_EMPTY_PATH, STATX_BTIME, &st);

    return rc == 0 && (st.stx_mask & STATX_BTIME) != 0 ? (uint64_t)st.stx_btime.tv_sec : 0;
}

int datadir_write_used(const struct datadir *datadir, const struct ms_config *config,
                       struct ms_err *err)
{
    struct identity_files found;
    int rc;

    /*
     * Lock the identity file while it is read and rewritten. storaged also rewrites this file, to
     * raise its format number, and that update must not be lost.
     */
    if (!ms_identity_file_lock(datadir->dir_fd)) {
        return ms_err_set(err, MS_EIO, errno, "cannot lock data dir %s", config->node_dir);
    }
    MS_TRY_GOTO(out, identity_load(datadir->dir_fd, config->node_dir, &found, err));
    rc = write_identity(datadir, config, found.identity.format, true, err);
out:
    (void)flock(datadir->dir_fd, LOCK_UN);
    return rc;
}

int datadir_write_id(struct datadir *datadir, const struct ms_config *config, struct ms_err *err)
{
    datadir->id = config->id;
    return check_identity(datadir, config, err);
}

int datadir_renew_data_id(struct datadir *datadir, const struct ms_config *config,
                          struct ms_err *err)
{
    datadir->was_used = true;
    MS_TRY(generate_data_id(&datadir->data_id, err));
    return datadir_write_used(datadir, config, err);
}

int datadir_reset_identity(struct datadir *datadir, const struct ms_config *config,
                           struct ms_err *err)
{
    datadir->id = 0;
    datadir->was_used = false;
    return make_identity(datadir, config, err);
}

void datadir_remove_memory_dirs(const struct ms_config *config)
{
    struct ms_memdb_dirs dirs;

    ms_memdb_dirs_init(&dirs, config->memory_dir, config->node_dir);
    ms_memdb_dirs_remove(&dirs);
}

void datadir_close(struct datadir *datadir)
{
    ms_file_close(datadir->log_lock_fd);
    ms_file_close(datadir->lock_fd);
    ms_file_close(datadir->dir_fd);
    datadir->log_lock_fd = -1;
    datadir->lock_fd = -1;
    datadir->dir_fd = -1;
}
