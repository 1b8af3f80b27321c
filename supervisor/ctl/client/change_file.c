#include "supervisor/ctl/client/change_file.h"

#include <string.h>

#include "common/ipc/offline.h"

/* Consumes len_bytes, or fewer at the end of the file. */
static int take(int fd, struct buffer *input, size_t len_bytes, struct ms_bytes *out,
                struct ms_err *err)
{
    bool is_at_end = false;

    while (!is_at_end && buffer_peek(input).len_bytes < len_bytes) {
        MS_TRY(buffer_read(input, fd, &is_at_end, err));
    }
    *out = buffer_take(input, len_bytes);
    return MS_OK;
}

int change_file_next(int fd, struct buffer *input, struct record *out, uint64_t *done_bytes,
                     struct ms_err *err)
{
    struct ms_offline_change item = {0};
    struct ms_bytes bytes;

    MS_TRY(take(fd, input, sizeof(item), &bytes, err));
    memcpy(&item, bytes.data, bytes.len_bytes);
    *done_bytes += bytes.len_bytes;
    MS_TRY(take(fd, input, (size_t)item.key_bytes + item.value_bytes, &bytes, err));
    if (bytes.len_bytes != (size_t)item.key_bytes + item.value_bytes) {
        return ms_err_set(err, MS_EIO, 0, "the temporary file is truncated");
    }
    *done_bytes += bytes.len_bytes;
    *out = (struct record){.key = {bytes.data, item.key_bytes},
                           .value = {bytes.data + item.key_bytes, item.value_bytes},
                           .create_revision = item.create_revision,
                           .mod_revision = item.mod_revision,
                           .version = item.version,
                           .lease = item.lease,
                           .is_deletion = item.version == 0};
    return MS_OK;
}
