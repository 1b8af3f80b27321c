/*
 * Wraps readdir(), which reports an error only through errno.
 */
#include "common/os/dir.h"

#include <errno.h>
#include <string.h>
#include <unistd.h>

#include "common/os/file.h"

struct ms_dir ms_dir_open(int at_fd, const char *path)
{
    struct ms_dir dir = {.fd = openat(at_fd, path, O_RDONLY | O_DIRECTORY | O_CLOEXEC)};

    dir.stream = dir.fd < 0 ? NULL : fdopendir(dir.fd);
    if (dir.stream == NULL) {
        dir.error = errno;
        ms_file_close(dir.fd);
        dir.fd = -1;
    }
    return dir;
}

bool ms_dir_next(struct ms_dir *dir)
{
    while (dir->error == 0) {
        const struct dirent *entry;

        errno = 0;
        entry = readdir(dir->stream);
        if (entry == NULL) {
            dir->error = errno;
            break;
        }
        if (strcmp(entry->d_name, ".") != 0 && strcmp(entry->d_name, "..") != 0) {
            dir->name = entry->d_name;
            return true;
        }
    }
    return false;
}

int ms_dir_close(struct ms_dir *dir, int rc, const char *label, struct ms_err *err)
{
    if (dir->stream != NULL) {
        (void)closedir(dir->stream);
    }
    if (rc == MS_OK && dir->error != 0) {
        return ms_err_set(err, MS_EIO, dir->error, "cannot read directory %s", label);
    }
    return rc;
}

int ms_dir_remove_files(int dir_fd, bool (*matches)(const char *name), const char *label,
                        struct ms_err *err)
{
    struct ms_dir dir = ms_dir_open(dir_fd, ".");
    int rc = MS_OK;

    while (ms_dir_next(&dir)) {
        if ((matches == NULL || matches(dir.name)) && unlinkat(dir_fd, dir.name, 0) != 0 &&
            errno != ENOENT) {
            rc = ms_err_set(err, MS_EIO, errno, "cannot remove %s/%s", label, dir.name);
            err = NULL; /* Remove the other files too, but report the first failure. */
        }
    }
    return ms_dir_close(&dir, rc, label, err);
}

int ms_dir_remove(int at_fd, const char *path, struct ms_err *err)
{
    const int fd = openat(at_fd, path, O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC);
    int rc;

    if (fd < 0) {
        return errno == ENOENT ? MS_OK : ms_err_set(err, MS_EIO, errno, "cannot open %s", path);
    }
    rc = ms_dir_remove_files(fd, NULL, path, err);
    (void)close(fd);
    MS_TRY(rc);
    if (unlinkat(at_fd, path, AT_REMOVEDIR) != 0 && errno != ENOENT) {
        return ms_err_set(err, MS_EIO, errno, "cannot remove %s", path);
    }
    return MS_OK;
}
