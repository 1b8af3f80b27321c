/*
 * snapshot_in: what raftd says about a snapshot from the leader, and what it is told.
 *
 * One transfer at a time. snapshot_receiver does the work; snapshot_in knows which transfer it
 * serves, and checks what raftd sends. Owner thread.
 */
#ifndef METASTORE_STORAGED_SNAPSHOT_INCOMING_H
#define METASTORE_STORAGED_SNAPSHOT_INCOMING_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "common/ipc/catalog.h"
#include "common/ipc/link.h"
#include "storaged/snapshot/received_files.h"

struct snapshot_incoming;

/* files is borrowed. MS_ENOMEM, MS_EIO. */
int snapshot_incoming_create(struct received_files *files, struct snapshot_incoming **out, struct ms_err *err);

/* Gives up what is under way; what is on disk stays. NULL is allowed. */
void snapshot_incoming_destroy(struct snapshot_incoming *in);

/* Readable when snapshot_in_tell may have something to say; borrowed. */
int snapshot_incoming_fd(const struct snapshot_incoming *in);

/* Resets the descriptor and takes what has happened. */
void snapshot_incoming_collect(struct snapshot_incoming *in);

/* SNAP_RECEIVE, SNAP_WRITE and SNAP_ABANDON. What is wrong with them, SNAP_PROGRESS will say. */
void snapshot_incoming_receive(struct snapshot_incoming *in, const struct ms_snap_receive *message);
void snapshot_incoming_write(struct snapshot_incoming *in, const struct ms_snap_write *message,
                       const uint8_t *data, size_t len_bytes);
void snapshot_incoming_abandon(struct snapshot_incoming *in, const struct ms_snap_abandon *message);

/* The link is gone, and the transfer with it. */
void snapshot_incoming_reset(struct snapshot_incoming *in);

/* Whether SNAP_PROGRESS is due; sends it. As ms_link_send. */
bool snapshot_incoming_is_due(const struct snapshot_incoming *in);
int snapshot_incoming_send_progress(struct snapshot_incoming *in, struct ms_link *link);

#endif
