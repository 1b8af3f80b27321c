#include "supervisor/ctl/client/buffer.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <unistd.h>

#include "common/base/array.h"
#include "common/base/wire.h"

#define READ_BYTES         65536
#define FRAME_PREFIX_BYTES 5

static void wire_frame_prefix(struct ms_wire *wire, size_t *len_bytes)
{
    ms_wire_constant(wire, 0, 1); /* The compression flag. */
    MS_WIRE_BE32(wire, len_bytes);
}

/* Makes space for len_bytes bytes at buffer->end. */
static int reserve(struct buffer *buffer, size_t len_bytes, struct ms_err *err)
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
    return MS_OK;
}

int buffer_add(struct buffer *buffer, struct ms_bytes more, struct ms_err *err)
{
    MS_TRY(reserve(buffer, more.len_bytes, err));
    memcpy(buffer->data + buffer->end, ms_bytes_chars(more), more.len_bytes);
    buffer->end += more.len_bytes;
    return MS_OK;
}

int buffer_add_frame(struct buffer *buffer, size_t len_bytes, uint8_t **out, struct ms_err *err)
{
    struct ms_wire wire;

    MS_TRY(reserve(buffer, FRAME_PREFIX_BYTES + len_bytes, err));
    wire = ms_wire_writer(buffer->data + buffer->end, FRAME_PREFIX_BYTES);
    wire_frame_prefix(&wire, &len_bytes);
    *out = wire.output + wire.used_bytes;
    buffer->end += wire.used_bytes + len_bytes;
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
    return buffer_add(buffer, ms_bytes_of(chunk, (size_t)got), err);
}

bool buffer_take_line(struct buffer *buffer, struct ms_bytes *line)
{
    const size_t left_bytes = buffer->end - buffer->searched;
    const uint8_t *end =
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
    struct ms_wire wire = ms_wire_reader(rest.data, rest.len_bytes);
    size_t len_bytes = 0;

    wire_frame_prefix(&wire, &len_bytes);
    if (!ms_wire_skip(&wire, len_bytes)) {
        return false;
    }
    (void)buffer_take(buffer, FRAME_PREFIX_BYTES);
    *message = buffer_take(buffer, len_bytes);
    return true;
}

struct ms_bytes buffer_peek(const struct buffer *buffer)
{
    return buffer->data != NULL
               ? ms_bytes_of(buffer->data + buffer->taken, buffer->end - buffer->taken)
               : MS_BYTES_LITERAL("");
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
