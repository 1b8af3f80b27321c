/*
 * Asks a node on this machine for a snapshot, through its admin socket.
 */
#ifndef METASTORE_SUPERVISOR_BACKUP_SNAPSHOT_H
#define METASTORE_SUPERVISOR_BACKUP_SNAPSHOT_H

#include <stdbool.h>
#include <stdint.h>

#include "supervisor/backup/verifier.h"

#define BACKUP_SNAPSHOT_TEXT_BYTES 4096

/*
 * Requests a snapshot through the admin socket, and waits for it without a time limit. The snapshot
 * contains every acknowledged write, unless is_local is true. The caller owns *out_fd.
 */
int backup_snapshot_open(const char *socket_path, bool is_local,
                         const struct backup_monitor *monitor, int *out_fd, uint64_t *size_bytes,
                         struct ms_err *err);

/*
 * Makes the node take a snapshot of its own state, and waits for it without a time limit. Stores
 * the node's one-line description of the snapshot in `text`.
 */
int backup_snapshot_take(const char *socket_path, bool json, const struct backup_monitor *monitor,
                         char text[static BACKUP_SNAPSHOT_TEXT_BYTES], struct ms_err *err);

#endif
