/*
 * snapshot_out: snapshots that raftd reads in order to send them to followers.
 *
 * A session is an open file: it stays readable although the snapshot may be removed meanwhile.
 * Owner thread. Pieces are read straight into the ring. As a rule they come from the page cache,
 * for they were written not long ago, or are read ahead. Should one come from the disk, commits
 * need not wait: the log is written by its own thread.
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

/* Sessions open at a time, those included that wait for a snapshot to be made. */
#define SNAPSHOT_OUTGOING_SESSIONS_MAX 16

/* files is borrowed. MS_ENOMEM, MS_EIO. */
int snapshot_outgoing_create(struct snapshot_files *files, struct snapshot_outgoing **out,
                        struct ms_err *err);
void snapshot_outgoing_destroy(struct snapshot_outgoing *out);

/* Readable when snapshot_out_collect has something to do; borrowed. */
int snapshot_outgoing_fd(const struct snapshot_outgoing *out);

/* The link is gone, and all sessions with it. */
void snapshot_outgoing_reset(struct snapshot_outgoing *out);

/* SNAP_OPEN. MS_EPROTO: the session exists; others as ms_link_send. */
int snapshot_outgoing_open(struct snapshot_outgoing *out, const struct ms_snap_open *message,
                      struct ms_link *link);
/* SNAP_CLOSE; of a session that does not exist: nothing. */
void snapshot_outgoing_close(struct snapshot_outgoing *out, const struct ms_snap_close *message);
/* SNAP_DOUBT; of a session that does not exist: nothing. */
void snapshot_outgoing_reverify(struct snapshot_outgoing *out, const struct ms_snap_reverify *message);
/* Takes note of what a look at a doubted snapshot has come to; sets aside a damaged one. */
void snapshot_outgoing_collect(struct snapshot_outgoing *out);
/*
 * Whether the snapshot may be handed out as a backup: it is looked through first, and asked for
 * again when that has come to something.
 */
bool snapshot_outgoing_ensure_verified(struct snapshot_outgoing *out, const struct snapshot_file *file);
/* True once after a damaged snapshot was set aside: another one is needed. */
bool snapshot_outgoing_needs_replacement(struct snapshot_outgoing *out);

/* SNAP_READ: answers at once. As ms_link_send. */
int snapshot_outgoing_read(struct snapshot_outgoing *out, const struct ms_snap_read *message,
                      struct ms_link *link);

/* True: sessions wait for a snapshot of at least *min_index, which should be made. */
bool snapshot_outgoing_needs_snapshot(const struct snapshot_outgoing *out, raft_index *min_index);

/* A snapshot was made: sessions that it satisfies get it. */
void snapshot_outgoing_on_created(struct snapshot_outgoing *out);

/* No snapshot can be made: refuses the sessions that wait for one. */
void snapshot_outgoing_reject_waiting(struct snapshot_outgoing *out);

/*
 * The lowest index of an open session; 0: there is none. The log is wanted from there on. A session
 * does not count once the log behind it takes more of the disk than another snapshot would: a
 * member that takes nothing, or takes it too slowly, must not keep the log for ever.
 */
raft_index snapshot_outgoing_lowest_index(const struct snapshot_outgoing *out, struct log_store *store);

/* The log is kept for a session up to so many times the size of its snapshot, and this much. */
#define SNAPSHOT_OUTGOING_LOG_FACTOR    2
#define SNAPSHOT_OUTGOING_LOG_BYTES_MIN (UINT64_C(64) << 20)

/* Whether SNAP_OPENED is due; sends what has room. As ms_link_send. */
bool snapshot_outgoing_is_due(const struct snapshot_outgoing *out);
int snapshot_outgoing_send_opened(struct snapshot_outgoing *out, struct ms_link *link);

#endif
