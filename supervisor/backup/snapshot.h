/*
 * Asks a node on this machine for a snapshot, through its admin socket.
 */
#ifndef METASTORE_SUPERVISOR_BACKUP_SNAPSHOT_H
#define METASTORE_SUPERVISOR_BACKUP_SNAPSHOT_H

#include <stdint.h>

#include "supervisor/backup/verifier.h"

#define BACKUP_SNAPSHOT_TEXT_BYTES 8192

struct backup_socket {
    const char *path;
    bool is_local;          /* True to take the node's data without contacting the leader. */
    raft_index after_index; /* If not 0, requests the archive segment after this entry. */
};

struct backup_snapshot {
    int fd; /* Owned by the caller. */
    uint64_t size_bytes;
    raft_index first_index;                    /* The first entry of a segment. */
    char key_file[BACKUP_SNAPSHOT_TEXT_BYTES]; /* The node's --backup-key-file, or "". */
};

/*
 * Requests a snapshot through the admin socket, and waits for it without a time limit. The snapshot
 * contains every acknowledged write, unless node->is_local is true.
 */
int backup_snapshot_open(const struct backup_socket *node, const struct backup_monitor *monitor,
                         struct backup_snapshot *out, struct ms_err *err);

/*
 * Makes the node take a snapshot of its own state, and waits for it without a time limit. Stores
 * the node's one-line description of the snapshot in `text`.
 */
int backup_snapshot_take(const char *socket_path, bool json, const struct backup_monitor *monitor,
                         char text[static BACKUP_SNAPSHOT_TEXT_BYTES], struct ms_err *err);

#endif
