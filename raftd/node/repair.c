/*
 * Fetches a snapshot for a member whose state has diverged (storaged/recovery/quarantine.h).
 *
 * The member sends the leader a request that holds the lowest acceptable snapshot index, as 8
 * little-endian bytes. The leader responds with an ordinary snapshot transfer, and the member's
 * storaged rebuilds its state from the received file.
 *
 * The member's Raft core plays no part in the repair. It usually ignores the MsgSnap, because its
 * log already contains the entries that the snapshot covers.
 */
#include <string.h>

#include "common/base/clock.h"
#include "common/base/le.h"
#include "raftd/node/private.h"

#define REQUEST_BYTES 8

/*
 * Number of election timeouts between the end of a snapshot transfer and the next request for a
 * snapshot.
 */
#define RETRY_TIMEOUTS 2

int raftd_node_handle_state_status(struct raftd_node *node, const struct ms_ipc_message *message)
{
    struct ms_state_status status;

    memcpy(&status, message->body, sizeof(status));
    if (status.diverged_count > MS_STATUS_MEMBERS_MAX ||
        message->payload_bytes != status.diverged_count * sizeof(node_id)) {
        return MS_EPROTO;
    }
    node->transfer.is_quarantined = status.is_quarantined != 0;
    node->transfer.diverged_count = status.diverged_count;
    if (status.diverged_count > 0) {
        memcpy(node->transfer.diverged, message->payload, message->payload_bytes);
    }
    node->repair_index = status.repair_index;
    snapshot_exchange_want(node->snapshots, status.repair_index);
    return MS_OK;
}

void raftd_node_forget_state_status(struct raftd_node *node)
{
    node->transfer.is_quarantined = false;
    node->transfer.diverged_count = 0;
    node->repair_index = 0;
    snapshot_exchange_want(node->snapshots, 0);
}

void raftd_node_request_repair(struct raftd_node *node)
{
    uint8_t request[REQUEST_BYTES];

    if (node->repair_index == 0 || node->basic.lead == 0 || node->basic.lead == node->config.id) {
        return;
    }
    if (snapshot_exchange_is_receiving(node->snapshots)) {
        raftd_node_delay_repair(node);
    } else if (node->now.ns >= node->repair_at.ns) {
        ms_le_put_u64(request, node->repair_index);
        /* If the request is lost, the next tick repeats it. */
        (void)peers_network_send_control(&node->options.network, node->basic.lead,
                                         PEERS_CONTROL_REPAIR_REQUEST, request, sizeof(request));
    }
}

void raftd_node_delay_repair(struct raftd_node *node)
{
    node->repair_at = ms_clock_add_ms(node->now, RETRY_TIMEOUTS * node->config.election_timeout_ms);
}

int raftd_node_handle_repair_request(struct raftd_node *node, node_id from, const uint8_t *data,
                                     size_t len_bytes)
{
    struct raft_message message = {.type = RAFT_MSG_SNAP, .to = from, .from = node->config.id};
    struct raft_basic_status basic;
    raft_index index;

    if (len_bytes != REQUEST_BYTES) {
        return MS_EPROTO;
    }
    index = ms_le_get_u64(data);
    raft_basic_status(node->raft, &basic);
    if (basic.state != RAFT_STATE_LEADER || index > node->apply.applied ||
        snapshot_exchange_serves(node->snapshots, from)) {
        return MS_OK;
    }
    if (index < node->log_first_index) {
        index = node->log_first_index - 1;
    }
    /*
     * If storaged has no snapshot open for sending, do nothing. The member will repeat its request.
     * An open snapshot is safe to send, because storaged never opens one while its own state might
     * have diverged.
     */
    if (snapshot_exchange_newest(node->snapshots, index + 1, &message.snapshot) == MS_OK) {
        message.term = basic.term;
        raftd_node_send_message(node, &message);
    }
    return MS_OK;
}
