/*
 * Handles messages from and to the other members.
 *
 * Raft messages are passed to raft_step() as they arrive, and the responses are sent together in
 * the node's next iteration. A message that the node cannot accept now is dropped as if the network
 * had lost it, and the sending Raft core or apid later resends the message. Snapshot transfers and
 * membership requests are passed to their own modules.
 */
#include <string.h>

#include "common/base/clock.h"
#include "common/base/le.h"
#include "common/base/log.h"
#include "raftd/api/proposals_rejected.h"
#include "raftd/conf/snapshot_conf.h"
#include "raftd/node/lease_relay.h"
#include "raftd/node/private.h"

/* ---- messages out ---- */

/*
 * Schedules a PROPOSALS_LOST message to the apids, because forwarded proposals might have been
 * lost.
 */
static void schedule_proposals_lost(struct raftd_node *node)
{
    if (node->proposals_at_risk && node->repropose_at.ns == 0) {
        node->repropose_at = ms_clock_add_ms(node->now, node->config.heartbeat_interval_ms);
    }
}

/*
 * Handles a message that could not be sent. Proposals and ReadIndex requests are scheduled for a
 * retry here, because the core does not resend them.
 */
static void message_lost(struct raftd_node *node, const struct raft_message *message)
{
    if (message->type == RAFT_MSG_PROP) {
        schedule_proposals_lost(node);
    } else if (message->type == RAFT_MSG_READ_INDEX) {
        read_queue_retry(&node->reads);
    } else {
        /*
         * Reporting the peer as unreachable is only a hint to the core, so a failure of this call
         * is ignored.
         */
        (void)raft_report_unreachable(node->raft, message->to);
    }
}

static void send_snapshot(struct raftd_node *node, const struct raft_message *message)
{
    struct membership snapshot_membership;

    if (snapshot_conf_decode(message->snapshot, &snapshot_membership) != MS_OK ||
        membership_find(&snapshot_membership.conf, message->to) == NULL) {
        /*
         * The snapshot was taken before this member was added, so the member would reject it. Raise
         * the lowest allowed snapshot index, so that the next attempt uses a newer snapshot.
         */
        node->snapshot_floor = node->membership.index;
        (void)raft_report_snapshot(node->raft, message->to, true);
        return;
    }
    snapshot_exchange_send(node->snapshots, message, node->now);
}

static void send_now(struct raftd_node *node, struct raft_message *message)
{
    const struct peers_network *network = &node->options.network;

    if (network->send(network->peers, message) != MS_OK) {
        message_lost(node, message);
    }
    raft_message_release(&node->alloc, message);
}

/*
 * Tells a follower immediately that a membership change is committed, skipping the usual short
 * delay for commit index updates. The update must go out before the leader applies the change,
 * because applying it can close the connection to the affected member.
 */
static void expedite_conf_commit(struct raftd_node *node, const struct raft_message *message)
{
    struct raft_basic_status basic;

    if (message->type != RAFT_MSG_APP || message->entries.count > 0) {
        return;
    }
    raft_basic_status(node->raft, &basic);
    if (message->commit <= basic.commit &&
        entry_store_has_conf_change(&node->store, basic.applied, message->commit)) {
        commit_coalescer_expedite(&node->commit_coalescer, message->to, message->commit);
    }
}

/*
 * Returns true if the message carries a lease guarantee: this node's promise to the leader not to
 * vote for another node for some time. Only heartbeat responses carry the promise, and only if
 * lease reads are enabled. Without lease reads, the node is free to vote as soon as its leader is
 * down.
 */
static bool carries_guarantee(const struct raftd_node *node, const struct raft_message *message)
{
    return message->type == RAFT_MSG_HEARTBEAT_RESP && node->config.read_mode == MS_READ_LEASE;
}

void raftd_node_send_message(struct raftd_node *node, struct raft_message *message)
{
    struct raft_message before;

    if (message->type == RAFT_MSG_SNAP) {
        send_snapshot(node, message);
        raft_message_release(&node->alloc, message);
        return;
    }
    /*
     * A heartbeat response can carry this node's promise not to vote for another node. Make that
     * promise only if the heartbeat is from the current term. If the heartbeat is from an earlier
     * term, this node might already have voted for another node.
     */
    if (carries_guarantee(node, message) && message->term == node->basic.term) {
        message->lease_guarantee_ms = node->lease.guarantee_ms;
        /*
         * This response promises the leader that this node will not vote for another node for
         * lease_guarantee_ms. Tell the election module to enforce that. The Raft core cannot,
         * because any message with a later term makes it accept vote requests again.
         */
        election_give_guarantee(&node->election,
                                ms_clock_add_ms(node->now, message->lease_guarantee_ms));
    }
    expedite_conf_commit(node, message);
    if (commit_coalescer_hold(&node->commit_coalescer, message, node->now, &before)) {
        return;
    }
    if (before.to != RAFT_NONE) {
        send_now(node, &before);
    }
    send_now(node, message);
}

/*
 * Sends the delayed commit index updates that are due. If this node is not the leader or is
 * transferring leadership, all updates are sent without delay.
 */
void raftd_node_send_commit_updates(struct raftd_node *node)
{
    const bool all =
        node->basic.state != RAFT_STATE_LEADER || node->transfer.reason != LEADER_TRANSFER_NONE;
    struct raft_message update;

    while (commit_coalescer_next(&node->commit_coalescer, node->now, all, &update)) {
        send_now(node, &update);
    }
}

/* ---- messages in ---- */

static bool is_vote_request(enum raft_message_type type)
{
    return type == RAFT_MSG_VOTE || type == RAFT_MSG_PRE_VOTE || type == RAFT_MSG_TIMEOUT_NOW;
}

/*
 * Returns true if all forwarded proposals can be accepted. Only normal entries are allowed, because
 * membership changes go through the member service.
 */
static bool proposals_acceptable(const struct raftd_node *node, const struct raft_slice *entries)
{
    for (size_t i = 0; i < entries->count; i++) {
        const struct raft_entry *entry = &entries->entries[i];

        if (entry->type != RAFT_ENTRY_NORMAL || entry->len_bytes > node->entry_bytes_max ||
            !disk_pressure_has_space(&node->disk, entry->data, entry->len_bytes) ||
            disk_pressure_write_stalled(&node->disk, entry->data, entry->len_bytes)) {
            return false;
        }
    }
    return true;
}

/*
 * Returns true if a peer's message is allowed to reach raft_step(). Otherwise the message is
 * dropped.
 */
static bool may_step(struct raftd_node *node, const struct raft_message *message)
{
    const bool overloaded = node->log.backlog >= LOG_CLIENT_BACKLOG_MAX ||
                            entry_store_unapplied_bytes(&node->store) > NODE_FOLLOWER_BYTES_MAX;

    if (is_vote_request(message->type)) {
        return node->log.backlog < LOG_CLIENT_BACKLOG_MAX &&
               election_may_vote(&node->election, message, node->log.backlog > 0, node->now);
    }
    if (message->type == RAFT_MSG_PROP) {
        return proposals_acceptable(node, &message->entries);
    }
    if (message->type == RAFT_MSG_APP) {
        return !overloaded &&
               !disk_pressure_drops_append(&node->disk, node->raft, &node->membership, message);
    }
    /* MsgSnap is accepted only through a snapshot transfer. */
    return message->type != RAFT_MSG_SNAP;
}

static bool is_from_leader(enum raft_message_type type)
{
    return type == RAFT_MSG_APP || type == RAFT_MSG_HEARTBEAT || type == RAFT_MSG_SNAP;
}

/*
 * Records a fatal error because the local log lacks entries that this node acknowledged to the
 * leader. This can happen if the data directory was restored from an older copy. If the node kept
 * running, it could vote twice in a term or help elect a leader that lacks committed entries.
 */
static int fail_log_regressed(struct raftd_node *node, const struct raft_message *message)
{
    node->is_outdated = true;
    return raftd_node_fail(
        node, MS_ECORRUPT,
        "the leader, member %ju, reports in %s that this node stored entry %ju, but the local "
        "log ends at index %ju or has a different entry there. The data directory of member "
        "%ju was restored from an older copy, or its disk lost synced writes. The member "
        "will not start again. Remove it, add it again, and start it with an empty data directory and "
        "--join",
        (uintmax_t)message->from, raft_message_name(message->type), (uintmax_t)message->commit,
        (uintmax_t)entry_store_last_index(&node->store), (uintmax_t)node->config.id);
}

/*
 * Checks the status that raft_step() returned for a peer's message. Returns MS_OK, or the status of
 * a fatal error.
 */
static int check_peer_step(struct raftd_node *node, const struct raft_message *message, int rc)
{
    switch (rc) {
    case MS_EDROPPED: /* The core cannot accept this proposal or read request now. */
    case MS_ENOENT:
    case MS_EFULL:
    case MS_ENOMEM:
        break;
    case MS_ECORRUPT:
        if (is_from_leader(message->type)) {
            return fail_log_regressed(node, message);
        }
        ms_log(MS_LOG_ERROR, "message from a member conflicts with its earlier messages",
               MS_F_U64("member", message->from),
               MS_F_STR("message", raft_message_name(message->type)));
        break;
    case MS_EINVAL:
    case MS_EPERM:
        ms_log(MS_LOG_WARN, "malformed Raft message", MS_F_U64("member", message->from),
               MS_F_STR("message", raft_message_name(message->type)));
        break;
    default:
        return raftd_node_check_step(node, message, rc);
    }
    return MS_OK;
}

static void reject_proposals(struct raftd_node *node, node_id to, const struct raft_slice *entries,
                             enum ms_reject_reason reason)
{
    struct proposals_rejected rejected = {.reason = reason};
    uint8_t bytes[PROPOSALS_REJECTED_BYTES_MAX];
    size_t at = 0;

    while (proposals_rejected_fill(&rejected, entries, &at)) {
        (void)peers_network_send_control(&node->options.network, to,
                                         PEERS_CONTROL_PROPOSALS_REJECTED, bytes,
                                         proposals_rejected_encode(&rejected, bytes));
    }
}

/* Returns the reason for rejecting one of the proposals that a peer forwarded to this node. */
static enum ms_reject_reason rejection_reason(const struct raftd_node *node,
                                              const struct raft_entry *entry)
{
    const bool stays_full = leader_transfer_stays_full(&node->transfer, node->now) ||
                            node->disk.quorum_level != MS_LOG_SPACE_OK;

    if (entry->len_bytes > node->entry_bytes_max) {
        return MS_REJECTED_TOO_LARGE;
    }
    return stays_full && !disk_pressure_has_space(&node->disk, entry->data, entry->len_bytes)
               ? MS_REJECTED_NO_SPACE
               : MS_REJECTED_RETRY_LATER;
}

/*
 * Rejects proposals that another member forwarded to this node, and tells that member which ones
 * were rejected.
 *
 * The rejection is permanent if a proposal is too large or the disks remain full. Otherwise it is
 * temporary, and the sender retries, possibly with another leader. The sender also retries after a
 * timeout if the rejection is lost.
 *
 * Even a temporary rejection lists the operation ids. The sender's apid needs them, because it
 * reports an operation as failed only if it knows that every attempt was rejected.
 */
static void reject_forwarded(struct raftd_node *node, const struct raft_message *message)
{
    bool again = false;
    size_t at = 0;

    while (at < message->entries.count) {
        struct raft_slice run = {.entries = &message->entries.entries[at], .count = 1};
        const enum ms_reject_reason reason = rejection_reason(node, run.entries);

        while (at + run.count < message->entries.count &&
               rejection_reason(node, &run.entries[run.count]) == reason) {
            run.count++;
        }
        reject_proposals(node, message->from, &run, reason);
        again = again || reason == MS_REJECTED_RETRY_LATER;
        at += run.count;
    }
    if (again) {
        (void)peers_network_send_control(&node->options.network, message->from,
                                         PEERS_CONTROL_PROPOSALS_LOST, NULL, 0);
    }
}

static int handle_rejections(struct raftd_node *node, const uint8_t *data, size_t len_bytes)
{
    struct proposals_rejected rejected;

    if (proposals_rejected_decode(data, len_bytes, &rejected) != MS_OK) {
        return MS_EPROTO;
    }
    for (size_t i = 0; i < rejected.count; i++) {
        api_clients_reject(&node->api, rejected.ids[i], rejected.reason);
    }
    if (rejected.reason != MS_REJECTED_RETRY_LATER) {
        ms_metrics_add(node->options.metrics, MS_METRIC_RAFT_PROPOSALS_REJECTED, rejected.count);
    }
    return MS_OK;
}

/*
 * Limits the leader lease to the time for which a peer has promised not to vote for another node.
 * Promises from learners are ignored, because learners do not count toward the quorum.
 */
static void handle_guarantee(struct raftd_node *node, const struct raft_message *message)
{
    const struct ms_conf_member *member = membership_find(&node->membership.conf, message->from);

    if (member != NULL && (member->flags & MS_CONF_LEARNER) == 0) {
        read_lease_limit_guarantee(&node->lease, message->lease_guarantee_ms);
    }
}

static void on_message(void *ctx, const struct raft_message *message)
{
    struct raftd_node *node = ctx;
    bool accepted;

    if (!raftd_node_is_running(node)) {
        return;
    }
    node->has_events = true;
    health_record_contact(&node->health, message->from, node->now);
    election_events_on_message(&node->election_events, message);
    if (is_from_leader(message->type) &&
        !health_check_leader_message(&node->health, message, node->apply.applied)) {
        return;
    }
    if (carries_guarantee(node, message)) {
        handle_guarantee(node, message);
    }
    if (message->type == RAFT_MSG_APP_RESP) {
        raftd_node_limit_in_flight(node, message->from);
    }
    accepted = may_step(node, message);
    if (accepted) {
        int rc = raft_step(node->raft, message);

        accepted = rc == MS_OK;
        if (!accepted && check_peer_step(node, message, rc) != MS_OK) {
            return;
        }
    }
    if (accepted && message->type == RAFT_MSG_APP_RESP) {
        raftd_node_observe_member(node, message);
    }
    if (accepted && message->type == RAFT_MSG_PROP) {
        struct raft_basic_status basic;

        raft_basic_status(node->raft, &basic);
        commit_coalescer_expedite(&node->commit_coalescer, message->from, basic.last_index);
    }
    if (!accepted && message->type == RAFT_MSG_PROP) {
        reject_forwarded(node, message);
    }
}

/* ---- connections ---- */

static void on_make_hello(void *ctx, struct peers_hello *out)
{
    const struct raftd_node *node = ctx;

    admission_hello(&node->admission, out);
}

static void on_connected(void *ctx, node_id peer)
{
    struct raftd_node *node = ctx;

    node->has_events = true;
    election_allow_retry(&node->election);
    admission_connected(&node->admission, peer);
    history_holds_repeat(&node->history_holds);
    address_book_advertise(&node->addresses, peer, node->membership.index);
    disk_pressure_peer_connected(&node->disk, peer);
    token_gossip_restart(&node->token_gossip, &node->admission.conf, node->now);
    member_reports_connected(&node->reports, peer, node->now);
    election_events_on_connected(&node->election_events, peer, node->now);
    if (peer == node->basic.lead) {
        /* Requests forwarded to the leader might have been lost with the previous connection. */
        schedule_proposals_lost(node);
        read_queue_retry(&node->reads);
    }
}

static void on_disconnected(void *ctx, node_id peer)
{
    struct raftd_node *node = ctx;

    node->has_events = true;
    admission_disconnected(&node->admission, peer);
    member_reports_lost(&node->reports, peer);
    election_events_on_peer_lost(&node->election_events, peer, LEADER_CAUSE_CONNECTION_LOST);
    if (node->phase == NODE_RUNNING) {
        /*
         * Reporting the peer as unreachable is only a hint to the core. Heartbeats also detect the
         * lost connection.
         */
        (void)raft_report_unreachable(node->raft, peer);
    }
}

static void on_absent(void *ctx, node_id peer)
{
    struct raftd_node *node = ctx;

    node->has_events = true;
    admission_mark_tried(&node->admission, peer);
    member_reports_lost(&node->reports, peer);
    election_events_on_peer_lost(&node->election_events, peer, LEADER_CAUSE_LEADER_DOWN);
    disk_pressure_clear_peer(&node->disk, peer);
    if (raftd_node_is_running(node) &&
        election_peer_down(&node->election, &node->membership.conf, peer, node->now)) {
        ms_log(MS_LOG_INFO, "the leader is down", MS_F_U64("leader", peer),
               MS_F_U64("term", node->basic.term));
        (void)raftd_node_check(node, raft_forget_leader(node->raft),
                               "raft core failed to forget the leader");
        raft_basic_status(node->raft, &node->basic);
    }
}

static void on_control_message(void *ctx, node_id from, enum peers_control kind,
                               const uint8_t *data, size_t len_bytes)
{
    struct raftd_node *node = ctx;
    int rc = MS_OK;

    if (node->phase != NODE_RUNNING && kind != PEERS_CONTROL_ADDRESS &&
        kind != PEERS_CONTROL_NAME && kind != PEERS_CONTROL_DISK_SPACE) {
        return;
    }
    node->has_events = true;
    switch (kind) {
    case PEERS_CONTROL_MEMBER_REQUEST:
    case PEERS_CONTROL_MEMBER_RESPONSE:
        rc = member_service_handle_control(node->members, from, kind, data, len_bytes, node->now);
        break;
    case PEERS_CONTROL_REPAIR_REQUEST:
        rc = raftd_node_handle_repair_request(node, from, data, len_bytes);
        break;
    case PEERS_CONTROL_PROPOSALS_LOST:
        schedule_proposals_lost(node);
        break;
    case PEERS_CONTROL_LEASE_QUERY:
    case PEERS_CONTROL_LEASE_TIME:
        rc = lease_relay_handle_control(node, from, kind, data, len_bytes);
        break;
    case PEERS_CONTROL_DISK_SPACE:
        rc = disk_pressure_handle_report(&node->disk, from, data, len_bytes);
        break;
    case PEERS_CONTROL_LEADER_CHANGE:
        rc =
            election_events_handle_report(&node->election_events, from, data, len_bytes, node->now);
        break;
    case PEERS_CONTROL_TOKENS:
        rc = ms_token_page_merge(node->options.tokens, data, len_bytes) ? MS_OK : MS_EPROTO;
        break;
    case PEERS_CONTROL_HISTORY_HOLD:
        rc = history_holds_handle_report(&node->history_holds, from, data, len_bytes, node->now);
        break;
    case PEERS_CONTROL_ADDRESS:
        /*
         * Forget the disk space level that the peer reported on its previous connection. This
         * message indicates a new connection, because a peer always sends its address first. If the
         * peer is still low on space, it reports that again.
         */
        disk_pressure_clear_peer(&node->disk, from);
        rc = address_book_handle_address(&node->addresses, from, data, len_bytes);
        break;
    case PEERS_CONTROL_NAME:
        rc = address_book_handle_name(&node->addresses, from, data, len_bytes);
        break;
    case PEERS_CONTROL_ADDRESS_GOSSIP:
        rc = address_book_handle_gossip(&node->addresses, data, len_bytes);
        break;
    case PEERS_CONTROL_CLUSTER_VERSION:
        rc = cluster_version_handle_report(&node->version, from, data, len_bytes, node->now);
        break;
    case PEERS_CONTROL_HEALTH_REPORT:
        rc = member_reports_handle(&node->reports, from, data, len_bytes, node->now);
        break;
    case PEERS_CONTROL_PROPOSALS_REJECTED:
        rc = handle_rejections(node, data, len_bytes);
        break;
    }
    if (rc == MS_EPROTO) {
        ms_log(MS_LOG_WARN, "malformed peer control message", MS_F_U64("member", from));
    } else if (rc == MS_OK && node->phase == NODE_RUNNING &&
               (kind == PEERS_CONTROL_ADDRESS || kind == PEERS_CONTROL_ADDRESS_GOSSIP)) {
        /*
         * If a peer's address arrives before the node is running, the address takes effect when the
         * Raft core starts.
         */
        address_book_update(&node->addresses, node->membership.index, &node->status_writer);
    }
}

/* ---- snapshots ---- */

static int on_snapshot_offered(void *ctx, peers_transfer transfer,
                               const struct raft_message *message, uint64_t size_bytes)
{
    struct raftd_node *node = ctx;

    node->has_events = true;
    if (message->snapshot != NULL) {
        health_record_commit(&node->health, message->snapshot->index);
    }
    raftd_node_delay_repair(node);
    return node->phase == NODE_RUNNING
               ? snapshot_exchange_offered(node->snapshots, transfer, message, size_bytes)
               : MS_EUNAVAILABLE;
}

static int on_snapshot_frame(void *ctx, peers_transfer transfer,
                             const struct peers_snapshot_frame *frame)
{
    struct raftd_node *node = ctx;

    node->has_events = true;
    return snapshot_exchange_frame(node->snapshots, transfer, frame);
}

static void on_snapshot_lost(void *ctx, peers_transfer transfer, int status)
{
    struct raftd_node *node = ctx;

    node->has_events = true;
    snapshot_exchange_lost(node->snapshots, transfer, status);
}

void raftd_node_peers_events(struct raftd_node *node, struct peers_events *out)
{
    *out = (struct peers_events){.fill_hello = on_make_hello,
                                 .validate = raftd_node_check_hello,
                                 .rejected = raftd_node_rejected,
                                 .connected = on_connected,
                                 .disconnected = on_disconnected,
                                 .node_down = on_absent,
                                 .message = on_message,
                                 .control_message = on_control_message,
                                 .snapshot_offered = on_snapshot_offered,
                                 .snapshot_frame = on_snapshot_frame,
                                 .snapshot_lost = on_snapshot_lost,
                                 .list_members = raftd_node_list_members,
                                 .auto_respond = raftd_node_auto_respond,
                                 .ctx = node};
}
