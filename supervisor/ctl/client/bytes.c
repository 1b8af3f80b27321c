#include "supervisor/ctl/client/bytes.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <unistd.h>

#include "common/base/array.h"
#include "common/base/be.h"

#define READ_BYTES 65536

struct bytes bytes_of(const char *text)
{
    return text != NULL ? (struct bytes){text, strlen(text)} : (struct bytes){"", 0};
}

struct bytes bytes_of_span(struct ms_bytes span)
{
    return (struct bytes){span.data != NULL ? (const char *)span.data : "", span.len_bytes};
}

struct ms_bytes bytes_to_span(struct bytes bytes)
{
    return (struct ms_bytes){(const uint8_t *)bytes.data, bytes.len_bytes};
}

int bytes_compare(struct bytes left, struct bytes right)
{
    const int order = memcmp(left.data, right.data, MIN(left.len_bytes, right.len_bytes));

    return order != 0 ? order
                      : (left.len_bytes > right.len_bytes) - (left.len_bytes < right.len_bytes);
}

int bytes_copy(struct bytes *copy, struct bytes bytes, struct ms_err *err)
{
    char *data = malloc(bytes.len_bytes + 1);

    if (data == NULL) {
        return ms_err_set(err, MS_ENOMEM, 0, "out of memory");
    }
    *(char *)mempcpy(data, bytes.data, bytes.len_bytes) = '\0';
    bytes_free(copy);
    *copy = (struct bytes){data, bytes.len_bytes};
    return MS_OK;
}

void bytes_free(struct bytes *copy)
{
    free((void *)copy->data);
    *copy = (struct bytes){NULL, 0};
}

int buffer_extend(struct buffer *buffer, size_t len_bytes, char **out, struct ms_err *err)
{
    if (buffer->taken > 0) {
        buffer->end -= buffer->taken;
        buffer->searched -= buffer->taken;
        memmove(buffer->data, buffer->data + buffer->taken, buffer->end);
        buffer->taken = 0;
    }
    if (len_bytes > buffer->limit_bytes - buffer->end) {
        return ms_err_set(err, MS_ERANGE, 0, "input exceeds the limit of %zu bytes",
                          buffer->limit_bytes);
    }
    if (MS_ARRAY_RESERVE(&buffer->data, &buffer->capacity_bytes, buffer->end + len_bytes + 1) !=
        MS_OK) {
        return ms_err_set(err, MS_ENOMEM, 0, "out of memory");
    }
    *out = buffer->data + buffer->end;
    buffer->end += len_bytes;
    return MS_OK;
}

int buffer_add(struct buffer *buffer, struct bytes more, struct ms_err *err)
{
    char *dst = NULL;
    const int rc = buffer_extend(buffer, more.len_bytes, &dst, err);

    if (dst != NULL) {
        memcpy(dst, more.data, more.len_bytes);
    }
    return rc;
}

int buffer_read(struct buffer *buffer, int fd, bool *is_at_end, struct ms_err *err)
{
    char chunk[READ_BYTES];
    const ssize_t got = TEMP_FAILURE_RETRY(read(fd, chunk, sizeof(chunk)));

    if (got < 0) {
        return ms_err_set(err, MS_EIO, errno, "cannot read the input");
    }
    *is_at_end = got == 0;
    return buffer_add(buffer, (struct bytes){chunk, (size_t)got}, err);
}

bool buffer_take_line(struct buffer *buffer, struct bytes *line)
{
    const size_t left_bytes = buffer->end - buffer->searched;
    const char *end =
        left_bytes > 0 ? memchr(buffer->data + buffer->searched, '\n', left_bytes) : NULL;

    if (end == NULL) {
        buffer->searched = buffer->end;
        return false;
    }
    line->data = buffer->data + buffer->taken;
    line->len_bytes = (size_t)(end - line->data);
    buffer->taken += line->len_bytes + 1;
    buffer->searched = buffer->taken;
    return true;
}

bool buffer_take_frame(struct buffer *buffer, struct bytes *message)
{
    const struct bytes rest = buffer_peek(buffer);
    size_t len_bytes;

    if (rest.len_bytes < BUFFER_FRAME_BYTES || rest.data[0] != 0) {
        return false;
    }
    len_bytes = ms_be_get_u32((const uint8_t *)rest.data + 1);
    if (len_bytes > rest.len_bytes - BUFFER_FRAME_BYTES) {
        return false;
    }
    (void)buffer_take(buffer, BUFFER_FRAME_BYTES);
    *message = buffer_take(buffer, len_bytes);
    return true;
}

struct bytes buffer_peek(const struct buffer *buffer)
{
    return (struct bytes){buffer->data != NULL ? buffer->data + buffer->taken : "",
                          buffer->end - buffer->taken};
}

struct bytes buffer_take(struct buffer *buffer, size_t max_bytes)
{
    struct bytes part = buffer_peek(buffer);

    part.len_bytes = MIN(part.len_bytes, max_bytes);
    buffer->taken += part.len_bytes;
    buffer->searched = MAX(buffer->searched, buffer->taken);
    return part;
}

struct bytes buffer_take_rest(struct buffer *buffer)
{
    return buffer_take(buffer, SIZE_MAX);
}

void buffer_fini(struct buffer *buffer)
{
    free(buffer->data);
}
