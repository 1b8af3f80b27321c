/*
 * The content of a file in the disk model. All functions abort the program if they fail.
 */
#ifndef METASTORE_TESTS_FAULTS_CONTENT_H
#define METASTORE_TESTS_FAULTS_CONTENT_H

#include <stdint.h>
#include <sys/types.h>

#define PAGE_BYTES 4096u

/* The zeros at the end take no memory, because some files are huge and sparse. */
struct content {
    uint8_t *data;
    size_t bytes;
    size_t stored_bytes;
    size_t capacity;
};

/* Sets the length. New bytes are zero. */
void content_resize(struct content *content, size_t bytes);

/* Makes the content up to `end` accessible in content->data, which the caller frees. */
void content_store(struct content *content, size_t end);

/* Writes a sparse file by skipping all-zero pages. `flags` and `mode` are passed to open(). */
void content_save(const char *path, int flags, mode_t mode, const struct content *content);

/* Reads a regular file of the given length. */
void content_load(struct content *content, const char *path, size_t bytes);

/* Reads the target of a symbolic link, which has the given length. */
void content_load_link(struct content *content, const char *path, size_t bytes);

#endif
