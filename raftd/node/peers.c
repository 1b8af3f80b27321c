/*
 * Handles the events of the peer transport.
 *
 * Raft messages are passed to raft_step() as they arrive, and the responses are sent together in
 * the node's next iteration. A message that the node cannot accept now is dropped as if the network
 * had lost it, and the sending Raft core or apid later resends the message. Snapshot transfers and
 * membership requests are passed to their own modules.
 */
#include "common/base/log.h"
#include "common/node/version.h"
#include "common/status/member_names.h"
#include "raftd/node/private.h"

/* ---- Raft messages ---- */

static bool is_vote_request(enum raft_message_type type)
{
    return type == RAFT_MSG_VOTE || type == RAFT_MSG_PRE_VOTE || type == RAFT_MSG_TIMEOUT_NOW;
}

/*
 * Returns true if a peer's message is allowed to reach raft_step(). Otherwise the message is
 * dropped.
 */
static bool may_step(struct raftd_node *node, const struct raft_message *message)
{
    const bool overloaded =
        node->storage.log.backlog >= LOG_CLIENT_BACKLOG_MAX ||
        entry_store_unapplied_bytes(&node->storage.store) > NODE_FOLLOWER_BYTES_MAX;

    if (is_vote_request(message->type)) {
        return node->storage.log.backlog < LOG_CLIENT_BACKLOG_MAX &&
               election_may_vote(&node->election, message, node->storage.log.backlog > 0,
                                 node->env.now);
    }
    if (message->type == RAFT_MSG_APP) {
        return !overloaded && !disk_pressure_drops_append(&node->disk, node->env.raft,
                                                          &node->members.membership, message);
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
static void fail_log_regressed(struct raftd_node *node, const struct raft_message *message)
{
    node->is_outdated = true;
    (void)raftd_fail(
        &node->env, MS_ECORRUPT,
        "the leader, member %s, reports in %s that this node stored entry %ju, but the local "
        "log ends at index %ju or has a different entry there. The data directory of member "
        "%s was restored from an older copy, or its disk lost synced writes. The member "
        "will not start again. Run \"metastorectl member replace\" on another member",
        MS_MEMBER(message->from), raft_message_name(message->type), (uintmax_t)message->commit,
        (uintmax_t)entry_store_last_index(&node->storage.store), MS_MEMBER(node->env.config.id));
}

/* Handles the error that raft_step() returned for a peer's message. Some errors are fatal. */
static void check_peer_step(struct raftd_node *node, const struct raft_message *message, int rc)
{
    switch (rc) {
    case MS_EDROPPED: /* The core cannot accept this proposal or read request now. */
    case MS_ENOENT:
    case MS_EFULL:
    case MS_ENOMEM:
        break;
    case MS_ECORRUPT:
        if (is_from_leader(message->type)) {
            fail_log_regressed(node, message);
            break;
        }
        ms_log(MS_LOG_ERROR, "message from a member conflicts with its earlier messages",
               MS_F_MEMBER("member", message->from),
               MS_F_STR("message", raft_message_name(message->type)));
        break;
    case MS_EINVAL:
    case MS_EPERM:
        ms_log(MS_LOG_WARN, "malformed Raft message", MS_F_MEMBER("member", message->from),
               MS_F_STR("message", raft_message_name(message->type)));
        break;
    default:
        (void)raftd_check_step(&node->env, message, rc);
        break;
    }
}

/*
 * Limits the leader lease to the time for which a peer has promised not to vote for another node.
 * Promises from learners are ignored, because learners do not count toward the quorum.
 */
static void handle_guarantee(struct raftd_node *node, const struct raft_message *message)
{
    const struct ms_conf_member *member =
        membership_find(&node->members.membership.conf, message->from);

    if (member != NULL && (member->flags & MS_CONF_LEARNER) == 0) {
        read_lease_limit_guarantee(&node->lease, message->lease_guarantee_ms);
    }
}

/* Records what a MsgAppResp, which the core has accepted, says about its sender. */
static void observe_member(struct raftd_node *node, const struct raft_message *response)
{
    if (node->env.basic.state != RAFT_STATE_LEADER || response->term != node->env.basic.term) {
        return;
    }
    if (response->reject) {
        /* A new member rejects its first append. Log its data directory id before it has data. */
        member_service_register_now(node->changes.service);
    } else {
        member_reports_acknowledged(&node->reports, response->from, response->index, node->env.now);
    }
}

/* Passes a peer's message to the core. Returns false if the core has not accepted it. */
static bool step(struct raftd_node *node, const struct raft_message *message)
{
    const int rc = raft_step(node->env.raft, message);

    if (rc != MS_OK) {
        check_peer_step(node, message, rc);
    }
    return rc == MS_OK;
}

static bool propose_forwarded(struct raftd_node *node, const struct raft_message *message)
{
    const struct raft_slice *entries = &message->entries;

    if (entries->count > 0) {
        if (raftd_requests_batch_forwarded(&node->requests, entries)) {
            return true;
        }
        raftd_requests_log_time(&node->requests, entries->entries->data,
                                entries->entries->len_bytes);
    }
    return step(node, message);
}

static void handle_forwarded(struct raftd_node *node, const struct raft_message *message)
{
    struct raft_basic_status basic;

    if (raftd_requests_accepts_forwarded(&node->requests, &message->entries) &&
        propose_forwarded(node, message)) {
        raft_basic_status(node->env.raft, &basic);
        commit_coalescer_expedite(&node->outbox.coalescer, message->from,
                                  basic.last_index + node->requests.proposals.count);
    } else if (raftd_is_running(&node->env)) {
        raftd_requests_reject_forwarded(&node->requests, message);
    }
}

static void on_message(void *ctx, const struct raft_message *message)
{
    struct raftd_node *node = ctx;

    if (!raftd_is_running(&node->env) || node->admission.is_superseded) {
        return;
    }
    node->has_events = true;
    health_record_contact(&node->health, message->from, node->env.now);
    election_events_on_message(&node->election_events, message);
    if (is_from_leader(message->type) &&
        !health_check_leader_message(&node->health, message, node->storage.apply.applied)) {
        return;
    }
    if (raftd_carries_guarantee(&node->env, message)) {
        handle_guarantee(node, message);
    }
    if (message->type == RAFT_MSG_APP_RESP) {
        raftd_flow_limit_in_flight(&node->flow, message->from);
    }
    if (message->type == RAFT_MSG_PROP) {
        handle_forwarded(node, message);
    } else if (may_step(node, message) && step(node, message) &&
               message->type == RAFT_MSG_APP_RESP) {
        observe_member(node, message);
    }
}

/* ---- connections ---- */

static void on_make_hello(void *ctx, struct peers_hello *out)
{
    const struct raftd_node *node = ctx;

    admission_hello(&node->admission, out);
}

static enum peers_rejection on_validate(void *ctx, const struct peers_hello *peer_hello, char *text,
                                        size_t text_bytes)
{
    struct raftd_node *node = ctx;
    const enum peers_rejection result =
        raftd_members_check_hello(&node->members, peer_hello, text, text_bytes);
    const char *outdated =
        result == PEERS_ADMITTED
            ? peer_releases_greet(&node->reports.releases, peer_hello->from, peer_hello->run_id)
            : NULL;

    if (outdated != NULL) {
        (void)snprintf(text, text_bytes, "member %s runs release %s; " MS_RELEASE_MIN_ADVICE,
                       MS_MEMBER(peer_hello->from), outdated);
        return PEERS_REJECTED_VERSION;
    }
    if (result == PEERS_ADMITTED && peer_hello->is_new) {
        address_book_handle_hello(&node->addresses, peer_hello);
    }
    return result;
}

static bool on_has_replaced(void *ctx, const struct peers_hello *peer_hello, char *text,
                            size_t text_bytes)
{
    struct raftd_node *node = ctx;

    return succession_rejects(&node->succession, peer_hello, text, text_bytes);
}

static void on_rejected(void *ctx, const struct peers_hello *peer_hello,
                        enum peers_rejection reason, const char *text)
{
    struct raftd_node *node = ctx;

    node->has_events = true;
    if (reason == PEERS_REJECTED_REPLACED) {
        reason = succession_handle_rejection(&node->succession, peer_hello, text);
    }
    if (reason != PEERS_ADMITTED) {
        raftd_members_rejected(&node->members, peer_hello, reason, text);
    }
}

/* A node that is itself still joining lists no members, because its membership may be old. */
static const struct ms_conf_state *on_list_members(void *ctx, raft_index *index)
{
    static const struct ms_conf_state none;
    const struct raftd_node *node = ctx;

    *index = node->admission.conf_index;
    return admission_is_joining(&node->admission) ? &none : &node->admission.conf;
}

static void on_auto_request(void *ctx, const struct peer_connection *sender,
                            const struct auto_request *request, struct auto_response *out)
{
    struct raftd_node *node = ctx;

    if (raftd_changes_respond_auto(&node->changes, sender, request, out)) {
        node->has_events = true;
    }
}

static void on_connected(void *ctx, node_id peer)
{
    struct raftd_node *node = ctx;

    node->has_events = true;
    election_allow_retry(&node->election);
    admission_connected(&node->admission, peer);
    history_holds_repeat(&node->history_holds);
    address_book_advertise(&node->addresses, peer, node->members.membership.index);
    member_service_register_now(node->changes.service); /* The peer may have ended a move. */
    disk_pressure_peer_connected(&node->disk, peer);
    timeline_gossip_connected(&node->timeline_gossip, peer);
    token_gossip_restart(&node->token_gossip, &node->admission.conf, node->env.now);
    member_reports_connected(&node->reports, peer, node->env.now);
    election_events_on_connected(&node->election_events, peer, node->env.now);
    if (peer == node->env.basic.lead) {
        commit_coalescer_forget_ack(&node->outbox.coalescer);
        /* Requests forwarded to the leader might have been lost with the previous connection. */
        raftd_requests_schedule_lost(&node->requests);
        read_queue_retry(&node->requests.reads);
    }
}

static void on_disconnected(void *ctx, node_id peer)
{
    struct raftd_node *node = ctx;

    node->has_events = true;
    admission_disconnected(&node->admission, peer);
    raftd_changes_peer_lost(&node->changes, peer);
    member_reports_lost(&node->reports, peer);
    election_events_on_peer_lost(&node->election_events, peer, LEADER_CAUSE_CONNECTION_LOST);
    if (raftd_has_core(&node->env)) {
        /*
         * Reporting the peer as unreachable is only a hint to the core. Heartbeats also detect the
         * lost connection.
         */
        (void)raft_report_unreachable(node->env.raft, peer);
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
    if (raftd_is_running(&node->env) &&
        election_peer_down(&node->election, &node->members.membership.conf, peer, node->env.now)) {
        ms_log(MS_LOG_INFO, "the leader is down", MS_F_MEMBER("leader", peer),
               MS_F_U64("term", node->env.basic.term));
        (void)raftd_check(&node->env, raft_forget_leader(node->env.raft),
                          "raft core failed to forget the leader");
        raft_basic_status(node->env.raft, &node->env.basic);
    }
}

static void on_control_message(void *ctx, node_id from, enum peers_control kind,
                               const uint8_t *data, size_t len_bytes)
{
    struct raftd_node *node = ctx;
    int rc = MS_OK;

    if (!raftd_has_core(&node->env) && kind != PEERS_CONTROL_ADDRESS &&
        kind != PEERS_CONTROL_NAME && kind != PEERS_CONTROL_DISK_SPACE &&
        kind != PEERS_CONTROL_TIMELINE) {
        return;
    }
    node->has_events = true;
    switch (kind) {
    case PEERS_CONTROL_MEMBER_REQUEST:
    case PEERS_CONTROL_MEMBER_RESPONSE:
        rc = member_service_handle_control(node->changes.service, from, kind, data, len_bytes,
                                           node->env.now);
        break;
    case PEERS_CONTROL_REPAIR_REQUEST:
        rc = raftd_repair_handle_request(&node->repair, from, data, len_bytes);
        break;
    case PEERS_CONTROL_PROPOSALS_LOST:
        raftd_requests_schedule_lost(&node->requests);
        break;
    case PEERS_CONTROL_LEASE_QUERY:
    case PEERS_CONTROL_LEASE_TIME:
    case PEERS_CONTROL_LEASE_RENEW:
        rc = lease_relay_handle_control(&node->relay, from, kind, data, len_bytes);
        break;
    case PEERS_CONTROL_DISK_SPACE:
        rc = disk_pressure_handle_report(&node->disk, from, data, len_bytes);
        break;
    case PEERS_CONTROL_LEADER_CHANGE:
        rc = election_events_handle_report(&node->election_events, from, data, len_bytes,
                                           node->env.now);
        break;
    case PEERS_CONTROL_TIMELINE:
        rc = timeline_gossip_handle(&node->timeline_gossip, data, len_bytes);
        break;
    case PEERS_CONTROL_DEPARTURE:
        rc = departures_handle(&node->departures, from, data, len_bytes);
        break;
    case PEERS_CONTROL_TOKENS:
        rc = ms_token_page_merge(node->env.options.tokens, data, len_bytes) ? MS_OK : MS_EPROTO;
        break;
    case PEERS_CONTROL_HISTORY_HOLD:
        rc =
            history_holds_handle_report(&node->history_holds, from, data, len_bytes, node->env.now);
        break;
    case PEERS_CONTROL_ADDRESS:
        /*
         * Forget the disk space level that the peer reported on its previous connection. This
         * message indicates a new connection, because a peer always sends its address first. If the
         * peer is still low on space, it reports that again.
         */
        disk_pressure_clear_peer(&node->disk, from);
        rc = address_book_handle_address(&node->addresses, from, data, len_bytes, true);
        break;
    case PEERS_CONTROL_REACHED:
        rc = address_book_handle_reached(&node->addresses, data, len_bytes);
        member_service_register_now(node->changes.service);
        break;
    case PEERS_CONTROL_SUPERSEDED:
        rc = succession_handle_report(&node->succession, from, data, len_bytes);
        break;
    case PEERS_CONTROL_NAME:
        rc = address_book_handle_name(&node->addresses, from, data, len_bytes);
        break;
    case PEERS_CONTROL_ADDRESS_GOSSIP:
        rc = address_book_handle_gossip(&node->addresses, data, len_bytes);
        break;
    case PEERS_CONTROL_CLUSTER_VERSION:
        rc = cluster_version_handle_report(&node->version, from, data, len_bytes, node->env.now);
        break;
    case PEERS_CONTROL_HEALTH_REPORT:
        rc = member_reports_handle(&node->reports, from, data, len_bytes, node->env.now);
        break;
    case PEERS_CONTROL_PROPOSALS_REJECTED:
        rc = raftd_requests_handle_rejections(&node->requests, data, len_bytes);
        break;
    }
    if (rc == MS_EPROTO) {
        ms_log(MS_LOG_WARN, "malformed peer control message", MS_F_MEMBER("member", from));
    } else if (rc == MS_OK && raftd_has_core(&node->env) &&
               (kind == PEERS_CONTROL_ADDRESS || kind == PEERS_CONTROL_ADDRESS_GOSSIP)) {
        /*
         * If a peer's address arrives before the node is running, the address takes effect when the
         * Raft core starts.
         */
        address_book_update(&node->addresses, node->members.membership.index, &node->status_writer);
    }
}

static void on_address_claimed(void *ctx, node_id from, const uint8_t *data, size_t len_bytes)
{
    struct raftd_node *node = ctx;

    if (address_book_handle_address(&node->addresses, from, data, len_bytes, false) == MS_OK &&
        raftd_has_core(&node->env)) {
        address_book_update(&node->addresses, node->members.membership.index, &node->status_writer);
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
    raftd_repair_delay(&node->repair);
    return raftd_has_core(&node->env)
               ? snapshot_exchange_offered(node->snapshots.exchange, transfer, message, size_bytes)
               : MS_EUNAVAILABLE;
}

static int on_snapshot_frame(void *ctx, peers_transfer transfer,
                             const struct peers_snapshot_frame *frame)
{
    struct raftd_node *node = ctx;

    node->has_events = true;
    return snapshot_exchange_frame(node->snapshots.exchange, transfer, frame);
}

static void on_snapshot_lost(void *ctx, peers_transfer transfer, int status)
{
    struct raftd_node *node = ctx;

    node->has_events = true;
    snapshot_exchange_lost(node->snapshots.exchange, transfer, status);
}

void raftd_node_peers_events(struct raftd_node *node, struct peers_events *out)
{
    *out = (struct peers_events){.fill_hello = on_make_hello,
                                 .validate = on_validate,
                                 .has_replaced = on_has_replaced,
                                 .rejected = on_rejected,
                                 .connected = on_connected,
                                 .disconnected = on_disconnected,
                                 .node_down = on_absent,
                                 .message = on_message,
                                 .control_message = on_control_message,
                                 .address_claimed = on_address_claimed,
                                 .snapshot_offered = on_snapshot_offered,
                                 .snapshot_frame = on_snapshot_frame,
                                 .snapshot_lost = on_snapshot_lost,
                                 .list_members = on_list_members,
                                 .auto_respond = on_auto_request,
                                 .ctx = node};
}
