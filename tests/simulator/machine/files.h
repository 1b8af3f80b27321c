/*
 * Handlers of the calls on files and directories, other than reads and writes.
 */
#ifndef METASTORE_TESTS_SIMULATOR_MACHINE_FILES_H
#define METASTORE_TESTS_SIMULATOR_MACHINE_FILES_H

#include "tests/simulator/machine/thread.h"

/* Learns which file systems belong to the real machine. */
void files_init(void);

/* Returns true if the file is the original standard output and error. */
bool files_is_console(const struct stat *st);

/* Returns true if the file is /dev/random or /dev/urandom. */
bool files_is_random(const struct stat *st);

/* Sets the simulated modification time of a file to the present time of the thread's host. */
void files_touch(const struct thread *thread, const struct stat *st);

/* Serves openat(). An unknown device fails the run. */
long files_open(struct thread *thread);

/* Serves the stat() family, with repeatable times and numbers of devices and inodes. */
long files_stat(struct thread *thread);

/* Serves statfs() and fstatfs(). */
long files_statfs(struct thread *thread);

/* Serves the mkdir(), link() and symlink() families. */
long files_add_name(struct thread *thread);

/* Serves unlink(), unlinkat() and rmdir(). */
long files_remove(struct thread *thread);

/* Serves the rename() family. */
long files_rename(struct thread *thread);

/* Serves truncate(), ftruncate() and fallocate(). */
long files_resize(struct thread *thread);

/* Serves fsync(), fdatasync() and syncfs(). */
long files_sync(struct thread *thread);

/* Serves fadvise64(). */
long files_advise(struct thread *thread);

/* Serves mmap(). */
long files_map(struct thread *thread);

/* Serves msync(), which syncs the whole file. */
long files_sync_mapping(struct thread *thread);

#endif
