/*
 * Opens, locks and removes the memory engine's state directories, for state_dir.c.
 */
#ifndef METASTORE_STORAGED_ENGINE_MEMORY_STATE_FILES_H
#define METASTORE_STORAGED_ENGINE_MEMORY_STATE_FILES_H

#include <stddef.h>

#include "common/base/err.h"
#include "common/memdb/dirs.h"
#include "storaged/engine/memory/state_dir.h"

#define OWNER_FILE      "owner"
#define MARKER_FILE     "poisoned"
#define NODE_DIR_LINE   "\nnode_dir="
#define NAME_BYTES      MS_MEMDB_DIR_NAME_BYTES
#define PATH_BYTES      4096
#define OWNER_BYTES_MAX (PATH_BYTES + 256)

/* Reads the start of a file into dst as a string. Returns MS_EIO on failure. */
int state_files_read_text(int fd, char *dst, size_t dst_bytes, struct ms_err *err);

/*
 * Formats the text that the state directory's owner file should contain for this run of this node.
 */
int state_files_owner_text(const struct memory_state_dir_options *options, char *dst,
                           struct ms_err *err);

/*
 * Opens and locks the owner file. Returns MS_EBUSY if another process holds the lock, and MS_EAGAIN
 * if the file was removed concurrently.
 */
int state_files_lock_owner(int dir_fd, int flags, int *out, struct ms_err *err);

/*
 * Lets apid write to the lock file of an open LMDB environment. Moves the file to the directory
 * that is writable for apid, and leaves a symbolic link at the old path. The environment is in the
 * subdirectory epoch_name of the state directory dir_fd. Does nothing if the file was already
 * moved.
 */
int state_files_share_lock(int dir_fd, const char *epoch_name, struct ms_err *err);

/*
 * Removes the contents of a state directory. The directory and its subdirectory for lock files
 * remain, because the sandboxes of the workers refer to them.
 */
int state_files_clear(int dir_fd, struct ms_err *err);

/*
 * Removes the current user's abandoned state directories. A state directory is abandoned if its
 * node is not running and that node's data directory no longer exists. A state directory without an
 * owner file is skipped, because another process may still be creating it. Errors are ignored,
 * because a leftover directory only wastes space.
 */
void state_files_remove_leftovers(const char *parent, const char *own_name);

#endif
