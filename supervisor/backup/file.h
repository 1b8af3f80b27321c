/*
 * Writes a new file atomically and durably, with mode 0600.
 *
 * The file is created with O_TMPFILE and gets its name only when it is complete and durable. If the
 * file system does not support O_TMPFILE, it is called .STEM-RANDOM.part until then, and is locked
 * with flock() so that an abandoned file can be recognized. An existing file is never replaced.
 *
 * All functions block. Their error messages name the file.
 *
 *   MS_EEXIST  The name is taken. The existing file was not modified.
 *   MS_ENOSPC  Out of disk space, over quota, or over the file size limit.
 *   MS_ENOENT  The directory does not exist.
 *   MS_EPERM   The directory is not writable.
 *   MS_EIO     Any other failure.
 */
#ifndef METASTORE_SUPERVISOR_BACKUP_FILE_H
#define METASTORE_SUPERVISOR_BACKUP_FILE_H

#include <limits.h>
#include <stddef.h>
#include <stdint.h>

#include "common/base/err.h"

/* A file that is being written. The caller may read from the two descriptors. */
struct backup_file {
    int dir_fd; /* dir_fd and fd are -1 when not open. */
    int fd;
    const char *label; /* Names the file in error messages. */
    const char *name;  /* The final name, if it was known when the file was opened. */
    uint64_t size_bytes;
    uint64_t flushing_bytes;      /* Offset up to which writeback has been started. */
    char temporary[NAME_MAX + 1]; /* Temporary file name, or "" if the file is unnamed. */
};

/*
 * Opens a new file that backup_file_publish() will name `path`. `path` is borrowed. Call
 * backup_file_close() even after an error.
 */
int backup_file_open(struct backup_file *file, const char *path, struct ms_err *err);

/*
 * Like backup_file_open(), for a file in `dir` whose name is not known yet. `stem` becomes part of
 * the temporary name, if one is needed. `label` is borrowed, and names the file in error messages.
 */
int backup_file_open_in(struct backup_file *file, const char *dir, const char *stem,
                        const char *label, struct ms_err *err);

/* Allocates disk space if the file system can, so that a full disk is detected early. */
int backup_file_reserve(const struct backup_file *file, uint64_t size_bytes, struct ms_err *err);

/* Appends bytes to the file. */
int backup_file_append(struct backup_file *file, const uint8_t *data, size_t len_bytes,
                       struct ms_err *err);

/*
 * Ends the writing, and makes the contents durable. It evicts them from the page cache, so that
 * reads use the disk. file->fd may change, and can be read only afterwards.
 */
int backup_file_sync(struct backup_file *file, struct ms_err *err);

/*
 * Durably gives the file its final name. Call backup_file_sync() first. Pass NULL for `name` if the
 * file was opened with backup_file_open(). After MS_EEXIST, the caller may try another name.
 */
int backup_file_publish(struct backup_file *file, const char *name, struct ms_err *err);

/* Closes the file, and removes it unless it was published. */
void backup_file_close(struct backup_file *file);

/*
 * Returns MS_OK if nothing exists at path. Returns MS_EEXIST if something does, MS_ENOENT if a path
 * component is not a directory, and MS_EPERM or MS_EIO if the check fails.
 */
int backup_file_check_absent(const char *path, struct ms_err *err);

/* Durably creates the directory `name` in `dir`, with the permissions of `dir`, unless it exists.
 */
int backup_file_make_subdir(const char *dir, const char *name, struct ms_err *err);

#endif
