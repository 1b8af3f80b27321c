/*
 * bytes: keys and values, which may be anything; and a bounded buffer that collects them.
 */
#ifndef METASTORE_SUPERVISOR_CTL_CLIENT_BYTES_H
#define METASTORE_SUPERVISOR_CTL_CLIENT_BYTES_H

#include <stdbool.h>
#include <stddef.h>

#include "common/err.h"

/* Borrowed. data is never NULL. */
struct bytes {
    const char *data;
    size_t len_bytes;
};

/* A C string without its end; NULL stands for the empty one. */
struct bytes bytes_of(const char *text);

/* The order of keys, as memcmp tells it. */
int bytes_compare(struct bytes left, struct bytes right);

/* Begins as all zero but for its limit. */
struct buffer {
    size_t limit_bytes; /* of what is added and not taken */
    char *data;
    size_t capacity_bytes;
    size_t end;      /* offsets into data: taken <= searched <= end */
    size_t searched; /* up to here there is no line end */
    size_t taken;
};

/* MS_ERANGE: beyond the limit; MS_ENOMEM. Whatever was taken before is invalid afterwards. */
int buffer_add(struct buffer *buffer, struct bytes more, struct ms_err *err);

/* Adds what one read() gives. Errors as above, or MS_EIO. */
int buffer_read(struct buffer *buffer, int fd, bool *is_at_end, struct ms_err *err);

/* Takes the next complete line, without its end. False: there is none. */
bool buffer_take_line(struct buffer *buffer, struct bytes *line);

/* Takes all that is left. */
struct bytes buffer_take_rest(struct buffer *buffer);

void buffer_fini(struct buffer *buffer);

#endif
