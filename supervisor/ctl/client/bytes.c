#include "supervisor/ctl/client/bytes.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <unistd.h>

#include "common/array.h"

#define READ_BYTES 65536

struct bytes bytes_of(const char *text)
{
    return text != NULL ? (struct bytes){text, strlen(text)} : (struct bytes){"", 0};
}

int bytes_compare(struct bytes left, struct bytes right)
{
    const int order = memcmp(left.data, right.data, MIN(left.len_bytes, right.len_bytes));

    return order != 0 ? order
                      : (left.len_bytes > right.len_bytes) - (left.len_bytes < right.len_bytes);
}

int buffer_add(struct buffer *buffer, struct bytes more, struct ms_err *err)
{
    if (buffer->taken > 0) {
        buffer->end -= buffer->taken;
        buffer->searched -= buffer->taken;
        memmove(buffer->data, buffer->data + buffer->taken, buffer->end);
        buffer->taken = 0;
    }
    if (more.len_bytes > buffer->limit_bytes - buffer->end) {
        return ms_err_set(err, MS_ERANGE, 0, "input exceeds the limit of %zu bytes",
                          buffer->limit_bytes);
    }
    if (MS_ARRAY_RESERVE(&buffer->data, &buffer->capacity_bytes,
                         buffer->end + more.len_bytes + 1) != MS_OK) {
        return ms_err_set(err, MS_ENOMEM, 0, "out of memory");
    }
    memcpy(buffer->data + buffer->end, more.data, more.len_bytes);
    buffer->end += more.len_bytes;
    return MS_OK;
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

struct bytes buffer_take_rest(struct buffer *buffer)
{
    const struct bytes rest = {buffer->data != NULL ? buffer->data + buffer->taken : "",
                               buffer->end - buffer->taken};

    buffer->taken = buffer->end;
    buffer->searched = buffer->end;
    return rest;
}

void buffer_fini(struct buffer *buffer)
{
    free(buffer->data);
}
