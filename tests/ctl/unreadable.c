/*
 * Simulates bad sectors for corruption_matrix.py, which loads this library with LD_PRELOAD.
 *
 * A read fails with EIO if the data contains the marker below. The test writes the marker into a
 * file. As on a real disk, the sector is readable again once it has been overwritten.
 */
#undef _FORTIFY_SOURCE

#include <errno.h>
#include <stdio.h>
#include <string.h>
#include <sys/syscall.h>
#include <unistd.h>

#undef fread_unlocked

static const char marker[] = "\xba\xd5\xec\x70\x12!EIO";

ssize_t __read_chk(int fd, void *dst, size_t len_bytes, size_t dst_bytes);
ssize_t __pread_chk(int fd, void *dst, size_t len_bytes, off_t offset, size_t dst_bytes);
ssize_t __pread64_chk(int fd, void *dst, size_t len_bytes, off_t offset, size_t dst_bytes);

static ssize_t checked(const void *data, ssize_t len_bytes)
{
    if (len_bytes > 0 && memmem(data, (size_t)len_bytes, marker, sizeof(marker) - 1) != NULL) {
        errno = EIO;
        return -1;
    }
    return len_bytes;
}

ssize_t read(int fd, void *dst, size_t len_bytes)
{
    return checked(dst, syscall(SYS_read, fd, dst, len_bytes));
}

ssize_t pread(int fd, void *dst, size_t len_bytes, off_t offset)
{
    return checked(dst, syscall(SYS_pread64, fd, dst, len_bytes, offset));
}

ssize_t pread64(int fd, void *dst, size_t len_bytes, off_t offset)
{
    return pread(fd, dst, len_bytes, offset);
}

ssize_t __read_chk(int fd, void *dst, size_t len_bytes, size_t dst_bytes)
{
    (void)dst_bytes;
    return read(fd, dst, len_bytes);
}

ssize_t __pread_chk(int fd, void *dst, size_t len_bytes, off_t offset, size_t dst_bytes)
{
    (void)dst_bytes;
    return pread(fd, dst, len_bytes, offset);
}

ssize_t __pread64_chk(int fd, void *dst, size_t len_bytes, off_t offset, size_t dst_bytes)
{
    (void)dst_bytes;
    return pread(fd, dst, len_bytes, offset);
}

/* RocksDB reads its MANIFEST and its log files with this function. */
size_t fread_unlocked(void *dst, size_t size, size_t count, FILE *file)
{
    const size_t got = fread(dst, size, count, file);

    if (checked(dst, (ssize_t)(got * size)) >= 0) {
        return got;
    }
    clearerr(file); /* The caller must not take the failure for the end of the file. */
    return 0;
}
