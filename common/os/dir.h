/*
 * Iterates over the entries of a directory.
 *
 * Errors are collected and reported by ms_dir_close(), so a caller needs only one error path:
 *
 *     struct ms_dir dir = ms_dir_open(AT_FDCWD, path);
 *
 *     while (ms_dir_next(&dir)) {
 *         MS_TRY_GOTO(out, use(dir.name));
 *     }
 * out:
 *     return ms_dir_close(&dir, rc, path, err);
 */
#ifndef METASTORE_COMMON_OS_DIR_H
#define METASTORE_COMMON_OS_DIR_H

#include <dirent.h>
#include <fcntl.h>

#include "common/base/err.h"

struct ms_dir {
    /*
     * Name of the current directory entry. Valid until this struct is next passed to an ms_dir
     * function.
     */
    const char *name;
    int fd;    /* Descriptor of the directory, for calls such as fstatat(). */
    int error; /* errno of a failure to open or read the directory, or 0. */
    DIR *stream;
};

/*
 * Opens the directory `path`, relative to at_fd as in openat(). Pass "." to list at_fd itself. On
 * failure, the returned struct has its `error` field set, yields no entries and need not be closed.
 */
struct ms_dir ms_dir_open(int at_fd, const char *path);

/* Advances to the next entry, skipping "." and "..". Returns false at the end or after an error. */
bool ms_dir_next(struct ms_dir *dir);

/*
 * Closes the directory. If the `rc` argument is an error, returns it unchanged. Otherwise returns
 * MS_EIO if the directory could not be opened or read, and MS_OK if it could. `label` names the
 * directory in the error message.
 */
int ms_dir_close(struct ms_dir *dir, int rc, const char *label, struct ms_err *err);

/*
 * Removes the files in the directory dir_fd for which matches(name) returns true, or all files if
 * `matches` is NULL. If a removal fails, the function continues, and then returns MS_EIO with the
 * first error. `label` names the directory in the error message.
 */
int ms_dir_remove_files(int dir_fd, bool (*matches)(const char *name), const char *label,
                        struct ms_err *err);

/*
 * Removes the directory `path`, relative to at_fd, and the files in it. It must not be a symbolic
 * link or have subdirectories. Returns MS_OK if it does not exist, and MS_EIO on failure.
 */
int ms_dir_remove(int at_fd, const char *path, struct ms_err *err);

#endif
