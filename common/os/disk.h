/*
 * Measures disk space, and decides which errors mean that there is none. common/node/disk_policy.h
 * decides what the space may be used for.
 */
#ifndef METASTORE_COMMON_OS_DISK_H
#define METASTORE_COMMON_OS_DISK_H

#include <stddef.h>
#include <stdint.h>

/* The free space that is assumed of a file system that reports no size, such as many FUSE mounts.
 */
#define MS_DISK_UNREPORTED_BYTES (UINT64_C(1) << 40)

struct ms_disk {
    bool is_known;        /* if false, both sizes are 0, and errno has the cause */
    uint64_t free_bytes;  /* available to an unprivileged process */
    uint64_t total_bytes; /* 0 if the file system reports no size */
    /* This explains a failure, but predicts none: some file systems always report no free inode. */
    bool has_few_inodes;
};

/* What a write lacks. */
enum ms_disk_shortage {
    MS_DISK_NO_SHORTAGE,
    MS_DISK_BLOCKS,
    MS_DISK_INODES,
    MS_DISK_QUOTA,
    MS_DISK_FILE_SIZE,
};

/* Measures the file system that holds `path`, or the open file `fd` if `path` is NULL. */
struct ms_disk ms_disk_measure(int fd, const char *path);

/* Returns true if a write failed with this errno for lack of space, of whichever kind. */
bool ms_disk_is_shortage(int sys_errno);

/* Returns such an errno if a library's message describes it, and otherwise 0. */
int ms_disk_find_shortage(const char *message);

/* Returns what a write in `directory` lacked when it failed with this errno. */
enum ms_disk_shortage ms_disk_shortage_of(int sys_errno, const char *directory);

/* Returns a static phrase for a message, such as "the file system has no free inodes". */
const char *ms_disk_shortage_text(enum ms_disk_shortage shortage);

/*
 * Tries to reserve `bytes` in several temporary files in `directory`, because a measurement shows
 * neither quotas nor limits. Returns 0, or the errno of a shortage. Other failures are left for the
 * real write to report.
 */
int ms_disk_try(const char *directory, uint64_t bytes);

/*
 * Asks btrfs to overwrite the new, empty file in place, as most file systems do. Reserving its
 * blocks would otherwise not keep later writes from failing on a full disk. `fd` may be -1.
 */
void ms_disk_overwrite_in_place(int fd);

#endif
