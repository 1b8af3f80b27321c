#include "supervisor/backup/file.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <limits.h>
#include <stdio.h>
#include <string.h>
#include <sys/file.h>
#include <sys/random.h>
#include <sys/stat.h>
#include <unistd.h>

#include "common/os/disk.h"
#include "common/os/file.h"

/*
 * Writeback is started each time this many bytes have been written, after the previous writeback
 * has ended. The final fsync is therefore short, and a large backup does not fill the page cache.
 */
#define WRITE_BEHIND_BYTES (UINT64_C(8) << 20)

static int set_error(const struct backup_file *file, const char *what, struct ms_err *err)
{
    int cause = errno;
    int status = ms_disk_is_shortage(cause) ? MS_ENOSPC : MS_EIO;

    switch (cause) {
    case EEXIST:
        return ms_err_set(err, MS_EEXIST, 0, "%s already exists; a backup never overwrites a file",
                          file->label);
    case ENOENT:
    case ENOTDIR:
        status = MS_ENOENT;
        break;
    case EACCES:
    case EPERM:
    case EROFS:
        status = MS_EPERM;
        break;
    default:
        break;
    }
    return ms_err_set(err, status, cause, "%s %s", what, file->label);
}

/* Returns true if the last call failed only because the file system, such as a share, lacks it. */
static bool is_unsupported(void)
{
    return errno == EPERM || errno == EOPNOTSUPP || errno == ENOSYS || errno == EINVAL;
}

static bool sync_directory(int fd)
{
    return fsync(fd) == 0 || errno == EINVAL || errno == EOPNOTSUPP;
}

int backup_file_check_absent(const char *path, struct ms_err *err)
{
    const struct backup_file file = {.label = path};
    struct stat st;

    if (lstat(path, &st) == 0) {
        errno = EEXIST;
    } else if (errno == ENOENT) {
        /*
         * Nothing exists at `path`. If the parent directory is missing, writing the file reports
         * that error later.
         */
        return MS_OK;
    }
    return set_error(&file, "cannot write", err);
}

static int open_temporary(struct backup_file *file, const char *stem, struct ms_err *err)
{
    uint64_t random;

    /*
     * Use a random number in the temporary name. A pid would not be unique among the machines and
     * containers that share the directory.
     */
    if (getrandom(&random, sizeof(random), 0) != (ssize_t)sizeof(random)) {
        return set_error(file, "cannot choose a temporary name for", err);
    }
    (void)snprintf(file->temporary, sizeof(file->temporary), ".%.200s-%016" PRIx64 ".part", stem,
                   random);
    file->fd = openat(file->dir_fd, file->temporary, O_RDWR | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
    if (file->fd < 0) {
        file->temporary[0] = '\0';
        return set_error(file, "cannot write", err);
    }
    /*
     * The lock shows other processes that the file is not abandoned. If locking fails, another
     * process may remove the file, and backup_file_publish() then returns an error.
     */
    (void)flock(file->fd, LOCK_EX | LOCK_NB);
    return MS_OK;
}

int backup_file_open_in(struct backup_file *file, const char *dir, const char *stem,
                        const char *label, struct ms_err *err)
{
    *file = (struct backup_file){.fd = -1, .label = label};
    file->dir_fd = open(dir, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (file->dir_fd < 0) {
        return set_error(file, "cannot open the directory of", err);
    }
    file->fd = openat(file->dir_fd, ".", O_TMPFILE | O_RDWR | O_CLOEXEC, 0600);
    if (file->fd < 0) {
        if (errno != EOPNOTSUPP && errno != EISDIR && errno != EINVAL) {
            return set_error(file, "cannot write", err);
        }
        MS_TRY(open_temporary(file, stem, err));
    }
    return fchmod(file->fd, 0600) == 0 || is_unsupported() ? MS_OK
                                                           : set_error(file, "cannot write", err);
}

int backup_file_open(struct backup_file *file, const char *path, struct ms_err *err)
{
    const char *slash = strrchr(path, '/');
    const char *name = slash != NULL ? slash + 1 : path;
    char directory[PATH_MAX] = ".";
    int rc;

    *file = (struct backup_file){.dir_fd = -1, .fd = -1, .label = path};
    if (name[0] == '\0') {
        return ms_err_set(err, MS_EINVAL, 0, "%s is a directory path, not a file name", path);
    }
    if (strlen(path) >= sizeof(directory)) {
        errno = ENAMETOOLONG;
        return set_error(file, "cannot write", err);
    }
    if (slash != NULL) {
        (void)snprintf(directory, sizeof(directory), "%.*s", (int)(name - path), path);
    }
    rc = backup_file_open_in(file, directory, name, path, err);
    file->name = name;
    return rc;
}

int backup_file_reserve(const struct backup_file *file, uint64_t size_bytes, struct ms_err *err)
{
    if (fallocate(file->fd, FALLOC_FL_KEEP_SIZE, 0, (off_t)size_bytes) != 0 &&
        ms_disk_is_shortage(errno)) {
        return set_error(file, "cannot write", err);
    }
    return MS_OK;
}

int backup_file_append(struct backup_file *file, const uint8_t *data, size_t len_bytes,
                       struct ms_err *err)
{
    if (!ms_file_write_at(file->fd, data, len_bytes, (off_t)file->size_bytes)) {
        return set_error(file, "cannot write", err);
    }
    file->size_bytes += len_bytes;
    if (file->size_bytes - file->flushing_bytes < WRITE_BEHIND_BYTES) {
        return MS_OK;
    }
    /*
     * Check the result, because the kernel reports a writeback error only once. If this call
     * receives the error, the final fsync does not.
     */
    if (sync_file_range(file->fd, 0, 0, SYNC_FILE_RANGE_WAIT_BEFORE | SYNC_FILE_RANGE_WRITE) != 0 &&
        errno != ENOSYS && errno != EPERM) {
        return set_error(file, "cannot write", err);
    }
    (void)posix_fadvise(file->fd, 0, (off_t)file->flushing_bytes, POSIX_FADV_DONTNEED);
    file->flushing_bytes = file->size_bytes;
    return MS_OK;
}

/*
 * A mounted bucket uploads a file when it is closed, and may reject reads until then. An
 * unnamed file needs none of this, and would not survive it.
 */
static int reopen_temporary(struct backup_file *file, struct ms_err *err)
{
    const int rc = close(file->fd);

    file->fd = rc == 0 ? ms_file_open(file->dir_fd, file->temporary, O_RDONLY | O_NOFOLLOW) : -1;
    if (file->fd < 0) {
        return set_error(file, rc == 0 ? "cannot read" : "cannot write", err);
    }
    /* NFS grants an exclusive lock only to a writer. */
    (void)flock(file->fd, LOCK_SH | LOCK_NB);
    return MS_OK;
}

int backup_file_sync(struct backup_file *file, struct ms_err *err)
{
    if (fsync(file->fd) != 0) {
        return set_error(file, "cannot sync", err);
    }
    (void)posix_fadvise(file->fd, 0, 0, POSIX_FADV_DONTNEED);
    return file->temporary[0] != '\0' ? reopen_temporary(file, err) : MS_OK;
}

/* Gives the temporary file its name, in the safest way that the file system has. Returns 0 or -1.
 */
static int name_temporary(const struct backup_file *file, const char *name)
{
    const int dir_fd = file->dir_fd;
    struct stat st;

    if (linkat(dir_fd, file->temporary, dir_fd, name, 0) == 0 ||
        (is_unsupported() &&
         renameat2(dir_fd, file->temporary, dir_fd, name, RENAME_NOREPLACE) == 0)) {
        return 0;
    }
    if (!is_unsupported()) {
        return -1;
    }
    /* Only a backup that gets the same name at the same moment can be replaced here. */
    if (fstatat(dir_fd, name, &st, AT_SYMLINK_NOFOLLOW) == 0) {
        errno = EEXIST;
    }
    return errno == ENOENT ? renameat(dir_fd, file->temporary, dir_fd, name) : -1;
}

int backup_file_publish(struct backup_file *file, const char *name, struct ms_err *err)
{
    char path[64];
    int rc;

    name = name != NULL ? name : file->name;
    if (file->temporary[0] == '\0') {
        (void)snprintf(path, sizeof(path), "/proc/self/fd/%d", file->fd);
        rc = linkat(AT_FDCWD, path, file->dir_fd, name, AT_SYMLINK_FOLLOW);
    } else {
        rc = name_temporary(file, name);
    }
    if (rc != 0) {
        return set_error(file, "cannot create", err);
    }
    /*
     * Sync the file as well as its directory, so that the file's new link count is durable. A share
     * may reject that for a reader.
     */
    if ((fsync(file->fd) != 0 && errno != EBADF) || !sync_directory(file->dir_fd)) {
        rc = set_error(file, "cannot sync the directory of", err);
        (void)unlinkat(file->dir_fd, name, 0);
        return rc;
    }
    return MS_OK;
}

void backup_file_close(struct backup_file *file)
{
    ms_file_close(file->fd);
    if (file->temporary[0] != '\0') {
        /* This call fails harmlessly if the file has been renamed to its final name. */
        (void)unlinkat(file->dir_fd, file->temporary, 0);
    }
    ms_file_close(file->dir_fd);
    *file = (struct backup_file){.dir_fd = -1, .fd = -1};
}

int backup_file_make_subdir(const char *dir, const char *name, struct ms_err *err)
{
    const struct backup_file file = {.label = dir};
    const int fd = open(dir, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    struct stat parent;
    int rc = MS_OK;

    if (fd < 0 || fstat(fd, &parent) != 0 || mkdirat(fd, name, 0700) != 0) {
        rc = errno == EEXIST ? MS_OK : set_error(&file, "cannot create a directory in", err);
    } else {
        /* Members that share `dir` can be different users. Not every file system has modes. */
        const bool is_done = fchmodat(fd, name, parent.st_mode & (ACCESSPERMS | S_ISVTX), 0) == 0 ||
                             is_unsupported();

        rc = is_done && sync_directory(fd) ? MS_OK
                                           : set_error(&file, "cannot create a directory in", err);
    }
    ms_file_close(fd);
    return rc;
}
