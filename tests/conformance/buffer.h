/*
 * A growable text buffer. The test driver exits if it runs out of memory.
 */
#ifndef METASTORE_TESTS_CONFORMANCE_BUFFER_H
#define METASTORE_TESTS_CONFORMANCE_BUFFER_H

#include <stddef.h>

/* Allocates memory, and exits the program on failure. */
void *buffer_alloc(size_t len_bytes);

/* Reallocates memory, and exits the program on failure. */
void *buffer_realloc(void *memory, size_t len_bytes);

/* A zeroed struct is an empty buffer. `text` is either NULL or NUL-terminated. */
struct buffer {
    char *text;
    size_t len;
    size_t capacity;
};

/* Appends formatted text. */
void buffer_add(struct buffer *buffer, const char *format, ...)
    __attribute__((format(printf, 2, 3)));

/* Appends len_bytes bytes. */
void buffer_add_bytes(struct buffer *buffer, const char *bytes, size_t len_bytes);
/* Appends each line of src, indented by two spaces and terminated by a newline. */
void buffer_add_indented(struct buffer *buffer, const struct buffer *src);

/* Returns the contents as a string, which is never NULL. */
const char *buffer_text(const struct buffer *buffer);

/* Frees the contents and empties the buffer. */
void buffer_fini(struct buffer *buffer);

#endif
