/*
 * Serves snapshot files to raftd, which sends them to followers.
 *
 * Each transfer to a follower is a session. A session keeps its snapshot file open, so the data
 * stays readable even if the file is removed. Chunks are read directly into the IPC ring, on the
 * owner thread. The chunks usually come from the page cache, because they were written recently or
 * read ahead. A read that does wait for the disk does not delay Raft commits, because the log has
 * its own thread.
 */
#ifndef METASTORE_STORAGED_SNAPSHOT_OUTGOING_H
#define METASTORE_STORAGED_SNAPSHOT_OUTGOING_H

#include <stdbool.h>
#include <stdint.h>

#include "common/ipc/catalog.h"
#include "common/ipc/link.h"
#include "storaged/log/store.h"
#include "storaged/snapshot/files.h"

struct snapshot_outgoing;

/* Maximum number of concurrent sessions, including those waiting for a snapshot to be created. */
#define SNAPSHOT_OUTGOING_SESSIONS_MAX 16

/*
 * Creates the table of outgoing snapshot transfers (sessions). The `files` argument is borrowed.
 * Fails with MS_ENOMEM or MS_EIO.
 */
int snapshot_outgoing_create(struct snapshot_files *files, struct snapshot_outgoing **out,
                             struct ms_err *err);

/* Closes all sessions and frees the session table. Accepts NULL. */
void snapshot_outgoing_destroy(struct snapshot_outgoing *out);

/*
 * Returns a borrowed descriptor that becomes readable when snapshot_outgoing_collect() should be
 * called.
 */
int snapshot_outgoing_fd(const struct snapshot_outgoing *out);

/* Closes all sessions. Call it when the link to raftd is lost. */
void snapshot_outgoing_reset(struct snapshot_outgoing *out);

/*
 * Handles SNAP_OPEN: starts a session. Returns MS_EPROTO if the session already exists. Errors from
 * ms_link_send() are passed on.
 */
int snapshot_outgoing_open(struct snapshot_outgoing *out, const struct ms_snap_open *message,
                           struct ms_link *link);
/* Handles SNAP_CLOSE: ends a session. An unknown session is ignored. */
void snapshot_outgoing_close(struct snapshot_outgoing *out, const struct ms_snap_close *message);
/*
 * Handles SNAP_REVERIFY, which reports that a follower found the session's snapshot corrupt. Starts
 * verifying the file. An unknown session is ignored.
 */
void snapshot_outgoing_reverify(struct snapshot_outgoing *out,
                                const struct ms_snap_reverify *message);
/*
 * Collects the result of verifying a snapshot in the background. If the snapshot is corrupt, it is
 * quarantined (renamed to NAME.corrupt).
 */
void snapshot_outgoing_collect(struct snapshot_outgoing *out);
/*
 * Returns true if the snapshot has passed verification and may be used as a backup. Otherwise
 * starts verifying the snapshot and returns false. In that case, call this function again after the
 * verification has finished.
 */
bool snapshot_outgoing_ensure_verified(struct snapshot_outgoing *out,
                                       const struct snapshot_file *file);
/*
 * Returns true if a corrupt snapshot has been quarantined since the last call. The caller should
 * then create a new snapshot.
 */
bool snapshot_outgoing_needs_replacement(struct snapshot_outgoing *out);

/* Handles SNAP_READ by sending SNAP_DATA immediately. Errors from ms_link_send() are passed on. */
int snapshot_outgoing_read(struct snapshot_outgoing *out, const struct ms_snap_read *message,
                           struct ms_link *link);

/*
 * Returns true if sessions are waiting for a snapshot. The caller should then create a snapshot
 * whose index is at least *min_index.
 */
bool snapshot_outgoing_needs_snapshot(const struct snapshot_outgoing *out, raft_index *min_index);

/*
 * Call this after a snapshot was created. Each waiting session opens the new snapshot if its index
 * is high enough for that session.
 */
void snapshot_outgoing_on_created(struct snapshot_outgoing *out);

/*
 * Forbids or allows sending snapshots. While it is forbidden, new and waiting sessions are
 * rejected. Sessions that were open fail at their next read, even if sending has been allowed
 * again.
 */
void snapshot_outgoing_forbid(struct snapshot_outgoing *out, bool is_forbidden);

/* Rejects all waiting sessions. Call it when no snapshot can be created. */
void snapshot_outgoing_reject_waiting(struct snapshot_outgoing *out);

/*
 * Returns the lowest snapshot index among open sessions, or 0 if there are none. The log should be
 * retained from that index on. A session is ignored once the log after its snapshot exceeds the
 * size limit (see SNAPSHOT_OUTGOING_LOG_FACTOR), so that a stalled or slow follower cannot block
 * log compaction forever.
 */
raft_index snapshot_outgoing_lowest_index(const struct snapshot_outgoing *out,
                                          struct log_store *store);

/*
 * The log retained for a session is limited to SNAPSHOT_OUTGOING_LOG_FACTOR times the snapshot size
 * or SNAPSHOT_OUTGOING_LOG_BYTES_MIN, whichever is larger.
 */
#define SNAPSHOT_OUTGOING_LOG_FACTOR    2
#define SNAPSHOT_OUTGOING_LOG_BYTES_MIN (UINT64_C(64) << 20)

/* Returns true if a SNAP_OPENED message is waiting to be sent. */
bool snapshot_outgoing_is_due(const struct snapshot_outgoing *out);

/*
 * Sends as many pending SNAP_OPENED messages as fit into the link. Errors from ms_link_send() are
 * passed on.
 */
int snapshot_outgoing_send_opened(struct snapshot_outgoing *out, struct ms_link *link);

#endif
