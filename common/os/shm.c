/*
 * Shared memory is backed by memfds that are sealed against resizing. Without the seal, another
 * process could shrink a memfd, and this process would then crash when it accessed the mapping.
 */
#include "common/os/shm.h"

#include <assert.h>
#include <errno.h>
#include <fcntl.h>
#include <stdint.h>
#include <stdio.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <unistd.h>

#include "common/os/file.h"

#define SEALS (F_SEAL_SHRINK | F_SEAL_GROW | F_SEAL_SEAL)

static int status_of(int sys_errno)
{
    return sys_errno == ENOMEM || sys_errno == ENOSPC ? MS_ENOMEM : MS_EIO;
}

int ms_shm_create(const char *name, size_t size_bytes, const void *header, size_t header_bytes,
                  int *out_fd, struct ms_err *err)
{
    int rc = MS_OK;
    int fd;

    assert(header_bytes <= size_bytes);

    fd = memfd_create(name, MFD_CLOEXEC | MFD_ALLOW_SEALING);
    if (fd < 0) {
        return ms_err_set(err, status_of(errno), errno, "cannot create shared memory %s", name);
    }
    if (ftruncate(fd, (off_t)size_bytes) != 0) {
        rc = ms_err_set(err, status_of(errno), errno,
                        "cannot allocate %zu bytes for shared memory %s", size_bytes, name);
        goto out;
    }
    if (pwrite(fd, header, header_bytes, 0) != (ssize_t)header_bytes) {
        rc = ms_err_set(err, status_of(errno), errno, "cannot write to shared memory %s", name);
        goto out;
    }
    if (fcntl(fd, F_ADD_SEALS, SEALS) != 0) {
        rc = ms_err_set(err, MS_EIO, errno, "cannot seal shared memory %s", name);
        goto out;
    }
    *out_fd = fd;
    fd = -1;

out:
    ms_file_close(fd);
    return rc;
}

static int check_sealed(int fd, size_t size_bytes, struct ms_err *err)
{
    struct stat st;
    int seals = fcntl(fd, F_GET_SEALS);

    if (seals < 0 || (seals & SEALS) != SEALS) {
        return ms_err_set(err, MS_ECORRUPT, 0, "shared memory is not sealed against resizing");
    }
    if (fstat(fd, &st) != 0) {
        return ms_err_set(err, MS_EIO, errno, "cannot stat shared memory");
    }
    if (st.st_size != (off_t)size_bytes) {
        return ms_err_set(err, MS_ECORRUPT, 0, "shared memory has size %jd, expected %zu bytes",
                          (intmax_t)st.st_size, size_bytes);
    }
    return MS_OK;
}

/*
 * Maps fd at `address`, or at any address if `address` is NULL. A read-only mapping is made from a
 * read-only descriptor, because mprotect() could otherwise make the mapping writable.
 */
static int map_sealed(int fd, void *address, size_t size_bytes, bool writable, void **out,
                      struct ms_err *err)
{
    int read_only_fd = -1;
    void *memory;
    int rc = MS_OK;

    MS_TRY(check_sealed(fd, size_bytes, err));
    if (!writable) {
        char path[32];

        (void)snprintf(path, sizeof(path), "/proc/self/fd/%d", fd);
        read_only_fd = open(path, O_RDONLY | O_CLOEXEC);
        if (read_only_fd < 0) {
            return ms_err_set(err, MS_EIO, errno, "cannot reopen shared memory %s read-only", path);
        }
    }
    memory = mmap(address, size_bytes, writable ? PROT_READ | PROT_WRITE : PROT_READ,
                  address == NULL ? MAP_SHARED : MAP_SHARED | MAP_FIXED,
                  writable ? fd : read_only_fd, 0);
    if (memory == MAP_FAILED) {
        rc = ms_err_set(err, status_of(errno), errno, "cannot map %zu bytes of shared memory",
                        size_bytes);
    } else {
        *out = memory;
    }
    ms_file_close(read_only_fd);
    return rc;
}

int ms_shm_map(int fd, size_t size_bytes, bool writable, void **out, struct ms_err *err)
{
    return map_sealed(fd, NULL, size_bytes, writable, out, err);
}

int ms_shm_map_parts(const struct ms_shm_part *parts, size_t count, size_t part_bytes, void **out,
                     struct ms_err *err)
{
    const size_t size_bytes = count * part_bytes;
    uint8_t *reserved;
    uint8_t *aligned;
    size_t before_bytes;

    assert((size_bytes & (size_bytes - 1)) == 0);

    reserved = mmap(NULL, 2 * size_bytes, PROT_NONE, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0);
    if (reserved == MAP_FAILED) {
        return ms_err_set(err, status_of(errno), errno, "cannot reserve %zu bytes of address space",
                          2 * size_bytes);
    }
    before_bytes = -(uintptr_t)reserved & (size_bytes - 1);
    aligned = reserved + before_bytes;
    for (size_t i = 0; i < count; i++) {
        void *memory;
        const int rc = map_sealed(parts[i].fd, aligned + i * part_bytes, part_bytes,
                                  parts[i].writable, &memory, err);

        if (rc != MS_OK) {
            (void)munmap(reserved, 2 * size_bytes);
            return rc;
        }
    }
    if (before_bytes > 0) {
        (void)munmap(reserved, before_bytes);
    }
    (void)munmap(aligned + size_bytes, size_bytes - before_bytes);
    *out = aligned;
    return MS_OK;
}
