/*
 * Decides which commands from the local apids and storaged are proposed to Raft.
 *
 * A committed command that the state machine does not understand would stop every member, so each
 * command is validated first. The command is copied out of the shared IPC ring before validation,
 * so that its sender can no longer change it.
 */
#include <string.h>

#include "common/base/clock.h"
#include "common/base/log.h"
#include "common/kv/command.h"
#include "raftd/node/private.h"

/*
 * Proposes a command that metastore generated itself and that no client is waiting for. Dropping
 * such a command is safe, because its sender repeats the command for as long as it is needed.
 */
static void propose_internal(struct raftd_node *node, const uint8_t *command, size_t len_bytes)
{
    struct raft_entry entry = {.type = RAFT_ENTRY_NORMAL, .len_bytes = len_bytes};
    uint8_t *bytes = NULL;

    if (node->phase != NODE_RUNNING || !disk_pressure_has_space(&node->disk, command, len_bytes) ||
        raft_buffer_create(&node->alloc, len_bytes, &entry.owner, &bytes) != MS_OK) {
        return;
    }
    memcpy(bytes, command, len_bytes);
    entry.data = bytes;
    (void)raft_propose(node->raft, &entry, 1);
    raft_buffer_release(entry.owner);
}

int raftd_node_handle_internal_proposal(struct raftd_node *node,
                                        const struct ms_ipc_message *message)
{
    struct ms_internal_proposal proposal;
    const uint8_t *command;
    int rc;

    if (message->payload_bytes < MS_COMMAND_HEADER_BYTES) {
        return MS_EPROTO;
    }
    command = proposals_stage(&node->proposals, message->payload, message->payload_bytes);
    if (command == NULL) {
        return MS_OK; /* Out of memory, so drop the command. storaged sends it again later. */
    }
    rc = cluster_version_check_command(&node->version, command, message->payload_bytes, node->now);
    memcpy(&proposal, message->body, sizeof(proposal));
    /*
     * A member whose state has diverged must not propose lease expirations or history compactions,
     * because they would be based on the wrong state.
     */
    if (rc == MS_OK && (proposal.from_any_member != 0 ||
                        ((node->basic.state == RAFT_STATE_LEADER || proposal.may_forward != 0) &&
                         !node->transfer.is_quarantined))) {
        propose_internal(node, command, message->payload_bytes);
    }
    return rc == MS_ECORRUPT ? MS_EPROTO : MS_OK;
}

void raftd_node_raise_version(struct raftd_node *node)
{
    struct ms_command command = {.kind = MS_COMMAND_CLUSTER_VERSION};
    uint8_t bytes[MS_COMMAND_HEADER_BYTES + sizeof(command.cluster_version)];

    command.cluster_version = cluster_version_run(&node->version, node->now);
    if (command.cluster_version != 0 && node->basic.state == RAFT_STATE_LEADER) {
        ms_command_encode(&command, bytes);
        propose_internal(node, bytes, sizeof(bytes));
    }
}

/*
 * Adds an apid's command to the next batch of proposals. If the command is rejected, returns false
 * and sets *reason.
 */
static bool add_to_batch(struct raftd_node *node, struct api_client_ref from,
                         const struct ms_propose *propose, const struct ms_ipc_message *message,
                         enum ms_reject_reason *reason)
{
    const uint8_t *command =
        proposals_stage(&node->proposals, message->payload, message->payload_bytes);
    int rc;

    if (command == NULL) {
        *reason = MS_REJECTED_BUSY;
        return false;
    }
    rc = cluster_version_check_command(&node->version, command, message->payload_bytes, node->now);
    if (rc == MS_OK) {
        proposals_add(&node->proposals, from, propose, message->payload_bytes);
        return true;
    }
    if (rc == MS_ECORRUPT) {
        ms_log(MS_LOG_ERROR, "rejected a malformed command from apid",
               MS_F_U64("instance", from.instance), MS_F_U64("bytes", message->payload_bytes));
    } else if (rc == MS_EAGAIN && node->repropose_at.ns == 0) {
        node->repropose_at = ms_clock_add_ms(node->now, node->config.heartbeat_interval_ms);
    }
    *reason = rc == MS_EAGAIN ? MS_REJECTED_RETRY_LATER : MS_REJECTED_VERSION;
    return false;
}

int raftd_node_handle_propose(struct raftd_node *node, struct api_client_ref from,
                              const struct ms_ipc_message *message)
{
    struct ms_propose propose;
    enum ms_reject_reason reason;

    memcpy(&propose, message->body, sizeof(propose));
    if (message->payload_bytes < MS_COMMAND_HEADER_BYTES) {
        return MS_EPROTO;
    }
    if (!disk_pressure_has_space(&node->disk, message->payload, message->payload_bytes)) {
        reason = MS_REJECTED_NO_SPACE;
    } else if (message->payload_bytes > node->entry_bytes_max) {
        reason = MS_REJECTED_TOO_LARGE;
    } else if (disk_pressure_write_stalled(&node->disk, message->payload, message->payload_bytes)) {
        reason = MS_REJECTED_RETRY_LATER;
        node->has_deferred_proposals = true;
    } else if (add_to_batch(node, from, &propose, message, &reason)) {
        return MS_OK;
    }
    proposals_reject_one(from, propose.id, reason, &node->api);
    if (reason != MS_REJECTED_RETRY_LATER) {
        ms_metrics_add(node->options.metrics, MS_METRIC_RAFT_PROPOSALS_REJECTED, 1);
    }
    return MS_OK;
}

void raftd_node_send_proposals_lost(struct raftd_node *node)
{
    node->proposals_at_risk = false;
    node->repropose_at.ns = 0;
    api_clients_proposals_lost(&node->api, node->basic.term);
}
