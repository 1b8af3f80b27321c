/*
 * Serves snapshot files to raftd, which sends them to followers.
 *
 * Each transfer to a follower is called a session. A session keeps its snapshot file open, so the
 * data stays readable even if the file is removed.
 *
 * The thread that calls this module reads chunks directly into the IPC ring. These reads rarely
 * wait for the disk, because the chunks were recently written or read ahead. Even a slow read does
 * not delay Raft commits, because a different thread writes the Raft log.
 */
#ifndef METASTORE_STORAGED_SNAPSHOT_OUTGOING_H
#define METASTORE_STORAGED_SNAPSHOT_OUTGOING_H

#include <stdint.h>

#include "common/ipc/catalog.h"
#include "common/ipc/link.h"
#include "storaged/log/store.h"
#include "storaged/snapshot/checkpoint_stream.h"
#include "storaged/snapshot/files.h"

struct snapshot_outgoing;

/*
 * Maximum number of concurrent snapshot transfers (sessions), including those that are waiting for
 * a snapshot to be created.
 */
#define SNAPSHOT_OUTGOING_SESSIONS_MAX 16

/*
 * Creates the table of outgoing snapshot transfers (sessions). The `files` argument is borrowed.
 * Fails with MS_ENOMEM or MS_EIO.
 */
int snapshot_outgoing_create(struct snapshot_files *files, struct snapshot_outgoing **out,
                             struct ms_err *err);

/* Ends all snapshot transfers and frees `out`. Accepts NULL. */
void snapshot_outgoing_destroy(struct snapshot_outgoing *out);

/*
 * Returns a borrowed descriptor that becomes readable when snapshot_outgoing_collect() should be
 * called.
 */
int snapshot_outgoing_fd(const struct snapshot_outgoing *out);

/* Ends all snapshot transfers. Call this when the IPC link to raftd is lost. */
void snapshot_outgoing_reset(struct snapshot_outgoing *out);

/*
 * Handles SNAP_OPEN, which starts a snapshot transfer (a session). Returns MS_EPROTO if that
 * session already exists. Errors from ms_link_send() are passed on.
 */
int snapshot_outgoing_open(struct snapshot_outgoing *out, const struct ms_snap_open *message,
                           struct ms_link *link);
/*
 * Handles SNAP_CLOSE, which ends a snapshot transfer. A message for an unknown transfer is ignored.
 */
void snapshot_outgoing_close(struct snapshot_outgoing *out, const struct ms_snap_close *message);
/*
 * Handles SNAP_REVERIFY, which reports that a follower found a transferred snapshot corrupt. Starts
 * verifying the local file. A message for an unknown transfer is ignored.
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
/* Starts verifying the newest snapshot, if there is one, so that a corrupt one is replaced. */
void snapshot_outgoing_scrub(struct snapshot_outgoing *out);
/*
 * Returns true if a snapshot has been found corrupt and taken out of use since the last call. The
 * caller should then create a new snapshot.
 */
bool snapshot_outgoing_needs_replacement(struct snapshot_outgoing *out);

/* Handles SNAP_READ by sending SNAP_DATA immediately. Errors from ms_link_send() are passed on. */
int snapshot_outgoing_read(struct snapshot_outgoing *out, const struct ms_snap_read *message,
                           struct ms_link *link);

/*
 * Returns true if any transfer is waiting for a snapshot. The caller should then create a snapshot
 * whose index is at least *min_index.
 */
bool snapshot_outgoing_needs_snapshot(const struct snapshot_outgoing *out, raft_index *min_index);

/*
 * Call this after a snapshot was created. Each waiting transfer opens the new snapshot, unless the
 * transfer requires a higher index.
 */
void snapshot_outgoing_on_created(struct snapshot_outgoing *out);

/*
 * Returns true if any transfer is waiting for a RocksDB checkpoint. The caller must then call one
 * of the next two functions.
 */
bool snapshot_outgoing_needs_checkpoint(const struct snapshot_outgoing *out);

/* Gives a checkpoint to one transfer that waits for it. It is deleted when no longer needed. */
void snapshot_outgoing_take_checkpoint(struct snapshot_outgoing *out,
                                       struct checkpoint_stream *checkpoint,
                                       const struct snapshot_file *file,
                                       const struct engine_snapshot_info *info);

/* Makes the transfers that wait for a checkpoint use a regular snapshot instead. */
void snapshot_outgoing_forgo_checkpoint(struct snapshot_outgoing *out);

/*
 * Forbids or allows sending snapshots to followers. Forbidding rejects new and waiting transfers.
 * It also aborts running transfers: each fails at its next read, even if sending has been allowed
 * again by then.
 */
void snapshot_outgoing_forbid(struct snapshot_outgoing *out, bool is_forbidden);

/*
 * Rejects all transfers that are waiting for a snapshot. Call this when no snapshot can be created.
 */
void snapshot_outgoing_reject_waiting(struct snapshot_outgoing *out);

/*
 * Returns the lowest index of any snapshot that is being sent, or 0 if none is being sent. The
 * caller should keep the log entries after that index, because the follower needs them next.
 *
 * If the entries after a snapshot grow too large (see SNAPSHOT_OUTGOING_LOG_FACTOR), that snapshot
 * no longer counts toward the result. Otherwise a slow follower could block log compaction forever.
 */
raft_index snapshot_outgoing_lowest_index(const struct snapshot_outgoing *out,
                                          struct log_store *store);

/*
 * Limit on the size of the log entries that are kept for a follower during a snapshot transfer. The
 * limit is SNAPSHOT_OUTGOING_LOG_FACTOR times the snapshot size, but at least
 * SNAPSHOT_OUTGOING_LOG_BYTES_MIN.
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
