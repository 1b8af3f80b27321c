/*
 * Handles raftd's IPC messages for a snapshot arriving from the leader, and reports progress back.
 *
 * Only one transfer is active at a time. This module tracks that transfer and validates raftd's
 * messages, while snapshot_receiver writes the data. Call all functions on the thread that owns
 * this module's state.
 */
#ifndef METASTORE_STORAGED_SNAPSHOT_INCOMING_H
#define METASTORE_STORAGED_SNAPSHOT_INCOMING_H

#include <stddef.h>
#include <stdint.h>

#include "common/ipc/catalog.h"
#include "common/ipc/link.h"
#include "storaged/snapshot/receiver.h"

struct snapshot_incoming;

/* Creates the handler for incoming snapshots. Copies `options`. Fails with MS_ENOMEM or MS_EIO. */
int snapshot_incoming_create(const struct snapshot_receiver_options *options,
                             struct snapshot_incoming **out, struct ms_err *err);

/*
 * Cancels the active transfer and frees the handler. Data already written stays on disk. Accepts
 * NULL.
 */
void snapshot_incoming_destroy(struct snapshot_incoming *in);

/*
 * Returns a borrowed descriptor that becomes readable when snapshot_incoming_collect() should be
 * called.
 */
int snapshot_incoming_fd(const struct snapshot_incoming *in);

/*
 * Collects the receiver thread's progress or final status, and clears the event on
 * snapshot_incoming_fd(). Returns MS_EVERSION if the snapshot requires a later cluster version.
 * Other failures are reported to the sender instead of being returned, because a retry may succeed.
 */
int snapshot_incoming_collect(struct snapshot_incoming *in, struct ms_err *err);

/*
 * Handles SNAP_RECEIVE: starts a transfer, replacing any active one. Errors are reported to raftd
 * in SNAP_PROGRESS.
 */
void snapshot_incoming_receive(struct snapshot_incoming *in, const struct ms_snap_receive *message);

/*
 * Handles SNAP_WRITE: copies the data to the receiver thread. If the offset or length is
 * unexpected, the transfer fails and the failure is reported in SNAP_PROGRESS. Data for an inactive
 * transfer is ignored.
 */
void snapshot_incoming_write(struct snapshot_incoming *in, const struct ms_snap_write *message,
                             const uint8_t *data, size_t len_bytes);

/* Handles SNAP_ABANDON: cancels the transfer if it is still the active one. */
void snapshot_incoming_abandon(struct snapshot_incoming *in, const struct ms_snap_abandon *message);

/* Cancels the active transfer. Call it when the link to raftd is lost. */
void snapshot_incoming_reset(struct snapshot_incoming *in);

/* While is_held is true, raftd is not told of a complete snapshot, and so does not install it. */
void snapshot_incoming_hold(struct snapshot_incoming *in, bool is_held);

/* Returns true if a SNAP_PROGRESS message is waiting to be sent. */
bool snapshot_incoming_is_due(const struct snapshot_incoming *in);

/* Sends the pending SNAP_PROGRESS message, if any. Returns the status of ms_link_send(). */
int snapshot_incoming_send_progress(struct snapshot_incoming *in, struct ms_link *link);

/*
 * Returns true if the latest transfer delivered a complete snapshot. In that case, *out identifies
 * the snapshot.
 */
bool snapshot_incoming_completed(const struct snapshot_incoming *in, struct snapshot_file *out);

#endif
