/*
 * Simulates a faulty disk for corruption_matrix.py, which loads this library with LD_PRELOAD.
 *
 * A read fails with EIO if the data contains the marker below. The test writes the marker into a
 * file. As on a real disk, the sector is readable again once it has been overwritten.
 *
 * A transient fault leaves the files intact. The test controls it through the file named by
 * MS_TRANSIENT_FAULT, which holds a struct fault.
 */
#undef _FORTIFY_SOURCE

#include <errno.h>
#include <fcntl.h>
#include <fnmatch.h>
#include <limits.h>
#include <stdarg.h>
#include <stdatomic.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/param.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <unistd.h>

#undef fread_unlocked

static const char marker[] = "\xba\xd5\xec\x70\x12!EIO";

ssize_t __read_chk(int fd, void *dst, size_t len_bytes, size_t dst_bytes);
ssize_t __pread_chk(int fd, void *dst, size_t len_bytes, off_t offset, size_t dst_bytes);
ssize_t __pread64_chk(int fd, void *dst, size_t len_bytes, off_t offset, size_t dst_bytes);
int __openat_2(int dir_fd, const char *name, int flags);

enum effect {
    FAILED_READ,
    FLIPPED_BIT,
    ZEROS,
    FAILED_OPEN,
    FAILED_STAT,
};

/* TransientFault in corruption.py has the same layout. */
static struct fault {
    _Atomic int64_t calls; /* the number of matching calls so far */
    /* The calls with numbers in [first_call, end_call) are affected. */
    int64_t first_call;
    _Atomic int64_t end_call;
    int64_t effect;
    /* A read matches if it overlaps the bytes [start, end) of the file. */
    int64_t start;
    int64_t end;
    char pattern[PATH_MAX]; /* matches a path or one of its parents */
} *fault;

/* Runs before a worker enters its sandbox. */
__attribute__((constructor)) static void map_fault(void)
{
    const char *path = getenv("MS_TRANSIENT_FAULT");

    if (path != NULL) {
        const int fd = open(path, O_RDWR | O_CLOEXEC);

        fault = mmap(NULL, sizeof(*fault), PROT_READ | PROT_WRITE, MAP_SHARED, fd, 0);
        if (fault == MAP_FAILED || close(fd) != 0) {
            abort();
        }
    }
}

static bool is_armed(enum effect effect)
{
    return fault != NULL && fault->calls < fault->end_call && fault->effect == effect;
}

/* Returns true if the fault affects this call on `name` in the directory fd, or on fd itself. */
static bool strikes(int fd, const char *name)
{
    char directory[PATH_MAX] = "";
    char path[2 * PATH_MAX];
    int64_t call;

    (void)snprintf(path, sizeof(path), "/proc/self/fd/%d", fd);
    if (name[0] != '/' && readlink(path, directory, sizeof(directory) - 1) < 0) {
        return false;
    }
    (void)snprintf(path, sizeof(path), "%s%s%s", directory, name[0] == '/' ? "" : "/", name);
    if (fnmatch(fault->pattern, path, FNM_LEADING_DIR) != 0) {
        return false;
    }
    call = fault->calls++;
    return call >= fault->first_call && call < fault->end_call;
}

static int fail(void)
{
    errno = EIO;
    return -1;
}

static bool affects_reads(void)
{
    return is_armed(FAILED_READ) || is_armed(FLIPPED_BIT) || is_armed(ZEROS);
}

/* Applies the faults to the result of a read. `offset` is negative if it is not known. */
static ssize_t checked(int fd, char *data, ssize_t len_bytes, off_t offset)
{
    if (len_bytes > 0 && memmem(data, (size_t)len_bytes, marker, sizeof(marker) - 1) != NULL) {
        return fail();
    }
    if (offset >= 0 && affects_reads()) {
        const int64_t start = MAX(fault->start - offset, 0);
        const int64_t end = MIN(fault->end - offset, len_bytes);

        if (start >= end || !strikes(fd, "")) {
            return len_bytes;
        }
        if (fault->effect == FAILED_READ) {
            return fail();
        }
        if (fault->effect == ZEROS) {
            memset(data + start, 0, (size_t)(end - start));
        } else {
            data[start] ^= 1;
        }
    }
    return len_bytes;
}

static int open_checked(int dir_fd, const char *name, int flags, va_list rest)
{
    const bool creates = (flags & O_CREAT) != 0 || (flags & O_TMPFILE) == O_TMPFILE;

    return is_armed(FAILED_OPEN) && strikes(dir_fd, name)
               ? fail()
               : (int)syscall(SYS_openat, dir_fd, name, flags, creates ? va_arg(rest, mode_t) : 0);
}

int openat(int dir_fd, const char *name, int flags, ...)
{
    va_list rest;
    int fd;

    va_start(rest, flags);
    fd = open_checked(dir_fd, name, flags, rest);
    va_end(rest);
    return fd;
}

int open(const char *path, int flags, ...)
{
    va_list rest;
    int fd;

    va_start(rest, flags);
    fd = open_checked(AT_FDCWD, path, flags, rest);
    va_end(rest);
    return fd;
}

int __openat_2(int dir_fd, const char *name, int flags)
{
    return openat(dir_fd, name, flags, 0);
}

int fstatat(int dir_fd, const char *name, struct stat *out, int flags)
{
    return is_armed(FAILED_STAT) && strikes(dir_fd, name)
               ? fail()
               : (int)syscall(SYS_newfstatat, dir_fd, name, out, flags);
}

int fstat(int fd, struct stat *out)
{
    return fstatat(fd, "", out, AT_EMPTY_PATH);
}

int stat(const char *path, struct stat *out)
{
    return fstatat(AT_FDCWD, path, out, 0);
}

int lstat(const char *path, struct stat *out)
{
    return fstatat(AT_FDCWD, path, out, AT_SYMLINK_NOFOLLOW);
}

ssize_t read(int fd, void *dst, size_t len_bytes)
{
    const off_t offset = affects_reads() ? lseek(fd, 0, SEEK_CUR) : -1;
    const ssize_t got = checked(fd, dst, syscall(SYS_read, fd, dst, len_bytes), offset);

    if (got < 0 && offset >= 0) {
        (void)lseek(fd, offset, SEEK_SET); /* A failed read does not move the position. */
    }
    return got;
}

ssize_t pread(int fd, void *dst, size_t len_bytes, off_t offset)
{
    return checked(fd, dst, syscall(SYS_pread64, fd, dst, len_bytes, offset), offset);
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
    const off_t offset = affects_reads() ? ftello(file) : -1;
    const size_t got = fread(dst, size, count, file);

    if (checked(fileno(file), dst, (ssize_t)(got * size), offset) >= 0) {
        return got;
    }
    clearerr(file); /* The caller must not take the failure for the end of the file. */
    return 0;
}
