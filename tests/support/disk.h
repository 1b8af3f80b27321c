/*
 * A private file system that a test can freeze to simulate a stalled disk.
 *
 * The file system is an image file on a loop device, frozen in the same way as by fsfreeze(8).
 * While it is frozen, writes and fsyncs block uninterruptibly. Requires root, loop devices and
 * mkfs.ext4.
 */
#ifndef METASTORE_TESTS_SUPPORT_DISK_H
#define METASTORE_TESTS_SUPPORT_DISK_H

#include <sys/types.h>

struct disk {
    int fd;        /* Root directory of the file system. */
    int reaper_fd; /* Closing this pipe makes the helper process (`reaper`) thaw the file system. */
    /*
     * A helper process that thaws the file system if the test dies, so that blocked processes can
     * exit.
     */
    pid_t reaper;
};

/*
 * Creates the file system in image_path and mounts it at directory, in a mount namespace that ends
 * with the test. If the machine does not permit this, sets *reason and returns false.
 */
bool disk_create(struct disk *disk, const char *image_path, const char *directory,
                 const char **reason);

/* Thaws the file system if necessary and releases the disk's resources. */
void disk_destroy(struct disk *disk);

/* Injects a file system error, after which the file system is read-only. */
void disk_make_read_only(const struct disk *disk);

/* Freezes the file system, so that all writes block. */
void disk_freeze(const struct disk *disk);

/* Thaws the file system, so that blocked writes continue. */
void disk_thaw(const struct disk *disk);

#endif
