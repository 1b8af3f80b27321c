#include "supervisor/datadir/log_owner.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <unistd.h>

#include "common/node/files.h"
#include "common/os/file.h"
#include "supervisor/datadir/datadir.h"
#include "supervisor/datadir/directories.h"

#define PREFIX           "metastore-"
#define DATA_ID_DIGITS   16
#define OWNER_PATH_BYTES (PATH_MAX + sizeof(LOG_OWNER_SUFFIX))
#define ID_BYTES         64
#define RECORD_BYTES     (ID_BYTES + PATH_MAX + 1)

struct directory_id {
    char line[ID_BYTES]; /* the first line of an owner file, with its newline */
    bool has_birth_time;
    uint64_t device; /* not written to the owner file, because a reboot can change it */
};

static bool identify(const char *path, struct directory_id *out)
{
    struct statx st;

    if (statx(AT_FDCWD, path, 0, STATX_INO | STATX_BTIME, &st) != 0) {
        return false;
    }
    out->has_birth_time = (st.stx_mask & STATX_BTIME) != 0 && st.stx_btime.tv_sec != 0;
    out->device = (uint64_t)st.stx_dev_major << 32 | st.stx_dev_minor;
    (void)snprintf(out->line, sizeof(out->line), "%" PRIu64 " %" PRId64 ".%09" PRIu32 "\n",
                   (uint64_t)st.stx_ino, out->has_birth_time ? (int64_t)st.stx_btime.tv_sec : 0,
                   out->has_birth_time ? st.stx_btime.tv_nsec : 0);
    return true;
}

/* Returns true if `record`, the content of an owner file, describes the directory at real_path. */
static bool is_owner(const char *record, const struct directory_id *self, const char *real_path)
{
    const size_t id_len = strlen(self->line);
    struct directory_id other;
    char path[PATH_MAX];

    if (strncmp(record, self->line, id_len) != 0) {
        return false;
    }
    (void)snprintf(path, sizeof(path), "%.*s", (int)strcspn(record + id_len, "\n"),
                   record + id_len);
    if (strcmp(path, real_path) == 0) {
        return true;
    }
    /*
     * The path differs from the recorded one. Accept that as a rename only if the creation time is
     * known. The inode number alone could also match a directory on another file system.
     */
    if (!self->has_birth_time) {
        return false;
    }
    /*
     * If the recorded path still holds a directory with the same inode number and creation time,
     * but on another device, this is not a rename. One directory is a file system snapshot of the
     * other, so return false.
     */
    return !identify(path, &other) || strcmp(other.line, self->line) != 0 ||
           other.device == self->device;
}

/*
 * Returns MS_EBUSY if the owner file `fd` shows that the log belongs to a directory other than
 * node_dir. On success, sets `update` to the text to write to the owner file, or to "" if the file
 * is up to date.
 */
static int compare(int fd, const char *owner_path, const char *node_dir,
                   char update[static RECORD_BYTES], struct ms_err *err)
{
    char record[RECORD_BYTES];
    char real_path[PATH_MAX];
    struct directory_id self;
    const ssize_t len = ms_file_read_at(fd, record, sizeof(record) - 1, 0);

    if (len < 0) {
        return ms_err_set(err, MS_EIO, errno, "cannot read %s", owner_path);
    }
    record[len] = '\0';
    if (realpath(node_dir, real_path) == NULL || !identify(real_path, &self)) {
        return ms_err_set(err, MS_EIO, errno, "cannot access %s", node_dir);
    }
    if (len > 0 && !is_owner(record, &self, real_path)) {
        return ms_err_set(
            err, MS_EBUSY, 0,
            "the Raft log in --wal-dir belongs to another data dir. If %s is a copy, "
            "copy it again with cp -aL, and do not give it the original's --wal-dir. If it was moved and the original is gone, delete %s",
            node_dir, owner_path);
    }
    (void)snprintf(update, RECORD_BYTES, "%s%s\n", self.line, real_path);
    if (strcmp(update, record) == 0) {
        update[0] = '\0';
    }
    return MS_OK;
}

bool log_owner_resolve(const char *path, char log_dir[static PATH_MAX])
{
    const char *name;

    if (realpath(path, log_dir) == NULL) {
        return false;
    }
    name = strrchr(log_dir, '/') + 1;
    return strlen(name) == strlen(PREFIX) + DATA_ID_DIGITS &&
           strncmp(name, PREFIX, strlen(PREFIX)) == 0 &&
           strspn(name + strlen(PREFIX), "0123456789abcdef") == DATA_ID_DIGITS;
}

static int lock_log(const char *log_dir, int *lock_fd, struct ms_err *err)
{
    *lock_fd = open(log_dir, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    /* A killed supervisor can still hold this lock after it has released the data directory. */
    if (*lock_fd < 0 ? errno == ENOENT : datadir_wait_for_lock(*lock_fd)) {
        return MS_OK;
    }
    return errno == EINTR
               ? ms_err_set(err, MS_EBUSY, 0, "the Raft log %s is in use by another node", log_dir)
               : ms_err_set(err, MS_EIO, errno, "cannot lock %s", log_dir);
}

/*
 * Overwrites the owner file in place. The first line, which identifies the owning directory, never
 * changes, so a crash during the write cannot corrupt that line.
 */
static int write_record(int fd, const char *owner_path, const char *record, struct ms_err *err)
{
    const size_t len = strlen(record);

    if (!ms_file_write_at(fd, record, len, 0) || ftruncate(fd, (off_t)len) != 0 || fsync(fd) != 0) {
        return ms_err_set(err, MS_EIO, errno, "cannot write %s", owner_path);
    }
    return MS_OK;
}

int log_owner_claim(const char *log_dir, const char *node_dir, int *lock_fd, struct ms_err *err)
{
    char path[OWNER_PATH_BYTES];
    char update[RECORD_BYTES] = "";
    int fd;
    int rc;

    *lock_fd = -1;
    (void)snprintf(path, sizeof(path), "%s" LOG_OWNER_SUFFIX, log_dir);
    fd = open(path, O_RDWR | O_CREAT | O_CLOEXEC | O_NOFOLLOW, 0600);
    /* Lock the file, so that two nodes cannot both claim the log at the same time. */
    if (fd < 0 || flock(fd, LOCK_EX) != 0) {
        rc = ms_err_set(err, MS_EIO, errno, "cannot open %s", path);
        goto out;
    }
    MS_TRY_GOTO(out, compare(fd, path, node_dir, update, err));
    MS_TRY_GOTO(out, lock_log(log_dir, lock_fd, err));
    if (update[0] != '\0') {
        MS_TRY_GOTO(out, write_record(fd, path, update, err));
        *strrchr(path, '/') = '\0';
        rc = datadir_sync(path[0] == '\0' ? "/" : path, err);
    }
out:
    ms_file_close(fd);
    return rc;
}

static int check_link(const char *node_dir, const char *name, struct ms_err *err)
{
    char path[OWNER_PATH_BYTES];
    char log_dir[PATH_MAX];
    char update[RECORD_BYTES];
    int fd;
    int rc;

    (void)snprintf(path, sizeof(path), "%s/%s", node_dir, name);
    if (!log_owner_resolve(path, log_dir)) {
        return MS_OK;
    }
    (void)snprintf(path, sizeof(path), "%s" LOG_OWNER_SUFFIX, log_dir);
    fd = ms_file_open(AT_FDCWD, path, O_RDONLY | O_NOFOLLOW);
    if (fd < 0) {
        return errno == ENOENT ? MS_OK : ms_err_set(err, MS_EIO, errno, "cannot open %s", path);
    }
    rc = compare(fd, path, node_dir, update, err);
    ms_file_close(fd);
    return rc;
}

int log_owner_check(const char *node_dir, struct ms_err *err)
{
    MS_TRY(check_link(node_dir, MS_NODE_DIR_WAL, err));
    return check_link(node_dir, MS_NODE_DIR_ROCKS_LOG, err);
}

bool log_owner_has_path(const char *log_dir, const char *node_dir)
{
    char path[OWNER_PATH_BYTES];
    char record[RECORD_BYTES] = "";
    char *rest = record;
    const char *recorded;
    bool is_read;
    int fd;

    (void)snprintf(path, sizeof(path), "%s" LOG_OWNER_SUFFIX, log_dir);
    fd = ms_file_open(AT_FDCWD, path, O_RDONLY | O_NOFOLLOW);
    is_read = fd >= 0 && ms_file_read_at(fd, record, sizeof(record) - 1, 0) > 0;
    ms_file_close(fd);
    (void)strsep(&rest, "\n");
    recorded = strsep(&rest, "\n");
    return is_read && recorded != NULL && realpath(node_dir, path) != NULL &&
           strcmp(recorded, path) == 0;
}

int log_owner_remove_log(const char *log_dir, struct ms_err *err)
{
    char path[OWNER_PATH_BYTES];

    MS_TRY(directories_remove(log_dir, err));
    (void)snprintf(path, sizeof(path), "%s" LOG_OWNER_SUFFIX, log_dir);
    return directories_remove(path, err);
}
