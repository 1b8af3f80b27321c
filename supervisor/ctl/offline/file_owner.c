#include "supervisor/ctl/offline/file_owner.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "common/os/dir.h"
#include "common/os/file.h"

/* Changes the owner of one file or directory, and returns an open descriptor for it in *out_fd. */
static int chown_one(int dir_fd, const char *name, const struct stat *owner, int *out_fd,
                     struct ms_err *err)
{
    int fd = openat(dir_fd, name, O_RDONLY | O_NOFOLLOW | O_CLOEXEC);

    if (fd < 0 || fchown(fd, owner->st_uid, owner->st_gid) != 0 || fsync(fd) != 0) {
        int rc = ms_err_set(err, MS_EIO, errno, "cannot change the owner of %s to user %u", name,
                            owner->st_uid);

        ms_file_close(fd);
        return rc;
    }
    *out_fd = fd;
    return MS_OK;
}

static int chown_tree(int dir_fd, const char *name, const struct stat *owner, struct ms_err *err)
{
    struct ms_dir dir;
    struct stat st;
    int fd;
    int rc = MS_OK;

    if (fstatat(dir_fd, name, &st, AT_SYMLINK_NOFOLLOW) == 0 && S_ISLNK(st.st_mode)) {
        return fchownat(dir_fd, name, owner->st_uid, owner->st_gid, AT_SYMLINK_NOFOLLOW) == 0
                   ? MS_OK
                   : ms_err_set(err, MS_EIO, errno, "cannot change the owner of %s", name);
    }
    MS_TRY(chown_one(dir_fd, name, owner, &fd, err));
    dir = ms_dir_open(fd, ".");
    (void)close(fd);
    if (dir.error == ENOTDIR) {
        return MS_OK;
    }
    while (ms_dir_next(&dir)) {
        if (strcmp(dir.name, "lost+found") != 0) {
            MS_TRY_GOTO(out, chown_tree(dir.fd, dir.name, owner, err));
        }
    }
out:
    return ms_dir_close(&dir, rc, name, err);
}

int file_owner_set(const char *path, size_t present_bytes, const struct stat *owner,
                   struct ms_err *err)
{
    char text[PATH_MAX];
    char *rest = text + present_bytes;
    char *name;
    int rc = MS_OK;
    int dir_fd;

    if (geteuid() != 0 || owner->st_uid == 0) {
        return MS_OK;
    }
    (void)snprintf(text, sizeof(text), "%.*s", (int)present_bytes, path);
    dir_fd = open(text, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (dir_fd < 0) {
        return ms_err_set(err, MS_EIO, errno, "cannot open %s", text);
    }
    (void)snprintf(rest, sizeof(text) - present_bytes, "%s", path + present_bytes);
    rest += strspn(rest, "/");
    while ((name = strsep(&rest, "/")) != NULL) {
        int fd = -1;

        rc = rest == NULL ? chown_tree(dir_fd, name[0] != '\0' ? name : ".", owner, err)
                          : chown_one(dir_fd, name, owner, &fd, err);
        (void)close(dir_fd);
        dir_fd = fd;
        if (rc != MS_OK) {
            break;
        }
    }
    ms_file_close(dir_fd);
    return rc;
}
