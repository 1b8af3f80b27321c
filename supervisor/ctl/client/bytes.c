/*
 * bytes: see bytes.h.
 */
#include "supervisor/ctl/client/bytes.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <unistd.h>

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

int spool_add(struct spool *spool, struct bytes more, struct ms_err *err)
{
    if (spool->taken > 0) {
        spool->end -= spool->taken;
        spool->searched -= spool->taken;
        memmove(spool->data, spool->data + spool->taken, spool->end);
        spool->taken = 0;
    }
    if (more.len_bytes > spool->limit_bytes - spool->end) {
        return ms_err_set(err, MS_ERANGE, 0, "more than %zu bytes in one piece",
                          spool->limit_bytes);
    }
    if (more.len_bytes >= spool->capacity_bytes - spool->end) {
        const size_t capacity_bytes = 2 * (spool->end + more.len_bytes) + 1;
        char *data = realloc(spool->data, capacity_bytes);

        if (data == NULL) {
            return ms_err_set(err, MS_ENOMEM, 0, "out of memory");
        }
        spool->data = data;
        spool->capacity_bytes = capacity_bytes;
    }
    memcpy(spool->data + spool->end, more.data, more.len_bytes);
    spool->end += more.len_bytes;
    return MS_OK;
}

int spool_read(struct spool *spool, int fd, bool *is_at_end, struct ms_err *err)
{
    char chunk[READ_BYTES];
    const ssize_t got = TEMP_FAILURE_RETRY(read(fd, chunk, sizeof(chunk)));

    if (got < 0) {
        return ms_err_set(err, MS_EIO, errno, "read the input");
    }
    *is_at_end = got == 0;
    return spool_add(spool, (struct bytes){chunk, (size_t)got}, err);
}

bool spool_take_line(struct spool *spool, struct bytes *line)
{
    const size_t left_bytes = spool->end - spool->searched;
    const char *end =
        left_bytes > 0 ? memchr(spool->data + spool->searched, '\n', left_bytes) : NULL;

    if (end == NULL) {
        spool->searched = spool->end;
        return false;
    }
    line->data = spool->data + spool->taken;
    line->len_bytes = (size_t)(end - line->data);
    spool->taken += line->len_bytes + 1;
    spool->searched = spool->taken;
    return true;
}

struct bytes spool_take_rest(struct spool *spool)
{
    const struct bytes rest = {spool->data != NULL ? spool->data + spool->taken : "",
                               spool->end - spool->taken};

    spool->taken = spool->end;
    spool->searched = spool->end;
    return rest;
}

void spool_fini(struct spool *spool)
{
    free(spool->data);
}
