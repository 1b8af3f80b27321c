/*
 * Fixed-size shared memory backed by a sealed memfd. The memory outlives the process that writes it
 * as long as another process holds the descriptor.
 */
#ifndef METASTORE_COMMON_OS_SHM_H
#define METASTORE_COMMON_OS_SHM_H

#include <stddef.h>

#include "common/base/err.h"

/*
 * Creates a zero-filled memfd of size_bytes, copies header to its start, and seals it against
 * resizing. The caller owns *out_fd, which has O_CLOEXEC set. name appears only in /proc. Returns
 * MS_ENOMEM or MS_EIO if a system call fails.
 */
int ms_shm_create(const char *name, size_t size_bytes, const void *header, size_t header_bytes,
                  int *out_fd, struct ms_err *err);

/*
 * Maps the whole memfd. The caller keeps fd and must munmap() the mapping with size_bytes.
 *
 * Unless `writable` is set, not even mprotect() can make the mapping writable later. Such a mapping
 * needs /proc, so a worker must make it before it enters its sandbox, and must then close fd.
 *
 * Returns MS_ECORRUPT unless the memfd has exactly size_bytes and is sealed against resizing. If
 * the memfd were smaller or could shrink, an access beyond its end would crash the process.
 */
int ms_shm_map(int fd, size_t size_bytes, bool writable, void **out, struct ms_err *err);

struct ms_shm_part {
    int fd;
    bool writable;
};

/*
 * Like ms_shm_map(), but maps `count` memfds into one contiguous address range. Each memfd has the
 * size part_bytes. The whole mapping is aligned to its size, which must be a power of two. The
 * start of the mapping can then be computed from any pointer into it.
 */
int ms_shm_map_parts(const struct ms_shm_part *parts, size_t count, size_t part_bytes, void **out,
                     struct ms_err *err);

#endif
