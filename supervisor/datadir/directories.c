#include "supervisor/datadir/directories.h"

#include <assert.h>
#include <errno.h>
#include <fcntl.h>
#include <ftw.h>
#include <limits.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "common/os/file.h"
#include "supervisor/datadir/datadir.h"

#define DIR_MODE 0700

/*
 * Syncs a directory. Does nothing if opening the directory fails with EACCES. This program can read
 * every directory that it creates, so an unreadable directory existed before and needs no sync.
 */
int datadir_sync(const char *path, struct ms_err *err)
{
    int fd = open(path, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    int rc = MS_OK;

    if (fd < 0 && errno == EACCES) {
        return MS_OK;
    }
    if (fd < 0 || fsync(fd) != 0) {
        rc = ms_err_set(err, MS_EIO, errno, "cannot sync directory %s", path);
    }
    ms_file_close(fd);
    return rc;
}

static int make_dir(const char *path, struct ms_err *err)
{
    if (mkdir(path, DIR_MODE) != 0 && errno != EEXIST) {
        return ms_err_set(err, MS_EIO, errno, "cannot create data dir %s", path);
    }
    return MS_OK;
}

/* Calls visit for each ancestor directory of dir except "/", from the top down. */
static int visit_parents(const char *dir, int (*visit)(const char *path, struct ms_err *err),
                         struct ms_err *err)
{
    char path[MS_CONFIG_PATH_BYTES];

    assert(dir[0] == '/' && strlen(dir) < sizeof(path));
    (void)snprintf(path, sizeof(path), "%s", dir);
    for (char *p = path + 1; *p != '\0'; p++) {
        if (*p == '/') {
            *p = '\0';
            MS_TRY(visit(path, err));
            *p = '/';
        }
    }
    return MS_OK;
}

int directories_create(const char *dir, struct ms_err *err)
{
    MS_TRY(visit_parents(dir, make_dir, err));
    return make_dir(dir, err);
}

int directories_sync_parents(const char *dir, struct ms_err *err)
{
    MS_TRY(datadir_sync("/", err));
    return visit_parents(dir, datadir_sync, err);
}

static int remove_one(const char *path, const struct stat *st, int type, struct FTW *walk)
{
    (void)st;
    (void)type;
    (void)walk;
    return remove(path);
}

int directories_remove(const char *path, struct ms_err *err)
{
    if (nftw(path, remove_one, 16, FTW_DEPTH | FTW_PHYS) != 0 && errno != ENOENT) {
        return ms_err_set(err, MS_EIO, errno, "cannot remove %s", path);
    }
    return MS_OK;
}

int directories_find_entry(const char *dir, const char *name, struct ms_err *err)
{
    char path[PATH_MAX];
    struct stat st;

    if (snprintf(path, sizeof(path), "%s/%s", dir, name) >= (int)sizeof(path)) {
        return MS_ENOENT;
    }
    if (lstat(path, &st) == 0) {
        return MS_OK;
    }
    /* An unusable path gets a better message when the directory is opened. */
    return errno == ENOENT || errno == ENOTDIR || errno == EACCES || errno == ENAMETOOLONG
               ? MS_ENOENT
               : ms_err_set(err, MS_EIO, errno, "cannot access %s", path);
}
