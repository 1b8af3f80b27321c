#include "storaged/raft_link/raft_requests.h"

void raft_requests_reset(struct raft_requests *requests)
{
    log_reads_reset(&requests->reads);
    snapshot_outgoing_reset(requests->out);
    snapshot_incoming_reset(requests->in);
}

static int measure_lease(const struct raft_requests *requests, const struct ms_lease_time *query,
                         struct ms_link *link)
{
    struct ms_lease_time time = *query;

    if (requests->measure_lease != NULL && requests->measure_lease(requests->measure_ctx, &time)) {
        /*
         * Ignore a full IPC ring. Responses to lease queries are best effort, and a query that gets
         * no response is sent again.
         */
        (void)ms_link_send(link, MS_IPC_LEASE_MEASURED, &time);
    }
    return MS_OK;
}

int raft_requests_handle(struct raft_requests *requests, const struct ms_ipc_message *message,
                         struct ms_link *link, struct ms_err *err)
{
    const void *body = message->body;

    switch (message->type) {
    case MS_IPC_LOG_READ:
        return log_reads_entries(&requests->reads, body, link, err);
    case MS_IPC_LOG_TERMS_READ:
        return log_reads_terms(&requests->reads, body, link, err);
    case MS_IPC_LEASE_MEASURE:
        return measure_lease(requests, body, link);
    case MS_IPC_SNAP_OPEN:
        return snapshot_outgoing_open(requests->out, body, link);
    case MS_IPC_SNAP_READ:
        return snapshot_outgoing_read(requests->out, body, link);
    case MS_IPC_SNAP_CLOSE:
        snapshot_outgoing_close(requests->out, body);
        return MS_OK;
    case MS_IPC_SNAP_REVERIFY:
        snapshot_outgoing_reverify(requests->out, body);
        return MS_OK;
    case MS_IPC_SNAP_RECEIVE:
        snapshot_incoming_receive(requests->in, body);
        return MS_OK;
    case MS_IPC_SNAP_WRITE:
        snapshot_incoming_write(requests->in, body, message->payload, message->payload_bytes);
        return MS_OK;
    case MS_IPC_SNAP_ABANDON:
        snapshot_incoming_abandon(requests->in, body);
        return MS_OK;
    default: /* unreachable: ms_link_receive() rejects other message types */
        return MS_EPROTO;
    }
}

bool raft_requests_has_pending(const struct raft_requests *requests)
{
    return snapshot_outgoing_is_due(requests->out) || snapshot_incoming_is_due(requests->in);
}

int raft_requests_send_pending(struct raft_requests *requests, struct ms_link *link)
{
    MS_TRY(snapshot_outgoing_send_opened(requests->out, link));
    return snapshot_incoming_send_progress(requests->in, link);
}
