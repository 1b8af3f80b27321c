#include "supervisor/ctl/client/buffer.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <unistd.h>

#include "common/base/array.h"
#include "common/base/be.h"

#define READ_BYTES 65536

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

int buffer_add(struct buffer *buffer, struct ms_bytes more, struct ms_err *err)
{
    char *dst = NULL;
    const int rc = buffer_extend(buffer, more.len_bytes, &dst, err);

    if (dst != NULL) {
        memcpy(dst, ms_bytes_chars(more), more.len_bytes);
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
    return buffer_add(buffer, ms_bytes_of(chunk, (size_t)got), err);
}

bool buffer_take_line(struct buffer *buffer, struct ms_bytes *line)
{
    const size_t left_bytes = buffer->end - buffer->searched;
    const char *end =
        left_bytes > 0 ? memchr(buffer->data + buffer->searched, '\n', left_bytes) : NULL;

    if (end == NULL) {
        buffer->searched = buffer->end;
        return false;
    }
    *line = ms_bytes_of(buffer->data + buffer->taken, (size_t)(end - buffer->data) - buffer->taken);
    buffer->taken += line->len_bytes + 1;
    buffer->searched = buffer->taken;
    return true;
}

bool buffer_take_frame(struct buffer *buffer, struct ms_bytes *message)
{
    const struct ms_bytes rest = buffer_peek(buffer);
    size_t len_bytes;

    if (rest.len_bytes < BUFFER_FRAME_BYTES || rest.data[0] != 0) {
        return false;
    }
    len_bytes = ms_be_get_u32(rest.data + 1);
    if (len_bytes > rest.len_bytes - BUFFER_FRAME_BYTES) {
        return false;
    }
    (void)buffer_take(buffer, BUFFER_FRAME_BYTES);
    *message = buffer_take(buffer, len_bytes);
    return true;
}

struct ms_bytes buffer_peek(const struct buffer *buffer)
{
    return ms_bytes_of(buffer->data != NULL ? buffer->data + buffer->taken : "",
                       buffer->end - buffer->taken);
}

struct ms_bytes buffer_take(struct buffer *buffer, size_t max_bytes)
{
    struct ms_bytes part = buffer_peek(buffer);

    part.len_bytes = MIN(part.len_bytes, max_bytes);
    buffer->taken += part.len_bytes;
    buffer->searched = MAX(buffer->searched, buffer->taken);
    return part;
}

struct ms_bytes buffer_take_rest(struct buffer *buffer)
{
    return buffer_take(buffer, SIZE_MAX);
}

void buffer_fini(struct buffer *buffer)
{
    free(buffer->data);
}
