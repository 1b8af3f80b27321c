#include "common/os/text_file.h"

#include <errno.h>

#include "common/os/file.h"

int ms_text_file_take(int fd, const char *path, char *dst, size_t dst_bytes, struct ms_bytes *out,
                      struct ms_err *err)
{
    const ssize_t got = fd >= 0 ? ms_file_read(fd, dst, dst_bytes) : -1;
    const int cause = errno;

    ms_file_close(fd);
    if (got < 0) {
        return ms_err_set(err, cause == ENOENT ? MS_ENOENT : MS_EIO, cause, "cannot read %s", path);
    }
    if ((size_t)got == dst_bytes) {
        return ms_err_set(err, MS_EUSAGE, 0, "cannot read %s: it is longer than %zu bytes", path,
                          dst_bytes - 1);
    }
    dst[got] = '\0';
    *out = ms_bytes_of(dst, (size_t)got);
    return ms_text_begin(out, path, err);
}
