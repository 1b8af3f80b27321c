/*
 * The directories that hold the memory engine's files.
 *
 * A node has two such state directories: one in --memory-dir, and a fallback in its data directory.
 * storaged uses one of them at a time (storaged/engine/memory/state_dir.h). A sandbox can grant
 * access only to a directory that already exists, so both directories exist for as long as the node
 * runs.
 *
 * LMDB's lock files are kept in a subdirectory. apid must write to them, because they contain the
 * table of readers, but must not be able to write to the data files.
 */
#ifndef METASTORE_COMMON_MEMDB_DIRS_H
#define METASTORE_COMMON_MEMDB_DIRS_H

#include <limits.h>

#include "common/base/err.h"

#define MS_MEMDB_FALLBACK_DIR   "memory"
#define MS_MEMDB_LOCKS_DIR      "locks"
#define MS_MEMDB_DIR_NAME_BYTES 64
#define MS_MEMDB_DIR_COUNT      2
#define MS_MEMDB_PRIMARY        0 /* index of the state directory in --memory-dir */

/* The paths of a node's state directories, and of their subdirectories for lock files. */
struct ms_memdb_dirs {
    char state[MS_MEMDB_DIR_COUNT][PATH_MAX];
    char locks[MS_MEMDB_DIR_COUNT][PATH_MAX];
};

/*
 * Writes to dst the name of a node's subdirectory in --memory-dir. node_dir is the node's data
 * directory.
 */
void ms_memdb_dirs_name(const char *node_dir, char dst[static MS_MEMDB_DIR_NAME_BYTES]);

/* Computes the paths for the node in node_dir. Does not access the file system. */
void ms_memdb_dirs_init(struct ms_memdb_dirs *dirs, const char *memory_dir, const char *node_dir);

/*
 * Creates the directory dirs->state[index] if it is missing. For the fallback directory in the data
 * directory, also removes the group's permissions. Errors are ignored, because storaged reports an
 * unusable directory when it opens the directory.
 */
void ms_memdb_dirs_create(const struct ms_memdb_dirs *dirs, int index);

/* Removes the state directories that are empty. Call it after all workers have exited. */
void ms_memdb_dirs_remove(const struct ms_memdb_dirs *dirs);

/*
 * Opens a directory and verifies that only the current user can access it. Returns MS_ENOENT if it
 * does not exist, and MS_EPERM for any other problem.
 */
int ms_memdb_dirs_open_private(int base_fd, const char *name, int *out, struct ms_err *err);

#endif
