#include "common/memdb/dirs.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>
#include <xxhash.h>

#define DIR_MODE 0700

void ms_memdb_dirs_name(const char *node_dir, char dst[static MS_MEMDB_DIR_NAME_BYTES])
{
    (void)snprintf(dst, MS_MEMDB_DIR_NAME_BYTES, "metastore-%u-%016" PRIx64, (unsigned)geteuid(),
                   XXH3_64bits(node_dir, strlen(node_dir)));
}

void ms_memdb_dirs_init(struct ms_memdb_dirs *dirs, const char *memory_dir, const char *node_dir)
{
    char name[MS_MEMDB_DIR_NAME_BYTES];
    const char *const parents[MS_MEMDB_DIR_COUNT] = {memory_dir, node_dir};
    const char *const names[MS_MEMDB_DIR_COUNT] = {name, MS_MEMDB_FALLBACK_DIR};

    ms_memdb_dirs_name(node_dir, name);
    for (int i = 0; i < MS_MEMDB_DIR_COUNT; i++) {
        (void)snprintf(dirs->state[i], PATH_MAX, "%s/%s", parents[i], names[i]);
        (void)snprintf(dirs->locks[i], PATH_MAX, "%s/%s/" MS_MEMDB_LOCKS_DIR, parents[i], names[i]);
    }
}

/*
 * Removes the group's permissions from a directory. Kubernetes may add those permissions to
 * everything in a volume when it mounts the volume.
 */
static void revoke_group_access(const char *path)
{
    const int fd = open(path, O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC);
    struct stat st;

    if (fd < 0) {
        return;
    }
    if (fstat(fd, &st) == 0 && st.st_uid == geteuid() && (st.st_mode & S_IRWXG) != 0) {
        (void)fchmod(fd, st.st_mode & (S_IRWXU | S_IRWXO));
    }
    (void)close(fd);
}

void ms_memdb_dirs_create(const struct ms_memdb_dirs *dirs, int index)
{
    int fd = -1;

    (void)mkdir(dirs->state[index], DIR_MODE);
    if (index != MS_MEMDB_PRIMARY) {
        revoke_group_access(dirs->state[index]);
    }
    if (ms_memdb_dirs_open_private(AT_FDCWD, dirs->state[index], &fd, NULL) == MS_OK) {
        (void)mkdirat(fd, MS_MEMDB_LOCKS_DIR, DIR_MODE);
        (void)close(fd);
    }
}

void ms_memdb_dirs_remove(const struct ms_memdb_dirs *dirs)
{
    for (int i = 0; i < MS_MEMDB_DIR_COUNT; i++) {
        int fd = -1;

        if (ms_memdb_dirs_open_private(AT_FDCWD, dirs->state[i], &fd, NULL) == MS_OK) {
            /*
             * These calls remove only empty directories. Files that storaged has left are kept,
             * because the next startup may reuse them.
             */
            (void)unlinkat(fd, MS_MEMDB_LOCKS_DIR, AT_REMOVEDIR);
            (void)rmdir(dirs->state[i]);
            (void)close(fd);
        }
    }
}

int ms_memdb_dirs_open_private(int base_fd, const char *name, int *out, struct ms_err *err)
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
