/* Measures disk space, and tells the kinds of shortage apart. */
#include "common/os/disk.h"

#include <errno.h>
#include <fcntl.h>
#include <linux/fs.h>
#include <linux/magic.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/statvfs.h>
#include <sys/vfs.h>

#include "common/os/file.h"

/* As many files as RocksDB creates when it opens a database or flushes. */
#define TRIED_FILES 12

/* With less free space than this, the blocks are short whether or not the inodes are. */
#define FEW_BYTES (UINT64_C(4) << 20)

static const struct {
    int sys_errno;
    const char *text;
} shortages[] = {
    [MS_DISK_NO_SHORTAGE] = {0, "nothing is short"},
    [MS_DISK_BLOCKS] = {ENOSPC, "the disk is full"},
    [MS_DISK_INODES] = {ENOSPC, "the file system has no free inodes"},
    [MS_DISK_QUOTA] = {EDQUOT, "the disk quota is used up"},
    [MS_DISK_FILE_SIZE] = {EFBIG, "a file has reached the size limit (ulimit -f, LimitFSIZE=)"},
};

struct ms_disk ms_disk_measure(int fd, const char *path)
{
    struct statvfs fs;

    if ((path != NULL ? statvfs(path, &fs) : fstatvfs(fd, &fs)) != 0) {
        return (struct ms_disk){.is_known = false};
    }
    return (struct ms_disk){
        .is_known = true,
        .free_bytes = fs.f_blocks > 0 ? fs.f_bavail * fs.f_frsize : MS_DISK_UNREPORTED_BYTES,
        .total_bytes = fs.f_blocks * fs.f_frsize,
        .has_few_inodes = fs.f_files > 0 && fs.f_favail < TRIED_FILES,
    };
}

static enum ms_disk_shortage first_with_errno(int sys_errno)
{
    for (enum ms_disk_shortage kind = MS_DISK_BLOCKS; kind <= MS_DISK_FILE_SIZE; kind++) {
        if (shortages[kind].sys_errno == sys_errno) {
            return kind;
        }
    }
    return MS_DISK_NO_SHORTAGE;
}

bool ms_disk_is_shortage(int sys_errno)
{
    return first_with_errno(sys_errno) != MS_DISK_NO_SHORTAGE;
}

int ms_disk_find_shortage(const char *message)
{
    for (enum ms_disk_shortage kind = MS_DISK_BLOCKS; kind <= MS_DISK_FILE_SIZE; kind++) {
        if (strstr(message, strerrordesc_np(shortages[kind].sys_errno)) != NULL) {
            return shortages[kind].sys_errno;
        }
    }
    return 0;
}

enum ms_disk_shortage ms_disk_shortage_of(int sys_errno, const char *directory)
{
    const struct ms_disk disk = ms_disk_measure(-1, directory);

    return sys_errno == ENOSPC && disk.has_few_inodes && disk.free_bytes >= FEW_BYTES
               ? MS_DISK_INODES
               : first_with_errno(sys_errno);
}

const char *ms_disk_shortage_text(enum ms_disk_shortage shortage)
{
    return shortages[shortage].text;
}

int ms_disk_try(const char *directory, uint64_t bytes)
{
    const struct ms_disk disk = ms_disk_measure(-1, directory);
    int failure = disk.is_known && disk.free_bytes < bytes ? ENOSPC : 0;
    int fds[TRIED_FILES];
    size_t count = 0;

    for (; failure == 0 && count < TRIED_FILES; count++) {
        fds[count] = ms_file_open_temporary(directory);
        if (fds[count] < 0 || fallocate(fds[count], 0, 0, (off_t)(bytes / TRIED_FILES)) != 0) {
            failure = errno;
        }
    }
    while (count > 0) {
        ms_file_close(fds[--count]);
    }
    return ms_disk_is_shortage(failure) ? failure : 0;
}

void ms_disk_overwrite_in_place(int fd)
{
    struct statfs fs;
    int flags;

    /* If this fails, a full disk makes the node serve only reads, as it does on ZFS. */
    if (fd >= 0 && fstatfs(fd, &fs) == 0 && (uint32_t)fs.f_type == BTRFS_SUPER_MAGIC &&
        ioctl(fd, FS_IOC_GETFLAGS, &flags) == 0) {
        flags = (flags | FS_NOCOW_FL) & ~(FS_COMPR_FL | FS_NOCOMP_FL);
        (void)ioctl(fd, FS_IOC_SETFLAGS, &flags);
    }
}
