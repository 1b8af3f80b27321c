/*
 * Measures disk space. common/node/disk_policy.h decides what it may be used for.
 */
#ifndef METASTORE_COMMON_OS_DISK_H
#define METASTORE_COMMON_OS_DISK_H

#include <stddef.h>
#include <stdint.h>
#include <sys/statvfs.h>

struct ms_disk {
    bool is_known;       /* if false, both sizes are 0, and errno has the cause */
    uint64_t free_bytes; /* available to an unprivileged process */
    uint64_t total_bytes;
};

/* Measures the file system that holds `path`, or the open file `fd` if `path` is NULL. */
static inline struct ms_disk ms_disk_measure(int fd, const char *path)
{
    struct statvfs fs;

    if ((path != NULL ? statvfs(path, &fs) : fstatvfs(fd, &fs)) != 0) {
        return (struct ms_disk){.is_known = false};
    }
    return (struct ms_disk){true, fs.f_bavail * fs.f_frsize, fs.f_blocks * fs.f_frsize};
}

#endif
