/*
 * Temporary directories and small files for tests. Unless noted otherwise, the functions fail the
 * test on any system call error.
 */
#ifndef METASTORE_TESTS_SUPPORT_FILES_H
#define METASTORE_TESTS_SUPPORT_FILES_H

#include <stddef.h>
#include <stdint.h>
#include <sys/types.h>

enum {
    FILES_PATH_BYTES = 512
};

/*
 * Creates an empty directory under parent and writes its path to dst. If parent is NULL, uses
 * $TMPDIR or /tmp.
 */
void files_temp_dir(const char *parent, char *dst, size_t dst_bytes);

/* Removes path recursively. Returns true on success or if path does not exist. */
bool files_remove_tree(const char *path);

/* Copies a directory recursively. */
void files_copy_tree(const char *from, const char *to);

/* Creates or overwrites a file with the given data. */
void files_write(const char *path, const void *data, size_t len_bytes);

/*
 * Returns the file's content with a terminating zero, in a buffer that the caller frees. Stores the
 * length in *len_bytes unless len_bytes is NULL.
 */
char *files_read(const char *path, size_t *len_bytes);

/* Returns the size of a file in bytes. */
off_t files_size(const char *path);

/* Returns true if path exists. Symbolic links are not followed. */
bool files_exist(const char *path);

/*
 * Stores up to max directory entries that end in suffix, sorted by name, and returns their number.
 */
size_t files_list(const char *directory, const char *suffix, char names[][256], size_t max);

/* Formats a path into dst. Fails the test if it does not fit. */
__attribute__((format(printf, 3, 4))) void files_path(char *dst, size_t dst_bytes,
                                                      const char *format, ...);

#endif
