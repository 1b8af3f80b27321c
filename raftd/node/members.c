/*
 * Applies membership changes and passes them to the modules that depend on the membership.
 */
#include <stdio.h>
#include <string.h>

#include "common/base/clock.h"
#include "common/base/log.h"
#include "raftd/conf/membership_events.h"
#include "raftd/conf/snapshot_conf.h"
#include "raftd/node/private.h"

/*
 * Number of heartbeat intervals for which a removed follower keeps running to send its remaining
 * responses.
 */
#define REMOVED_TICKS 3u

/*
 * Returns true if `member` describes this node. Compares the data directory id as well as the
 * member id, because a removed node might have used the same member id before.
 */
static bool is_this_node(const struct raftd_node *node, const struct ms_conf_member *member)
{
    return member->data_id == 0 || member->data_id == node->options.data_id;
}

void raftd_node_membership_changed(struct raftd_node *node)
{
    const struct ms_conf_member *self = membership_find(&node->membership.conf, node->config.id);

    if ((node->membership.conf.member_count > 1 || node->config.join != 0) && !node->listening) {
        (void)raftd_node_fail(
            node, MS_EINVAL,
            "cannot run in a multi-member cluster: failed to listen on the port of this "
            "node's peer URL; see the error above");
        return;
    }
    status_writer_set_members(&node->status_writer, &node->membership);
    member_reports_set_members(&node->reports, &node->membership.conf, node->now);
    admission_set_membership(&node->admission, &node->membership.conf, node->membership.index);
    address_book_update(&node->addresses, node->membership.index, &node->status_writer);
    node->options.network.revalidate(node->options.network.peers);
    /*
     * Revoke the leader lease, because only a quorum of the old membership has confirmed it. A
     * quorum of the new membership must confirm it again.
     */
    read_lease_revoke(&node->lease);
    /*
     * Resend the pending read requests, because this node might have dropped the leader's
     * responses. The Raft core drops responses from non-members, and before this membership change
     * the node might not have known that the leader is a member.
     */
    read_queue_retry(&node->reads);
    node->store.recent_bytes_max = node->membership.conf.member_count > 1
                                       ? node->recent_bytes_in_cluster
                                       : NODE_RECENT_BYTES_ALONE;
    if (node->was_member && !node->may_be_predecessor && self == NULL) {
        ms_log(MS_LOG_INFO, "removed from the cluster", MS_F_U64("index", node->membership.index));
        node->removed_at = node->now;
        node->resend_requested = false;
    } else if (self != NULL) {
        /*
         * Clear the removal time, because the node might have been removed and then added again
         * while this process kept running.
         */
        node->removed_at.ns = 0;
    }
    node->was_member = self != NULL && is_this_node(node, self);
    node->may_be_predecessor =
        node->config.join != 0 && self != NULL && self->data_id == 0 &&
        (node->config.join_index == 0 || node->membership.index < node->config.join_index);
    raft_set_candidacy(node->raft, self == NULL || node->was_member);
}

/* Returns the data directory id that `entry` records for member `id`, or 0. */
static uint64_t data_id_in(const struct raft_entry *entry, node_id id)
{
    struct raft_conf_change change;
    struct member_context context;

    if (entry->type == RAFT_ENTRY_NORMAL || raft_conf_change_decode(entry, &change) != MS_OK ||
        change.count != 1 || change.changes[0].id != id ||
        member_context_decode(change.context, change.context_bytes, &context) != MS_OK) {
        return 0;
    }
    return context.data_id;
}

/*
 * Tells admission the data directory id of a new member, if an unapplied log entry records it. That
 * member may hold part of the log already, and the entry may need its vote to be committed.
 */
static void pin_from_log(struct raftd_node *node, node_id id)
{
    const struct ms_conf_member *member = membership_find(&node->admission.conf, id);
    const raft_index first = node->apply.applied + 1;
    const raft_index end = entry_store_last_index(&node->store) + 1;
    struct raft_slice entries = {0};

    /* If the entries are not available, the peer's next attempt to connect tries again. */
    if (member == NULL || member->data_id != 0 || member->added_index == 0 || first >= end ||
        entry_store_entries(&node->store, first, end, RAFT_NO_LIMIT, &entries) != MS_OK) {
        return;
    }
    for (size_t i = 0; i < entries.count; i++) {
        const uint64_t data_id = data_id_in(&entries.entries[i], id);

        if (data_id != 0 && entries.entries[i].index > member->added_index) {
            admission_pin_data_id(&node->admission, id, data_id);
        }
    }
    raft_slice_release(&entries);
}

enum peers_rejection raftd_node_check_hello(void *ctx, const struct peers_hello *peer_hello,
                                            char *text, size_t text_bytes)
{
    struct raftd_node *node = ctx;

    pin_from_log(node, peer_hello->from);
    return admission_check_hello(&node->admission, peer_hello, node->now, text, text_bytes);
}

void raftd_node_rejected(void *ctx, const struct peers_hello *peer_hello,
                         enum peers_rejection reason, const char *text)
{
    struct raftd_node *node = ctx;

    node->has_events = true;
    if (reason == PEERS_REJECTED_IDENTITY && admission_learn_id(&node->admission, peer_hello)) {
        /* The transport is still using the connection, so its member list must not change yet. */
        node->has_new_contacts = true;
        return;
    }
    admission_handle_rejection(&node->admission, peer_hello, reason, text, node->now);
    raftd_node_check_member_status(node);
}

void raftd_node_observe_member(struct raftd_node *node, const struct raft_message *response)
{
    if (node->basic.state != RAFT_STATE_LEADER || response->term != node->basic.term) {
        return;
    }
    if (response->reject) {
        /* A new member rejects its first append. Log its data directory id before it has data. */
        member_service_register_now(node->members);
    } else {
        member_reports_acknowledged(&node->reports, response->from, response->index, node->now);
    }
}

const struct ms_conf_state *raftd_node_list_members(void *ctx, raft_index *index)
{
    static const struct ms_conf_state none;
    const struct raftd_node *node = ctx;

    *index = node->admission.conf_index;
    return admission_is_joining(&node->admission) ? &none : &node->admission.conf;
}

/* Returns true if the sender is allowed to make this request for automatic membership. */
static bool is_authorized(const struct raftd_node *node, const struct peer_connection *sender,
                          const struct auto_request *request)
{
    const struct ms_conf_state *conf = &node->membership.conf;

    if (request->operation != AUTO_RESIZE) {
        return peers_may_act_for(sender, request->urls);
    }
    for (uint32_t i = 0; i < conf->member_count; i++) {
        if (peers_may_act_for(sender, conf->members[i].peer_url)) {
            return true;
        }
    }
    return false;
}

void raftd_node_auto_respond(void *ctx, const struct peer_connection *sender,
                             const struct auto_request *request, struct auto_response *out)
{
    struct raftd_node *node = ctx;
    const struct ms_conf_member *self = membership_find(&node->membership.conf, node->config.id);
    struct raft_basic_status basic;

    if (!ms_peer_urls_overlap(request->target, node->admission.own_url) &&
        (self == NULL || !ms_peer_urls_overlap(request->target, self->peer_url))) {
        out->state = AUTO_OTHER_NODE;
        return;
    }
    if (!raftd_node_is_running(node) || admission_is_joining(&node->admission) || self == NULL) {
        out->state = AUTO_OUTSIDE;
        return;
    }
    raft_basic_status(node->raft, &basic);
    out->conf = node->membership.conf;
    out->index = node->membership.index;
    if (basic.state != RAFT_STATE_LEADER) {
        out->state = basic.lead != 0 ? AUTO_FOLLOWER : AUTO_LEADERLESS;
        return;
    }
    out->state = AUTO_LEADER;
    if (request->operation == AUTO_QUERY) {
        return;
    }
    if (!node->config.auto_membership) {
        (void)snprintf(out->text, sizeof(out->text), "the leader runs without --auto-membership");
    } else if (!is_authorized(node, sender, request)) {
        (void)snprintf(out->text, sizeof(out->text),
                       "--peer-tls-cert is not valid for the host of %s",
                       request->operation != AUTO_RESIZE ? "this node's peer URL" : "any member");
    } else {
        node->has_events = true;
        if (member_service_handle_auto(node->members, request, node->now, out)) {
            ms_metrics_add(node->options.metrics, MS_METRIC_MEMBER_REPLACEMENTS, 1);
        }
    }
}

bool raftd_node_has_applied_removal(const struct raftd_node *node)
{
    return node->removed_at.ns != 0 && node->apply.applied >= node->membership.index;
}

void raftd_node_check_removal(struct raftd_node *node)
{
    uint64_t grace_ms = REMOVED_TICKS * node->config.heartbeat_interval_ms;

    if (node->removed_at.ns == 0 || node->removal_reported ||
        node->basic.state == RAFT_STATE_LEADER) {
        return;
    }
    if (!node->resend_requested && raftd_node_has_applied_removal(node)) {
        node->resend_requested = true;
        /*
         * This node has been removed, so it will never learn the results of its pending proposals.
         * Ask the apids to resend them. This node rejects the resent proposals, so clients get an
         * error at once instead of waiting for a timeout.
         */
        raftd_node_send_proposals_lost(node);
    }
    /*
     * This node has been removed, and will exit. Delay the exit in two cases. If there is no
     * leader, the remaining members might still need this node's vote. If this node has not applied
     * its own removal yet, it would still consider itself a member after a restart.
     */
    if (node->basic.lead == 0 || !raftd_node_has_applied_removal(node)) {
        grace_ms = 2 * node->config.election_timeout_ms;
    }
    if (ms_clock_elapsed_ms(node->removed_at, node->now) >= grace_ms) {
        node->removal_reported = true;
        node->options.on_removed(node->options.ctx);
    }
}

void raftd_node_check_member_status(struct raftd_node *node)
{
    switch (admission_member_status(&node->admission, node->now)) {
    case ADMISSION_ACTIVE:
        break;
    case ADMISSION_REMOVED:
        member_service_removed(node->members);
        if (!node->removal_reported) {
            node->removal_reported = true;
            ms_log_plain(MS_LOG_INFO,
                         "this node was removed from the cluster while it was offline");
            node->options.on_removed(node->options.ctx);
        }
        break;
    case ADMISSION_DATA_LOST:
        (void)raftd_node_fail(
            node, MS_EINVAL,
            "the data directory of member %ju was lost or replaced, or is that of a removed member; "
            "remove the member, add it again, and start it with an empty data directory and --join",
            (uintmax_t)node->config.id);
        break;
    }
}

void raftd_node_check_url(struct raftd_node *node)
{
    const struct ms_conf_member *self = membership_find(&node->membership.conf, node->config.id);
    const char *own_url = node->admission.own_url;
    const uint64_t timeout_ms = 2 * node->config.election_timeout_ms;
    bool up_to_date = node->basic.lead != 0 && node->apply.applied >= node->basic.commit;

    if (self == NULL || !is_this_node(node, self) || self->peer_url[0] == '\0' ||
        ms_peer_urls_overlap(self->peer_url, own_url) ||
        strcmp(self->peer_url, node->warned_url) == 0) {
        return;
    }
    /*
     * This node's URL differs from its URL in the membership. Do not warn about that yet, because
     * the membership might have been corrected while the node was down. Wait until the node has
     * caught up with the leader, but at most two election timeouts after startup.
     */
    if (!up_to_date && ms_clock_elapsed_ms(node->started, node->now) < timeout_ms) {
        return;
    }
    memcpy(node->warned_url, self->peer_url, sizeof(node->warned_url));
    if (node->config.finds_id) {
        ms_log(MS_LOG_WARN,
               "this node's peer URL in the membership differs from its advertised peer URL; the "
               "other members use the membership's URL, which \"member update\" changes",
               MS_F_STR("membership", self->peer_url), MS_F_STR("advertised", own_url));
        return;
    }
    ms_log(MS_LOG_WARN,
           "this node's peer URL in the membership differs from the one in --cluster; restart "
           "the node with the membership's URL, or change the membership with \"member update\"",
           MS_F_STR("membership", self->peer_url), MS_F_STR("cluster", own_url),
           MS_F_U64("index", node->membership.index));
}

/*
 * Queues a write of the current membership to the log. That write must be durable before the log
 * entry that changed the membership is applied.
 */
static int record_membership(struct raftd_node *node, struct conf_record *out)
{
    struct conf_record record = {0};
    int rc = membership_encode(&node->membership, &node->alloc, &record);

    if (rc == MS_OK) {
        rc = log_client_write_conf(&node->log, &record, node->now);
    }
    if (rc != MS_OK) {
        raft_buffer_release(record.buffer);
        return rc;
    }
    *out = record;
    return MS_OK;
}

int raftd_node_change_conf(void *ctx, const struct raft_entry *entry, struct conf_record *out)
{
    struct raftd_node *node = ctx;
    struct raft_conf_change change;
    struct raft_conf_state conf;
    struct member_context context = {0};
    const struct membership_change applied = {
        .index = entry->index, .change = &change, .context = &context};
    const struct membership before = node->membership;
    const char *reject_reason = NULL;
    int rc = raft_conf_change_decode(entry, &change);

    rc = rc == MS_OK ? member_context_decode(change.context, change.context_bytes, &context)
                     : MS_EVERSION;
    if (rc == MS_EVERSION) {
        return raftd_node_fail(
            node, rc,
            "cannot apply log entry %ju: this build does not know the format of its "
            "membership change; use the version of metastore that wrote the entry, or a later one",
            (uintmax_t)entry->index);
    }
    if (rc != MS_OK) {
        reject_reason = "malformed";
    } else {
        rc = raft_apply_conf_change(node->raft, &change, &conf);
        if (rc == MS_ENOMEM || rc == MS_EFULL) {
            /* Treat the error as fatal, because this node must not skip a configuration change. */
            return rc;
        }
        reject_reason = rc != MS_OK ? raft_conf_change_reason(node->raft) : NULL;
    }
    if (reject_reason != NULL) {
        /* Every node rejects the change for the same reason, so the entry is applied as a no-op. */
        ms_log(MS_LOG_WARN, "configuration change has no effect", MS_F_U64("index", entry->index),
               MS_F_STR("reason", reject_reason));
        member_service_changed(node->members, entry->index, &context, reject_reason);
        /*
         * Record the membership at this index even though it did not change. Rebuilding the state
         * machine from the log fails unless every configuration change entry has a recorded
         * membership.
         */
        node->membership.index = entry->index;
        return record_membership(node, out);
    }
    membership_update(&node->membership, &conf, &applied);
    /* An entry that was committed before this process started is not a new change. */
    if (entry->index > node->initial_hard.commit) {
        membership_events_record(&before, &node->membership, node->config.id);
    }
    rc = record_membership(node, out);
    if (rc != MS_OK) {
        return rc;
    }
    raft_basic_status(node->raft, &node->basic);
    raftd_node_membership_changed(node);
    member_service_changed(node->members, entry->index, &context, NULL);
    return MS_OK;
}

void raftd_node_restore_conf(struct raftd_node *node, const struct raft_snapshot *snapshot)
{
    const struct membership before = node->membership;
    int rc = snapshot_conf_decode(snapshot, &node->membership);

    if (rc != MS_OK) {
        /*
         * step_snapshot() has already validated the snapshot's membership, so a decoding failure is
         * unexpected here.
         */
        (void)raftd_node_fail(node, rc, "cannot decode the membership in the snapshot at index %ju",
                              (uintmax_t)snapshot->index);
        return;
    }
    membership_events_record(&before, &node->membership, node->config.id);
    raftd_node_membership_changed(node);
}
