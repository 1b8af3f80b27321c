/*
 * The disks. Each is a tmpfs, which stands for the page cache, and a journal of the changes to it.
 * A power cut replays the journal in the model of tests/faults/image.h, and keeps what survives.
 *
 * The functions that record a change ignore files that are not on a disk, or on one that is off.
 */
#ifndef METASTORE_TESTS_SIMULATOR_MACHINE_DISK_H
#define METASTORE_TESTS_SIMULATOR_MACHINE_DISK_H

#include "tests/simulator/machine/thread.h"

#define DISK_BYTES (INT64_C(8) << 30)

struct disk;

struct disk_errors {
    int64_t percent;
    uint64_t name_part; /* The bytes of a string. */
};

struct disk_faults {
    int64_t delay_ns;
    struct disk_errors reads;
    struct disk_errors writes;
};

/* A file, and a path by which the simulator can open it. */
struct disk_file {
    struct disk *disk; /* NULL if it is not on a disk. */
    struct stat stat;
    char path[PATH_BYTES];
};

/* Mounts the disk and the memory directory of each host. */
void disk_init(void);

/* Returns the disk of a host. */
struct disk *disk_of_host(int host);

/* Returns the faults of a disk, for the caller to change. */
struct disk_faults *disk_faults(struct disk *disk);

/* Returns the faults that the thread sees on a disk, which may be NULL. */
struct disk_faults disk_faults_for(const struct disk *disk, const struct thread *thread);

/* Draws whether a read of the thread fails. */
bool disk_fails_read(const struct disk_file *file, const struct thread *thread);

/* Draws whether a write or a sync of the thread fails. */
bool disk_fails_write(const struct disk_file *file, const struct thread *thread);

/* Makes the thread's call take as long as a sync. Returns true once that time has passed. */
bool disk_await_sync(const struct disk *disk, struct thread *thread);

/* Resizes the disk so that free_bytes are free, up to a size of DISK_BYTES. */
void disk_set_free(struct disk *disk, int64_t free_bytes);

/* Suspends the limit of disk_set_free(), or restores it. The disk may be NULL. */
void disk_suspend_limit(struct disk *disk, bool is_suspended);

/* Loses a random part of the unsynced changes, and empties the host's memory directory. */
void disk_power_off(struct disk *disk);

/* Takes the present content of the disk as durable, and records the changes from now on. */
void disk_power_on(struct disk *disk);

/* Describes the file behind one of the simulator's descriptors. Returns false if fd is -1. */
bool disk_find_fd(int fd, struct disk_file *out);

/* Describes the file at a path, with the flags of fstatat(). Returns false if there is none. */
bool disk_find_path(const char *path, int flags, struct disk_file *out);

/* Records the name at `path`, which is new, and its file if that is new too. */
void disk_record_name(const char *path);

/* Records that the entry `name` of the directory is gone. */
void disk_record_removal(const struct disk_file *dir, const char *name);

/* Records that the entry `name` of the directory is now at new_path. */
void disk_record_rename(const struct disk_file *dir, const char *name, const char *new_path);

/* Records an open() with the given flags, which may have created or truncated the file. */
void disk_record_open(const struct disk_file *file, int flags);

/* Records a range that was just written. Returns an ID for disk_record_durable(). */
uint64_t disk_record_write(const struct disk_file *file, off_t offset, const void *data,
                           size_t bytes);

/* Like disk_record_write(), but takes the data from the file. */
void disk_record_range(const struct disk_file *file, off_t offset, off_t end);

/* Records that a synchronous write has completed. */
void disk_record_durable(const struct disk_file *file, uint64_t write_id);

/* Records that the file was truncated to `bytes`, or that it was extended to at least that. */
void disk_record_length(const struct disk_file *file, off_t bytes, bool is_exact);

/* Records that the file can change through a mapping from now on. */
void disk_record_mapping(const struct disk_file *file);

/* Records a sync of a file or directory. */
void disk_record_sync(const struct disk_file *file, bool has_failed);

/* Makes all changes to the disk durable. */
void disk_write_back(struct disk *disk);

/* Drops the cached pages of the file, which undoes the writes that a failed sync has lost. */
void disk_drop_cache(const struct disk_file *file);

#endif
