#include "raftd/node/repair.h"

#include <string.h>

#include "common/base/clock.h"
#include "common/base/le.h"

#define REQUEST_BYTES 8

/*
 * Number of election timeouts between the end of a snapshot transfer and the next request for a
 * snapshot.
 */
#define RETRY_TIMEOUTS 2

int raftd_repair_handle_state_status(struct raftd_repair *repair,
                                     const struct ms_ipc_message *message)
{
    struct ms_state_status status;

    memcpy(&status, message->body, sizeof(status));
    if (status.diverged_count > MS_STATUS_MEMBERS_MAX ||
        message->payload_bytes != status.diverged_count * sizeof(node_id)) {
        return MS_EPROTO;
    }
    repair->transfer->is_quarantined = status.is_quarantined != 0;
    repair->transfer->diverged_count = status.diverged_count;
    if (status.diverged_count > 0) {
        memcpy(repair->transfer->diverged, message->payload, message->payload_bytes);
    }
    repair->repair_index = status.repair_index;
    snapshot_exchange_want(repair->snapshots->exchange, status.repair_index);
    return MS_OK;
}

void raftd_repair_forget_state_status(struct raftd_repair *repair)
{
    repair->transfer->is_quarantined = false;
    repair->transfer->diverged_count = 0;
    repair->repair_index = 0;
    snapshot_exchange_want(repair->snapshots->exchange, 0);
}

void raftd_repair_request(struct raftd_repair *repair)
{
    uint8_t request[REQUEST_BYTES];

    if (repair->repair_index == 0 || repair->env->basic.lead == 0 ||
        repair->env->basic.lead == repair->env->config.id) {
        return;
    }
    if (snapshot_exchange_is_receiving(repair->snapshots->exchange)) {
        raftd_repair_delay(repair);
    } else if (repair->env->now.ns >= repair->repair_at.ns) {
        ms_le_put_u64(request, repair->repair_index);
        /* If the request is lost, the next tick repeats it. */
        (void)peers_network_send_control(&repair->env->options.network, repair->env->basic.lead,
                                         PEERS_CONTROL_REPAIR_REQUEST, request, sizeof(request));
    }
}

void raftd_repair_delay(struct raftd_repair *repair)
{
    repair->repair_at =
        ms_clock_add_ms(repair->env->now, RETRY_TIMEOUTS * repair->env->config.election_timeout_ms);
}

int raftd_repair_handle_request(struct raftd_repair *repair, node_id from, const uint8_t *data,
                                size_t len_bytes)
{
    struct raft_message message = {
        .type = RAFT_MSG_SNAP, .to = from, .from = repair->env->config.id};
    struct raft_basic_status basic;
    raft_index index;

    if (len_bytes != REQUEST_BYTES) {
        return MS_EPROTO;
    }
    index = ms_le_get_u64(data);
    raft_basic_status(repair->env->raft, &basic);
    if (basic.state != RAFT_STATE_LEADER || index > repair->storage->apply.applied ||
        snapshot_exchange_serves(repair->snapshots->exchange, from)) {
        return MS_OK;
    }
    if (index < repair->storage->log_first_index) {
        index = repair->storage->log_first_index - 1;
    }
    /*
     * If storaged has no snapshot open for sending, do nothing. The member will repeat its request.
     * An open snapshot is safe to send, because storaged never opens one while its own state might
     * have diverged.
     */
    if (raftd_snapshots_newest(repair->snapshots, from, index + 1, &message.snapshot) == MS_OK) {
        message.term = basic.term;
        raftd_outbox_send(repair->outbox, &message);
    }
    return MS_OK;
}
