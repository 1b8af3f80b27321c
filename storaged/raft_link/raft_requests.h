/*
 * Dispatches raftd's log reads, lease queries and snapshot transfer requests. These requests arrive
 * on the same IPC link as raftd's requests to apply entries.
 */
#ifndef METASTORE_STORAGED_RAFT_LINK_RAFT_REQUESTS_H
#define METASTORE_STORAGED_RAFT_LINK_RAFT_REQUESTS_H

#include "common/base/err.h"
#include "common/ipc/link.h"
#include "storaged/log/reads.h"
#include "storaged/snapshot/incoming.h"
#include "storaged/snapshot/outgoing.h"

/*
 * Callback that stores a lease's remaining time in time->remaining_ms. Returns true to have that
 * time sent to raftd, or false to send no response.
 */
typedef bool raft_requests_measure_lease(void *ctx, struct ms_lease_time *time);

struct raft_requests {
    struct log_reads reads;
    struct snapshot_outgoing *out; /* the `out` and `in` pointers are borrowed */
    struct snapshot_incoming *in;
    raft_requests_measure_lease *measure_lease; /* may be NULL */
    void *measure_ctx;
};

/* Abandons all open log reads and snapshot transfers. Call it when the link closes. */
void raft_requests_reset(struct raft_requests *requests);

/*
 * Handles one request from raftd. Returns MS_EAGAIN if the outgoing IPC ring is full, in which case
 * the caller must retry with the same message. Returns MS_EPROTO if raftd violated the protocol.
 * Returns MS_ENOMEM, MS_ECORRUPT or MS_EIO if the log cannot be read.
 */
int raft_requests_handle(struct raft_requests *requests, const struct ms_ipc_message *message,
                         struct ms_link *link, struct ms_err *err);

/* Returns true if a deferred response is ready to be sent. */
bool raft_requests_has_pending(const struct raft_requests *requests);

/*
 * Sends raftd as many deferred responses as fit in the IPC ring. Returns the same errors as
 * ms_link_send().
 */
int raft_requests_send_pending(struct raft_requests *requests, struct ms_link *link);

#endif
