/*
 * Intercepts the calls that read from files, which may be cut short or made to fail.
 */
#undef _FORTIFY_SOURCE /* see layer.c */

#include <stdlib.h>
#include <sys/syscall.h>
#include <unistd.h>

#include "tests/faults/layer_private.h"

ssize_t read(int fd, void *dst, size_t len_bytes)
{
    size_t allowed = layer_allowed_read_bytes(fd, len_bytes);

    return allowed == 0 && len_bytes > 0 ? -1 : syscall(SYS_read, fd, dst, allowed);
}

static ssize_t do_pread(int fd, void *dst, size_t len_bytes, off_t offset)
{
    size_t allowed = layer_allowed_read_bytes(fd, len_bytes);

    return allowed == 0 && len_bytes > 0 ? -1 : syscall(SYS_pread64, fd, dst, allowed, offset);
}

ssize_t pread(int fd, void *dst, size_t len_bytes, off_t offset)
{
    return do_pread(fd, dst, len_bytes, offset);
}

ssize_t pread64(int fd, void *dst, size_t len_bytes, off64_t offset)
{
    return do_pread(fd, dst, len_bytes, offset);
}

/*
 * Variants of read() and pread() used by code built with _FORTIFY_SOURCE. dst_bytes is the buffer
 * size known to the compiler.
 */
ssize_t __read_chk(int fd, void *dst, size_t len_bytes, size_t dst_bytes);
ssize_t __pread_chk(int fd, void *dst, size_t len_bytes, off_t offset, size_t dst_bytes);

ssize_t __read_chk(int fd, void *dst, size_t len_bytes, size_t dst_bytes)
{
    if (len_bytes > dst_bytes) {
        abort();
    }
    return read(fd, dst, len_bytes);
}

ssize_t __pread_chk(int fd, void *dst, size_t len_bytes, off_t offset, size_t dst_bytes)
{
    if (len_bytes > dst_bytes) {
        abort();
    }
    return do_pread(fd, dst, len_bytes, offset);
}
