/*
 * A growing buffer with a size limit, which splits its content into lines or gRPC messages.
 */
#ifndef METASTORE_SUPERVISOR_CTL_CLIENT_BUFFER_H
#define METASTORE_SUPERVISOR_CTL_CLIENT_BUFFER_H

#include <stddef.h>

#include "common/base/bytes.h"
#include "common/base/err.h"

/* To initialize a buffer, set limit_bytes and zero all other fields. */
struct buffer {
    size_t limit_bytes; /* Maximum number of unconsumed bytes. */
    uint8_t *data;
    size_t capacity_bytes;
    size_t end; /* The three offsets into `data` always satisfy taken <= searched <= end. */
    /* The bytes between the offset `taken` and this offset are known to contain no newline. */
    size_t searched;
    size_t taken;
};

/*
 * Appends bytes to the buffer. Invalidates all previously returned lines. Returns MS_ERANGE if the
 * limit would be exceeded, or MS_ENOMEM.
 */
int buffer_add(struct buffer *buffer, struct ms_bytes more, struct ms_err *err);

/* Like buffer_add(), for a gRPC message. The caller must write its len_bytes bytes at *out. */
int buffer_add_frame(struct buffer *buffer, size_t len_bytes, uint8_t **out, struct ms_err *err);

/*
 * Appends the result of one read() from fd, and sets *is_at_end at end of file. Returns MS_EIO or
 * an error from buffer_add().
 */
int buffer_read(struct buffer *buffer, int fd, bool *is_at_end, struct ms_err *err);

/*
 * Consumes the next complete line and returns it without the newline. Returns false if there is no
 * complete line.
 */
bool buffer_take_line(struct buffer *buffer, struct ms_bytes *line);

/*
 * Consumes the next complete gRPC message and returns it without its prefix. Returns false if there
 * is no complete message, or if the message is compressed.
 */
bool buffer_take_frame(struct buffer *buffer, struct ms_bytes *message);

/* Returns the remaining bytes without consuming them. Their `data` is never NULL. */
struct ms_bytes buffer_peek(const struct buffer *buffer);

/* Consumes and returns up to max_bytes bytes. */
struct ms_bytes buffer_take(struct buffer *buffer, size_t max_bytes);

/* Consumes and returns all remaining bytes. */
struct ms_bytes buffer_take_rest(struct buffer *buffer);

/* Frees the buffer's memory. */
void buffer_fini(struct buffer *buffer);

#endif
