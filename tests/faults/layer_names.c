/*
 * Interposes on the calls that create directories, and that rename or remove directory entries.
 */
/*
 * With _FORTIFY_SOURCE, libc's headers would define wrappers for the functions that this file
 * replaces.
 */
#undef _FORTIFY_SOURCE

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <unistd.h>

#include "tests/faults/layer_private.h"

static int do_rename(int from_fd, const char *from, int to_fd, const char *to)
{
    struct layer_location old;
    struct layer_location new;
    int result = -1;

    if (layer_journal == NULL) {
        return (int)syscall(SYS_renameat2, from_fd, from, to_fd, to, 0);
    }
    (void)pthread_mutex_lock(&layer_lock);
    if (!layer_locate(from_fd, from, &old) || !layer_locate(to_fd, to, &new) ||
        old.dir != new.dir) {
        result = (int)syscall(SYS_renameat2, from_fd, from, to_fd, to, 0);
    } else if (!layer_should_fail(CALL_RENAME)) {
        struct stat st;
        struct op *op = fstatat(from_fd, from, &st, AT_SYMLINK_NOFOLLOW) == 0
                            ? layer_record(OP_RENAME, NULL, 0)
                            : NULL;

        result = (int)syscall(SYS_renameat2, from_fd, from, to_fd, to, 0);
        if (op != NULL) {
            layer_set_names(op, &old, new.name);
        }
    }
    (void)pthread_mutex_unlock(&layer_lock);
    return result;
}

int rename(const char *from, const char *to)
{
    return do_rename(AT_FDCWD, from, AT_FDCWD, to);
}

int renameat(int from_fd, const char *from, int to_fd, const char *to)
{
    return do_rename(from_fd, from, to_fd, to);
}

static int do_remove(int dir_fd, const char *path, int flags)
{
    struct layer_location place;
    int result = -1;

    if (layer_journal == NULL) {
        return (int)syscall(SYS_unlinkat, dir_fd, path, flags);
    }
    (void)pthread_mutex_lock(&layer_lock);
    if (!layer_locate(dir_fd, path, &place)) {
        result = (int)syscall(SYS_unlinkat, dir_fd, path, flags);
    } else if (!layer_should_fail(CALL_REMOVE)) {
        struct stat st;
        bool is_dir = fstatat(dir_fd, path, &st, AT_SYMLINK_NOFOLLOW) == 0 && S_ISDIR(st.st_mode);

        /* A call that the kernel rejects changes nothing and is not recorded. */
        if (is_dir == ((flags & AT_REMOVEDIR) != 0) && st.st_ino != 0) {
            size_t before = layer_journal->op_count;
            struct op *op = layer_record(OP_REMOVE, NULL, 0);

            layer_set_names(op, &place, NULL);
            result = (int)syscall(SYS_unlinkat, dir_fd, path, flags);
            if (result != 0) {
                layer_journal->op_count = before;
            }
        } else {
            result = (int)syscall(SYS_unlinkat, dir_fd, path, flags);
        }
    }
    (void)pthread_mutex_unlock(&layer_lock);
    return result;
}

int unlink(const char *path)
{
    return do_remove(AT_FDCWD, path, 0);
}

int unlinkat(int dir_fd, const char *path, int flags)
{
    return do_remove(dir_fd, path, flags);
}

int rmdir(const char *path)
{
    return do_remove(AT_FDCWD, path, AT_REMOVEDIR);
}

static int do_mkdir(int dir_fd, const char *path, mode_t mode)
{
    struct layer_location place;
    struct stat st;
    int result = -1;

    if (layer_journal == NULL) {
        return (int)syscall(SYS_mkdirat, dir_fd, path, mode);
    }
    (void)pthread_mutex_lock(&layer_lock);
    if (!layer_locate(dir_fd, path, &place) ||
        fstatat(dir_fd, path, &st, AT_SYMLINK_NOFOLLOW) == 0) {
        result = (int)syscall(SYS_mkdirat, dir_fd, path, mode);
    } else if (!layer_should_fail(CALL_MKDIR)) {
        struct op *op = layer_record(OP_MKDIR, NULL, 0);

        layer_set_names(op, &place, NULL);
        result = (int)syscall(SYS_mkdirat, dir_fd, path, mode);
        if (result == 0 && fstatat(dir_fd, path, &st, AT_SYMLINK_NOFOLLOW) == 0) {
            op->file = journal_register_file(layer_journal, st.st_dev, st.st_ino, true);
        }
    }
    (void)pthread_mutex_unlock(&layer_lock);
    return result;
}

int mkdir(const char *path, mode_t mode)
{
    return do_mkdir(AT_FDCWD, path, mode);
}

int mkdirat(int dir_fd, const char *path, mode_t mode)
{
    return do_mkdir(dir_fd, path, mode);
}
