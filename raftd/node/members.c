#include "raftd/node/members.h"

#include <string.h>

#include "common/base/clock.h"
#include "common/base/log.h"
#include "common/status/member_names.h"
#include "raftd/conf/membership_events.h"
#include "raftd/conf/snapshot_conf.h"

/*
 * Number of heartbeat intervals for which a removed follower keeps running to send its remaining
 * responses.
 */
#define REMOVED_TICKS 3u
/* Election timeouts for which a removed member that is started again offers its vote. */
#define OFFER_TIMEOUTS 10u

/*
 * Returns true if `member` describes this node. Compares the data directory id as well as the
 * member id, because a removed node might have used the same member id before.
 */
static bool is_this_node(const struct raftd_members *members, const struct ms_conf_member *member)
{
    return member->data_id == 0 || member->data_id == members->env->options.data_id;
}

int raftd_members_load(struct raftd_members *members)
{
    const struct raftd_storage *storage = members->storage;

    return membership_decode(&members->membership, storage->apply.applied, storage->log.conf,
                             storage->log.conf_bytes);
}

void raftd_members_resume_removal(struct raftd_members *members, bool offers_vote)
{
    members->was_member = true;
    members->offers_vote = offers_vote;
}

void raftd_members_changed(struct raftd_members *members)
{
    const struct ms_conf_member *self =
        membership_find(&members->membership.conf, members->env->config.id);

    if ((members->membership.conf.member_count > 1 || members->env->config.join != 0) &&
        !members->env->listening) {
        (void)raftd_fail(
            members->env, MS_EINVAL,
            "cannot run in a multi-member cluster: failed to listen on the port of this "
            "node's peer URL; see the error above");
        return;
    }
    status_writer_set_members(members->status_writer, &members->membership);
    member_reports_set_members(members->reports, &members->membership.conf, members->env->now);
    admission_set_membership(members->admission, &members->membership.conf,
                             members->membership.index);
    address_book_update(members->addresses, members->membership.index, members->status_writer);
    members->env->options.network.revalidate(members->env->options.network.peers);
    /*
     * Revoke the leader lease, because only a quorum of the old membership has confirmed it. A
     * quorum of the new membership must confirm it again.
     */
    read_lease_revoke(members->lease);
    /*
     * Resend the pending read requests, because this node might have dropped the leader's
     * responses. The Raft core drops responses from non-members, and before this membership change
     * the node might not have known that the leader is a member.
     */
    read_queue_retry(&members->requests->reads);
    raftd_storage_size_cache(members->storage);
    if (members->was_member && !members->may_be_predecessor && self == NULL) {
        ms_log(MS_LOG_INFO, "removed from the cluster",
               MS_F_U64("index", members->membership.index));
        members->removed_at = members->env->now;
        members->resend_requested = false;
    } else if (self != NULL) {
        /*
         * Clear the removal time, because the node might have been removed and then added again
         * while this process kept running.
         */
        members->removed_at.ns = 0;
    }
    members->was_member = self != NULL && is_this_node(members, self);
    members->may_be_predecessor = members->env->config.join != 0 && self != NULL &&
                                  self->data_id == 0 &&
                                  (members->env->config.join_index == 0 ||
                                   members->membership.index < members->env->config.join_index);
    raft_set_candidacy(members->env->raft, self == NULL || members->was_member);
    if (members->env->config.join != 0 && members->env->config.join_index == 0 && self != NULL &&
        self->data_id == members->env->options.data_id && !members->join_reported) {
        members->join_reported = true;
        members->env->options.on_joined(members->env->options.ctx, members->membership.index);
    }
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
static void pin_from_log(struct raftd_members *members, node_id id)
{
    const struct ms_conf_member *member = membership_find(&members->admission->conf, id);
    const raft_index first = members->storage->apply.applied + 1;
    const raft_index end = entry_store_last_index(&members->storage->store) + 1;
    struct raft_slice entries = {0};

    /* If the entries are not available, the peer's next attempt to connect tries again. */
    if (member == NULL || member->data_id != 0 || member->added_index == 0 || first >= end ||
        entry_store_entries(&members->storage->store, first, end, RAFT_NO_LIMIT, &entries) !=
            MS_OK) {
        return;
    }
    for (size_t i = 0; i < entries.count; i++) {
        const uint64_t data_id = data_id_in(&entries.entries[i], id);

        if (data_id != 0 && entries.entries[i].index > member->added_index) {
            admission_pin_data_id(members->admission, id, data_id);
        }
    }
    raft_slice_release(&entries);
}

enum peers_rejection raftd_members_check_hello(struct raftd_members *members,
                                               const struct peers_hello *peer_hello, char *text,
                                               size_t text_bytes)
{
    pin_from_log(members, peer_hello->from);
    return admission_check_hello(members->admission, peer_hello, members->env->now, text,
                                 text_bytes);
}

/* Returns true if a peer's report of a removal may concern an earlier member with this id. */
static bool may_mean_predecessor(const struct raftd_members *members,
                                 const struct peers_hello *peer_hello)
{
    const raft_index join_index = members->env->config.join_index;

    return (members->may_be_predecessor || admission_is_joining(members->admission)) &&
           (join_index == 0 || peer_hello->conf_index < join_index);
}

void raftd_members_rejected(struct raftd_members *members, const struct peers_hello *peer_hello,
                            enum peers_rejection reason, const char *text)
{
    if (reason == PEERS_REJECTED_IDENTITY && admission_learn_id(members->admission, peer_hello)) {
        /* The transport is still using the connection, so its member list must not change yet. */
        members->has_new_contacts = true;
        return;
    }
    /* While a quorum still accepts this node, the peer may be the one with the wrong membership. */
    if (reason == PEERS_REJECTED_REMOVED &&
        (may_mean_predecessor(members, peer_hello) ||
         member_reports_reaches_quorum(members->reports, &members->membership.conf,
                                       peer_hello->from, members->env->now))) {
        reason = PEERS_REJECTED_UNKNOWN_PEER;
    }
    admission_handle_rejection(members->admission, peer_hello, reason, text, members->env->now);
    raftd_members_check_status(members);
}

void raftd_members_update_contacts(struct raftd_members *members)
{
    if (members->has_new_contacts) {
        members->has_new_contacts = false;
        address_book_update(members->addresses, members->membership.index, members->status_writer);
    }
    if (admission_end_grace_periods(members->admission, members->env->now)) {
        members->env->options.network.revalidate(members->env->options.network.peers);
    }
}

bool raftd_members_has_applied_removal(const struct raftd_members *members)
{
    return members->removed_at.ns != 0 &&
           (members->storage->apply.applied >= members->membership.index ||
            members->admission->member_status == ADMISSION_REMOVED);
}

void raftd_members_check_removal(struct raftd_members *members)
{
    uint64_t grace_ms = REMOVED_TICKS * members->env->config.heartbeat_interval_ms;

    if (members->removed_at.ns == 0 || members->removal_reported ||
        members->env->basic.state == RAFT_STATE_LEADER) {
        return;
    }
    if (!members->resend_requested && raftd_members_has_applied_removal(members)) {
        members->resend_requested = true;
        /*
         * This node has been removed, so it will never learn the results of its pending proposals.
         * Ask the apids to resend them. This node rejects the resent proposals, so clients get an
         * error at once instead of waiting for a timeout.
         */
        raftd_requests_send_lost(members->requests);
    }
    /*
     * This node has been removed, and will exit. Delay the exit in two cases. If there is no
     * leader, the remaining members might still need this node's vote. If this node has not applied
     * its own removal yet, it would still consider itself a member after a restart.
     */
    if (members->offers_vote) {
        grace_ms = OFFER_TIMEOUTS * members->env->config.election_timeout_ms;
    } else if (members->env->basic.lead == 0 || !raftd_members_has_applied_removal(members)) {
        grace_ms = 2 * members->env->config.election_timeout_ms;
    }
    if (ms_clock_elapsed_ms(members->removed_at, members->env->now) >= grace_ms) {
        members->removal_reported = true;
        members->env->options.on_removed(members->env->options.ctx);
    }
}

void raftd_members_check_status(struct raftd_members *members)
{
    switch (admission_member_status(members->admission, members->env->now)) {
    case ADMISSION_ACTIVE:
        break;
    case ADMISSION_REMOVED:
        member_service_removed(members->service);
        if (!members->removal_reported) {
            members->removal_reported = true;
            members->removed_at = members->env->now;
            raftd_requests_send_lost(members->requests);
            ms_log_plain(MS_LOG_INFO,
                         "this node was removed from the cluster, as another member reports");
            members->env->options.on_removed(members->env->options.ctx);
        }
        break;
    case ADMISSION_DATA_LOST:
        (void)raftd_fail(
            members->env, MS_EINVAL,
            "the data directory of member %s was lost or replaced, or is that of a removed member; "
            "run \"metastorectl member replace\" on another member",
            MS_MEMBER(members->env->config.id));
        break;
    }
}

void raftd_members_check_url(struct raftd_members *members)
{
    const struct ms_conf_member *self =
        membership_find(&members->membership.conf, members->env->config.id);
    const char *own_url = members->admission->own_url;
    const uint64_t timeout_ms = 2 * members->env->config.election_timeout_ms;
    bool up_to_date = members->env->basic.lead != 0 &&
                      members->storage->apply.applied >= members->env->basic.commit;

    if (self == NULL || !is_this_node(members, self) || self->peer_url[0] == '\0' ||
        ms_peer_urls_overlap(self->peer_url, own_url) ||
        strcmp(self->peer_url, members->warned_url) == 0) {
        return;
    }
    /*
     * This node's URL differs from its URL in the membership. Do not warn about that yet, because
     * the membership might have been corrected while the node was down. Wait until the node has
     * caught up with the leader, but at most two election timeouts after startup.
     */
    if (!up_to_date && ms_clock_elapsed_ms(members->env->started, members->env->now) < timeout_ms) {
        return;
    }
    memcpy(members->warned_url, self->peer_url, sizeof(members->warned_url));
    if (members->env->config.finds_id) {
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
           MS_F_U64("index", members->membership.index));
}

/*
 * Queues a write of the current membership to the log. That write must be durable before the log
 * entry that changed the membership is applied.
 */
static int record_membership(struct raftd_members *members, struct conf_record *out)
{
    struct conf_record record = {0};
    int rc;

    MS_TRY(membership_encode(&members->membership, &members->env->options.alloc, &record));
    rc = log_client_write_conf(&members->storage->log, &record, members->env->now);
    if (rc != MS_OK) {
        raft_buffer_release(record.buffer);
        return rc;
    }
    *out = record;
    return MS_OK;
}

int raftd_members_change_conf(struct raftd_members *members, const struct raft_entry *entry,
                              struct conf_record *out)
{
    struct raft_conf_change change;
    struct raft_conf_state conf;
    struct member_context context = {0};
    const struct membership_change applied = {
        .index = entry->index, .change = &change, .context = &context};
    const struct membership before = members->membership;
    const char *reject_reason = NULL;
    int rc = raft_conf_change_decode(entry, &change) == MS_OK
                 ? member_context_decode(change.context, change.context_bytes, &context)
                 : MS_EVERSION;

    if (rc == MS_EVERSION) {
        return raftd_fail(
            members->env, rc,
            "cannot apply log entry %ju: this build does not know the format of its "
            "membership change; use the version of metastore that wrote the entry, or a later one",
            (uintmax_t)entry->index);
    }
    if (rc != MS_OK) {
        reject_reason = "malformed";
    } else {
        rc = raft_apply_conf_change(members->env->raft, &change, &conf);
        if (rc == MS_ENOMEM || rc == MS_EFULL) {
            /* Treat the error as fatal, because this node must not skip a configuration change. */
            return rc;
        }
        reject_reason = rc != MS_OK ? raft_conf_change_reason(members->env->raft) : NULL;
    }
    if (reject_reason != NULL) {
        /* Every node rejects the change for the same reason, so the entry is applied as a no-op. */
        ms_log(MS_LOG_WARN, "configuration change has no effect", MS_F_U64("index", entry->index),
               MS_F_STR("reason", reject_reason));
        member_service_changed(members->service, entry->index, &context, reject_reason);
        /*
         * Record the membership at this index even though it did not change. Rebuilding the state
         * machine from the log fails unless every configuration change entry has a recorded
         * membership.
         */
        members->membership.index = entry->index;
        return record_membership(members, out);
    }
    membership_update(&members->membership, &conf, &applied);
    /* An entry that was committed before this process started is not a new change. */
    if (entry->index > members->env->initial_hard.commit) {
        address_book_name_members(members->addresses, &members->membership.conf);
        membership_events_record(&before, &members->membership, members->env->config.id);
    }
    MS_TRY(record_membership(members, out));
    raft_basic_status(members->env->raft, &members->env->basic);
    raftd_members_changed(members);
    member_service_changed(members->service, entry->index, &context, NULL);
    return MS_OK;
}

void raftd_members_restore_conf(struct raftd_members *members, const struct raft_snapshot *snapshot)
{
    const struct membership before = members->membership;
    int rc = snapshot_conf_decode(snapshot, &members->membership);

    if (rc != MS_OK) {
        /*
         * step_snapshot() has already validated the snapshot's membership, so a decoding failure is
         * unexpected here.
         */
        (void)raftd_fail(members->env, rc,
                         "cannot decode the membership in the snapshot at index %ju",
                         (uintmax_t)snapshot->index);
        return;
    }
    address_book_name_members(members->addresses, &members->membership.conf);
    membership_events_record(&before, &members->membership, members->env->config.id);
    raftd_members_changed(members);
}
