/*
 * Decides whether the local node and a quorum have enough disk space for a command.
 *
 * A follower that is low on disk space falls behind if the other voters form a quorum. If the
 * quorum depends on members that are low on space, the leader rejects commands that grow the store.
 * Otherwise those members would fill their disks, and not even a delete could be committed.
 *
 * Each member reports changes of its disk space level in a PEERS_CONTROL_DISK_SPACE control
 * message, which contains one byte of type enum ms_log_space_level. A new connection starts at
 * MS_LOG_SPACE_OK.
 *
 * A write stall is a temporary shortage that storaged resolves by itself. raftd buffers nothing
 * during the stall: the apids propose again, and the leader resends its entries. No log write is
 * outstanding, so the disk is not reported as stalled. Reads, deletes and lease renewals continue.
 */
#include "common/kv/space_policy.h"
#include "common/log.h"
#include "raftd/node_private.h"

/*
 * A follower that is low on disk space still accepts this many bytes of puts, because a delete that
 * frees space may follow them in the log.
 */
#define LOW_SPACE_BYTES_MAX (UINT64_C(12) << 20)

/* Returns the position of a member in low_peers, or count if the member is not listed. */
static size_t find(const struct node_space *space, node_id id)
{
    size_t pos = 0;

    while (pos < space->count && space->low_peers[pos].id != id) {
        pos++;
    }
    return pos;
}

enum ms_log_space_level raftd_node_peer_space(const struct raftd_node *node, node_id peer)
{
    const size_t pos = find(&node->space, peer);

    return pos < node->space.count ? node->space.low_peers[pos].level : MS_LOG_SPACE_OK;
}

/*
 * Returns true if at least one voter is at the given disk space level or worse, and the remaining
 * connected voters do not form a quorum.
 */
static bool quorum_blocked_at(const struct raftd_node *node, enum ms_log_space_level level)
{
    struct raft_status status;
    size_t voters = 0;
    size_t affected = 0;
    size_t available = 0;

    raft_status(node->raft, &status);
    for (size_t i = 0; i < status.progress_count; i++) {
        const node_id id = status.progress[i].id;

        if (status.progress[i].is_learner) {
            continue;
        }
        voters++;
        if (raftd_node_peer_space(node, id) >= level) {
            affected++;
        } else if (id == node->config.id ||
                   peers_network_is_connected(&node->options.network, id)) {
            available++;
        }
    }
    return affected > 0 && available <= voters / 2;
}

static enum ms_log_space_level quorum_space_level(const struct raftd_node *node)
{
    if (node->space.count == 0 || node->basic.state != RAFT_STATE_LEADER ||
        !quorum_blocked_at(node, MS_LOG_SPACE_LOW)) {
        return MS_LOG_SPACE_OK;
    }
    return quorum_blocked_at(node, MS_LOG_SPACE_FULL) ? MS_LOG_SPACE_FULL : MS_LOG_SPACE_LOW;
}

bool raftd_node_has_space(const struct raftd_node *node, const uint8_t *command, size_t len_bytes)
{
    const enum ms_log_space_level level = node->space.quorum_level;

    return !node->space.drops_appends && log_client_has_space(&node->log, command, len_bytes) &&
           (level == MS_LOG_SPACE_OK ||
            (level == MS_LOG_SPACE_LOW && !ms_command_grows_store(command, len_bytes)));
}

bool raftd_node_write_stalled(const struct raftd_node *node, const uint8_t *command,
                              size_t len_bytes)
{
    return node->log.write_stalled && ms_command_grows_store(command, len_bytes);
}

enum ms_log_space_level raftd_node_local_space(const struct raftd_node *node)
{
    return node->space.drops_appends ? MS_LOG_SPACE_FULL
                                     : (enum ms_log_space_level)node->log.space_level;
}

/*
 * Returns true if the other voters that are connected to this follower and have enough disk space
 * form a quorum.
 */
static bool others_form_quorum(const struct raftd_node *node)
{
    struct raft_conf_state conf;
    size_t available = 0;

    membership_to_core(&node->membership, &conf);
    for (size_t i = 0; i < conf.voters.count; i++) {
        const node_id id = conf.voters.ids[i];

        if (id != node->config.id && peers_network_is_connected(&node->options.network, id) &&
            raftd_node_peer_space(node, id) == MS_LOG_SPACE_OK) {
            available++;
        }
    }
    return available > conf.voters.count / 2;
}

bool raftd_node_drops_append(struct raftd_node *node, const struct raft_message *append)
{
    struct node_space *space = &node->space;
    struct raft_basic_status basic;
    uint64_t bytes = 0;

    if ((node->log.space_level == MS_LOG_SPACE_OK && !node->log.write_stalled) ||
        append->entries.count == 0) {
        return false;
    }
    raft_basic_status(node->raft, &basic);
    if (append->index > basic.last_index) {
        return false; /* The core will reject this append, and the leader needs that rejection. */
    }
    for (size_t i = 0; i < append->entries.count; i++) {
        const struct raft_entry *entry = &append->entries.entries[i];

        if (entry->type == RAFT_ENTRY_NORMAL &&
            ms_command_grows_store(entry->data, entry->len_bytes)) {
            bytes += entry->len_bytes;
        }
    }
    if (node->log.write_stalled) {
        return bytes > 0;
    }
    space->drops_appends = bytes > 0 &&
                           (space->low_space_bytes >= LOW_SPACE_BYTES_MAX ||
                            node->log.space_level == MS_LOG_SPACE_FULL) &&
                           (append->commit > basic.last_index || others_form_quorum(node));
    space->low_space_bytes += bytes;
    return space->drops_appends;
}

void raftd_node_send_space(struct raftd_node *node, node_id peer)
{
    const uint8_t control = (uint8_t)node->space.sent_level;

    if (peers_network_send_control(&node->options.network, peer, PEERS_CONTROL_DISK_SPACE, &control,
                                   sizeof(control)) != MS_OK &&
        peers_network_is_connected(&node->options.network, peer)) {
        node->space.resend_level = true;
    }
}

void raftd_node_check_space(struct raftd_node *node)
{
    const struct ms_conf_state *conf = &node->admission.conf;
    const enum ms_log_space_level level = quorum_space_level(node);
    struct node_space *space = &node->space;

    if (level != MS_LOG_SPACE_OK && space->quorum_level == MS_LOG_SPACE_OK) {
        ms_log(MS_LOG_ERROR, "rejecting writes: too many voters are out of disk space",
               MS_F_U64("full_members", space->count));
    }
    space->quorum_level = level;
    if (space->has_deferred_proposals && !node->log.write_stalled) {
        space->has_deferred_proposals = false;
        api_clients_proposals_lost(&node->api, node->basic.term);
    }
    if (node->log.space_level == MS_LOG_SPACE_OK || node->basic.state == RAFT_STATE_LEADER) {
        space->low_space_bytes = 0;
        space->drops_appends = false;
    }
    if (space->sent_level == raftd_node_local_space(node) && !space->resend_level) {
        return;
    }
    space->sent_level = raftd_node_local_space(node);
    space->resend_level = false;
    for (size_t i = 0; i < conf->member_count; i++) {
        if (conf->members[i].id != node->config.id) {
            raftd_node_send_space(node, conf->members[i].id);
        }
    }
}

void raftd_node_clear_peer_space(struct raftd_node *node, node_id peer)
{
    struct node_space *space = &node->space;
    const size_t pos = find(space, peer);

    if (pos < space->count) {
        space->low_peers[pos] = space->low_peers[--space->count];
    }
}

int raftd_node_handle_space(struct raftd_node *node, node_id from, const uint8_t *data,
                            size_t len_bytes)
{
    struct node_space *space = &node->space;

    if (len_bytes != 1 || data[0] > MS_LOG_SPACE_FULL) {
        return MS_EPROTO;
    }
    raftd_node_clear_peer_space(node, from);
    if (data[0] != MS_LOG_SPACE_OK && space->count < MS_STATUS_MEMBERS_MAX) {
        space->low_peers[space->count++] =
            (struct node_peer_space){.id = from, .level = (enum ms_log_space_level)data[0]};
    }
    return MS_OK;
}
