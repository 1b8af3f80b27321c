#include "storaged/engine/memory/state_files.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <unistd.h>

#include "common/memdb/dirs.h"
#include "common/memdb/layout.h"
#include "common/os/dir.h"
#include "common/os/disk.h"
#include "common/os/file.h"
#include "storaged/disk/io.h"
#include "storaged/engine/state_epochs.h"

int state_files_read_text(int fd, char *dst, size_t dst_bytes, struct ms_err *err)
{
    ssize_t got = ms_file_read_at(fd, dst, dst_bytes - 1, 0);

    if (got < 0) {
        return ms_err_set(err, MS_EIO, errno,
                          "cannot read a file in the directory given by --memory-dir");
    }
    dst[got] = '\0';
    return MS_OK;
}

int state_files_owner_text(const struct memory_state_dir_options *options, char *dst,
                           struct ms_err *err)
{
    const int length =
        snprintf(dst, OWNER_BYTES_MAX, "format=1\nrun_id=%" PRIx64 NODE_DIR_LINE "%s\n",
                 options->run_id, options->node_dir);

    if (length < 0 || length >= OWNER_BYTES_MAX) {
        return ms_err_set(err, MS_EINVAL, 0, "path of the data directory is too long");
    }
    return MS_OK;
}

int state_files_lock_owner(int dir_fd, int flags, int *out, struct ms_err *err)
{
    int fd = openat(dir_fd, OWNER_FILE, O_RDWR | O_NOFOLLOW | O_CLOEXEC | flags, 0600);
    struct stat opened;
    struct stat named;
    int rc = MS_OK;

    if (fd < 0) {
        rc = errno == ENOENT ? MS_EAGAIN : ms_disk_is_shortage(errno) ? MS_ENOSPC : MS_EIO;
        return ms_err_set(err, rc, errno, "memory directory: cannot open " OWNER_FILE);
    }
    if (flock(fd, LOCK_EX | LOCK_NB) != 0) {
        rc = ms_err_set(err, errno == EWOULDBLOCK ? MS_EBUSY : MS_EIO, errno,
                        "memory directory: cannot lock " OWNER_FILE);
    } else if (fstat(fd, &opened) != 0 ||
               fstatat(dir_fd, OWNER_FILE, &named, AT_SYMLINK_NOFOLLOW) != 0 ||
               opened.st_ino != named.st_ino) {
        rc = ms_err_set(err, MS_EAGAIN, 0,
                        "memory directory: the file " OWNER_FILE " was replaced while it was being "
                        "locked");
    }
    if (rc != MS_OK) {
        (void)close(fd);
        return rc;
    }
    *out = fd;
    return MS_OK;
}

static bool node_is_gone(int owner_fd)
{
    char text[OWNER_BYTES_MAX];
    char *node_dir;
    struct stat st;

    if (state_files_read_text(owner_fd, text, sizeof(text), NULL) != MS_OK) {
        return false;
    }
    node_dir = strstr(text, NODE_DIR_LINE);
    if (node_dir == NULL) {
        return false;
    }
    node_dir += strlen(NODE_DIR_LINE);
    node_dir[strcspn(node_dir, "\n")] = '\0';
    return node_dir[0] == '/' && stat(node_dir, &st) != 0 && (errno == ENOENT || errno == ENOTDIR);
}

/* Removes the lock files whose state no longer exists. */
static int remove_unused_locks(int dir_fd, struct ms_err *err)
{
    struct ms_dir locks = ms_dir_open(dir_fd, MS_MEMDB_LOCKS_DIR);
    int rc = MS_OK;

    if (locks.error == ENOENT) {
        return MS_OK;
    }
    while (ms_dir_next(&locks)) {
        if (faccessat(dir_fd, locks.name, F_OK, 0) != 0 && errno == ENOENT &&
            unlinkat(locks.fd, locks.name, 0) != 0 && errno != ENOENT) {
            rc = ms_err_set(err, MS_EIO, errno, "memory directory: cannot remove lock file %s",
                            locks.name);
            break;
        }
    }
    return ms_dir_close(&locks, rc, "of the memory engine's lock files", err);
}

int state_files_share_lock(int dir_fd, const char *epoch_name, struct ms_err *err)
{
    char private_path[NAME_BYTES + sizeof("/" MS_MEMDB_LOCK_FILE)];
    char target[sizeof("../" MS_MEMDB_LOCKS_DIR "/") + NAME_BYTES];
    const char *shared_path = target + strlen("../");
    struct stat st;

    (void)snprintf(private_path, sizeof(private_path), "%s/" MS_MEMDB_LOCK_FILE, epoch_name);
    (void)snprintf(target, sizeof(target), "../" MS_MEMDB_LOCKS_DIR "/%s", epoch_name);
    if (fstatat(dir_fd, private_path, &st, AT_SYMLINK_NOFOLLOW) == 0 && S_ISLNK(st.st_mode)) {
        return MS_OK;
    }
    /*
     * Move the lock file, and leave a symbolic link in its place. If storaged dies between the two
     * steps, the state is incomplete and is rebuilt.
     */
    if ((mkdirat(dir_fd, MS_MEMDB_LOCKS_DIR, 0700) != 0 && errno != EEXIST) ||
        renameat(dir_fd, private_path, dir_fd, shared_path) != 0 ||
        symlinkat(target, dir_fd, private_path) != 0) {
        return DISK_IO_ERROR(err, "memory directory: cannot move %s to %s", private_path,
                             shared_path);
    }
    return remove_unused_locks(dir_fd, err);
}

int state_files_clear(int dir_fd, struct ms_err *err)
{
    uint64_t newest;

    MS_TRY(state_epochs_scan(dir_fd, true, 0, &newest, err));
    MS_TRY(remove_unused_locks(dir_fd, err));
    if ((unlinkat(dir_fd, MARKER_FILE, 0) != 0 && errno != ENOENT) ||
        (unlinkat(dir_fd, OWNER_FILE, 0) != 0 && errno != ENOENT)) {
        return ms_err_set(err, MS_EIO, errno, "memory directory: cannot remove the state's files");
    }
    return MS_OK;
}

void state_files_remove_leftovers(const char *parent, const char *own_name)
{
    char prefix[NAME_BYTES];
    struct ms_dir list = ms_dir_open(AT_FDCWD, parent);

    (void)snprintf(prefix, sizeof(prefix), "metastore-%u-", (unsigned)geteuid());
    while (ms_dir_next(&list)) {
        int dir_fd;
        int owner_fd;

        if (strncmp(list.name, prefix, strlen(prefix)) != 0 || strcmp(list.name, own_name) == 0 ||
            ms_memdb_dirs_open_private(list.fd, list.name, &dir_fd, NULL) != MS_OK) {
            continue;
        }
        if (state_files_lock_owner(dir_fd, 0, &owner_fd, NULL) == MS_OK) {
            if (node_is_gone(owner_fd) && state_files_clear(dir_fd, NULL) == MS_OK) {
                (void)unlinkat(dir_fd, MS_MEMDB_LOCKS_DIR, AT_REMOVEDIR);
                (void)unlinkat(list.fd, list.name, AT_REMOVEDIR);
            }
            (void)close(owner_fd);
        }
        (void)close(dir_fd);
    }
    (void)ms_dir_close(&list, MS_OK, "", NULL);
}
