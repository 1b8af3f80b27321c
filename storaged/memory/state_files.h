/*
 * Opens, locks and removes the memory engine's state directories, for state_dir.c.
 */
#ifndef METASTORE_STORAGED_MEMORY_STATE_FILES_H
#define METASTORE_STORAGED_MEMORY_STATE_FILES_H

#include <stddef.h>

#include "common/err.h"

#define OWNER_FILE      "owner"
#define MARKER_FILE     "poisoned"
#define NODE_DIR_LINE   "\nnode_dir="
#define NAME_BYTES      64
#define PATH_BYTES      4096
#define OWNER_BYTES_MAX (PATH_BYTES + 256)

/* Reads the start of a file into dst as a string. Returns MS_EIO on failure. */
int state_files_read_text(int fd, char *dst, size_t dst_bytes, struct ms_err *err);

/* Opens a directory and verifies that only the current user can access it. */
int state_files_open_private(int base_fd, const char *name, int *out, struct ms_err *err);

/*
 * Opens and locks the owner file. Returns MS_EBUSY if another process holds the lock, and MS_EAGAIN
 * if the file was removed concurrently.
 */
int state_files_lock_owner(int dir_fd, int flags, int *out, struct ms_err *err);

/*
 * Removes a state directory and its contents. The directory is the entry `name` in the parent
 * directory base_fd. dir_fd is an open descriptor of the directory to remove.
 */
int state_files_remove(int base_fd, int dir_fd, const char *name, struct ms_err *err);

/*
 * Removes the current user's abandoned state directories. A state directory is abandoned if its
 * node is not running and that node's data directory no longer exists. A state directory without an
 * owner file is skipped, because another process may still be creating it. Errors are ignored,
 * because a leftover directory only wastes space.
 */
void state_files_remove_leftovers(int parent_fd, const char *own_name);

#endif
