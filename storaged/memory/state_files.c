#include "storaged/memory/state_files.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <unistd.h>

#include "common/dir.h"
#include "common/file.h"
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

int state_files_open_private(int base_fd, const char *name, int *out, struct ms_err *err)
{
    int fd = openat(base_fd, name, O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC);
    struct stat st;

    if (fd < 0) {
        return ms_err_set(err, errno == ENOENT ? MS_ENOENT : MS_EPERM, errno, "cannot open %s",
                          name);
    }
    if (fstat(fd, &st) != 0 || st.st_uid != geteuid() || (st.st_mode & 077) != 0) {
        (void)close(fd);
        return ms_err_set(err, MS_EPERM, 0, "%s is accessible to other users", name);
    }
    *out = fd;
    return MS_OK;
}

int state_files_lock_owner(int dir_fd, int flags, int *out, struct ms_err *err)
{
    int fd = openat(dir_fd, OWNER_FILE, O_RDWR | O_NOFOLLOW | O_CLOEXEC | flags, 0600);
    struct stat opened;
    struct stat named;
    int rc = MS_OK;

    if (fd < 0) {
        rc = errno == ENOENT ? MS_EAGAIN : errno == ENOSPC ? MS_ENOSPC : MS_EIO;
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

int state_files_remove(int base_fd, int dir_fd, const char *name, struct ms_err *err)
{
    uint64_t newest;
    int rc = state_epochs_scan(dir_fd, true, 0, &newest, err);

    if (rc != MS_OK) {
        return rc;
    }
    if ((unlinkat(dir_fd, MARKER_FILE, 0) != 0 && errno != ENOENT) ||
        (unlinkat(dir_fd, OWNER_FILE, 0) != 0 && errno != ENOENT) ||
        unlinkat(base_fd, name, AT_REMOVEDIR) != 0) {
        return ms_err_set(err, MS_EIO, errno, "memory directory: cannot remove %s", name);
    }
    return MS_OK;
}

void state_files_remove_leftovers(int parent_fd, const char *own_name)
{
    char prefix[NAME_BYTES];
    struct ms_dir list = ms_dir_open(parent_fd, ".");

    (void)snprintf(prefix, sizeof(prefix), "metastore-%u-", (unsigned)geteuid());
    while (ms_dir_next(&list)) {
        int dir_fd;
        int owner_fd;

        if (strncmp(list.name, prefix, strlen(prefix)) != 0 || strcmp(list.name, own_name) == 0 ||
            state_files_open_private(parent_fd, list.name, &dir_fd, NULL) != MS_OK) {
            continue;
        }
        if (state_files_lock_owner(dir_fd, 0, &owner_fd, NULL) == MS_OK) {
            if (node_is_gone(owner_fd)) {
                (void)state_files_remove(parent_fd, dir_fd, list.name, NULL);
            }
            (void)close(owner_fd);
        }
        (void)close(dir_fd);
    }
    (void)ms_dir_close(&list, MS_OK, "", NULL);
}
