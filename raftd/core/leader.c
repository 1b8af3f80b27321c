/*
 * Handles the messages of the current term while this node is the leader.
 */
#include <assert.h>

#include "raftd/core/core.h"

/* ---- proposals ---- */

/* Formats a configuration change for a diagnostic message, as "transition:... changes:{...}". */
static void describe_change(struct text *text, const struct raft_conf_change *change)
{
    static const char *const transitions[] = {
        [RAFT_TRANSITION_AUTO] = "ConfChangeTransitionAuto",
        [RAFT_TRANSITION_IMPLICIT] = "ConfChangeTransitionJointImplicit",
        [RAFT_TRANSITION_EXPLICIT] = "ConfChangeTransitionJointExplicit",
    };
    static const char *const types[] = {
        [RAFT_ADD_VOTER] = "ConfChangeAddNode",
        [RAFT_REMOVE_MEMBER] = "ConfChangeRemoveNode",
        [RAFT_UPDATE_MEMBER] = "ConfChangeUpdateNode",
        [RAFT_ADD_LEARNER] = "ConfChangeAddLearnerNode",
    };

    core_format_str(text, "transition:");
    core_format_str(text, transitions[change->transition]);
    for (size_t i = 0; i < change->count; i++) {
        core_format_str(text, " changes:{type:");
        core_format_str(text, types[change->changes[i].type]);
        core_format_str(text, " node_id:");
        core_format_dec(text, change->changes[i].id);
        core_format_str(text, "}");
    }
}

/*
 * Returns true if the configuration change must be rejected now, and writes the cause to `reason`.
 */
static bool must_reject_change(const struct raft *raft, const struct raft_conf_change *change,
                               struct text *reason)
{
    bool joint = raft->tracker.conf.voters_outgoing.count > 0;
    bool leaves = change->count == 0;

    if (raft->pending_conf_index > raft->log.applied) {
        core_format_str(reason, "possible unapplied conf change at index ");
        core_format_dec(reason, raft->pending_conf_index);
        core_format_str(reason, " (applied to ");
        core_format_dec(reason, raft->log.applied);
        core_format_str(reason, ")");
    } else if (joint && !leaves) {
        core_format_str(reason, "must transition out of joint config first");
    } else if (!joint && leaves) {
        core_format_str(reason, "not in joint state; refusing empty conf change");
    } else {
        return false;
    }
    return !raft->options.disable_conf_change_validation;
}

static void log_rejected_change(struct raft *raft, const struct raft_conf_change *change,
                                const char *reason)
{
    char change_buffer[RAFT_LOG_LINE_MAX / 2];
    char conf_buffer[RAFT_LOG_LINE_MAX / 2];
    struct text text;

    if (!core_logger_enabled(&raft->logger, RAFT_LOG_INFO)) {
        return;
    }
    core_format_init(&text, change_buffer, sizeof(change_buffer));
    describe_change(&text, change);
    core_format_init(&text, conf_buffer, sizeof(conf_buffer));
    core_format_conf(&text, &raft->tracker.conf);
    core_log(raft, INFO, "%lx ignoring conf change %s at config %s: %s", raft->id, change_buffer,
             conf_buffer, reason);
}

/*
 * Validates a proposed configuration change. A rejected change is replaced with an empty entry, so
 * that the entries proposed with it keep consecutive indexes.
 */
static void validate_change(struct raft *raft, struct raft_entry *entry, raft_index index)
{
    struct raft_conf_change change;
    char buffer[128];
    struct text reason;
    int rc = raft_conf_change_decode(entry, &change);

    assert(rc == MS_OK); /* raft_step() has already validated the encoding. */
    (void)rc;
    core_format_init(&reason, buffer, sizeof(buffer));
    if (must_reject_change(raft, &change, &reason)) {
        log_rejected_change(raft, &change, buffer);
        *entry = (struct raft_entry){.type = RAFT_ENTRY_NORMAL, .is_placeholder = true};
    } else {
        raft->pending_conf_index = index;
    }
}

int core_leader_propose(struct raft *raft, const struct raft_entry *entries, size_t count)
{
    raft_index last = raftlog_last_index(&raft->log);
    raft_index pending_before = raft->pending_conf_index;
    struct raft_entry *staged;

    /* A leader that was removed from the configuration accepts no more proposals. */
    if (tracker_get(&raft->tracker, raft->id) == NULL) {
        return MS_EDROPPED;
    }
    if (raft->lead_transferee != RAFT_NONE) {
        core_log(raft, DEBUG,
                 "%lx [term %lu] transfer leadership to %lx is in progress; dropping proposal",
                 raft->id, raft->term, raft->lead_transferee);
        return MS_EDROPPED;
    }
    staged = unstable_stage(&raft->log.unstable, entries, count);
    for (size_t i = 0; i < count; i++) {
        if (staged[i].type != RAFT_ENTRY_NORMAL) {
            validate_change(raft, &staged[i], last + 1 + i);
        }
    }
    if (!core_replicate_append(raft, staged, count)) {
        raft->pending_conf_index = pending_before;
        return MS_EDROPPED;
    }
    core_replicate_broadcast(raft);
    return MS_OK;
}

/* ---- responses to appends ---- */

static void append_rejected(struct raft *raft, struct progress *progress,
                            const struct raft_message *message)
{
    raft_index hint = message->reject_hint;

    core_log(raft, DEBUG,
             "%lx received MsgAppResp(rejected, hint: (index %lu, term %lu)) from %lx for index "
             "%lu",
             raft->id, message->reject_hint, message->log_term, message->from, message->index);
    if (message->log_term > 0) {
        /*
         * Choose where to probe next. The rejection names an entry in the peer's log by its index
         * (the hint) and term (log_term). Terms never decrease along a log, so none of the peer's
         * earlier entries has a term above log_term. The leader's entries with a term above
         * log_term therefore cannot match, and are skipped. This needs at most one probe per term
         * (Raft 5.3).
         */
        hint = raftlog_find_by_term(&raft->log, hint, message->log_term).index;
    }
    if (progress_decrease(progress, message->index, hint)) {
        char buffer[PROGRESS_TEXT_MAX];

        core_log(raft, DEBUG, "%lx decreased progress of %lx to [%s]", raft->id, message->from,
                 core_replicate_describe(raft, progress, buffer));
        if (progress->state == RAFT_PROGRESS_REPLICATE) {
            progress_become_probe(progress);
        }
        (void)core_replicate_send(raft, progress, true);
    }
}

static void advance_progress(struct raft *raft, struct progress *progress, raft_index index)
{
    switch (progress->state) {
    case RAFT_PROGRESS_PROBE:
        progress_become_replicate(progress);
        break;
    case RAFT_PROGRESS_REPLICATE:
        inflights_free_to(&progress->inflights, index);
        break;
    case RAFT_PROGRESS_SNAPSHOT:
        /*
         * The peer has acknowledged a log index (its match index) while a snapshot was pending.
         * Resume replication if the leader's log still contains the entries after that index. It
         * does not matter which snapshot the peer installed.
         */
        if (progress->match + 1 >= raftlog_first_index(&raft->log)) {
            char buffer[PROGRESS_TEXT_MAX];

            core_log(raft, DEBUG,
                     "%lx recovered from needing snapshot, resumed sending replication messages "
                     "to %lx [%s]",
                     raft->id, progress->id, core_replicate_describe(raft, progress, buffer));
            progress_become_probe(progress);
            progress_become_replicate(progress);
        }
        break;
    }
}

static void append_accepted(struct raft *raft, struct progress *progress, raft_index index)
{
    const bool is_news = index > progress->match;
    bool own = progress->id == raft->id;

    if (progress->is_probe_sent && !is_news && !raft->options.etcd_rules_only) {
        /*
         * The peer responds, but has not accepted the entries that were sent to probe it, perhaps
         * because it is out of disk space. Stay in the probe state and resend those entries,
         * instead of sending a full window of MsgApps.
         */
        progress->is_probe_sent = false;
        return;
    }
    /*
     * Ignore an acknowledgment that does not advance the match index. The exception is a peer in
     * the probe state: if it acknowledges exactly its match index, the probe has succeeded.
     */
    if (!progress_update(progress, index) &&
        !(progress->match == index && progress->state == RAFT_PROGRESS_PROBE)) {
        return;
    }
    advance_progress(raft, progress, index);
    if (core_replicate_commit(raft)) {
        core_reads_release(raft);
        core_replicate_broadcast(raft);
    } else if (!own && progress_can_bump_commit(progress, raft->log.committed)) {
        (void)core_replicate_send(raft, progress, true);
    }
    if (own) {
        return;
    }
    core_replicate_send_all(raft, progress);
    if (progress->id == raft->lead_transferee &&
        progress->match == raftlog_last_index(&raft->log)) {
        core_log(raft, INFO, "%lx sent MsgTimeoutNow to %lx after received MsgAppResp", raft->id,
                 progress->id);
        core_replicate_timeout_now(raft, progress->id);
        /*
         * If proposals resumed before the target's vote requests arrive, it would lose. A longer
         * pause could hold up the renewal of a short lease.
         */
        if (is_news && raft->election_elapsed > raft->options.election_ticks / 2 &&
            !raft->options.etcd_rules_only) {
            raft->election_elapsed = raft->options.election_ticks / 2;
        }
    }
}

static int append_response(struct raft *raft, struct progress *progress,
                           const struct raft_message *message)
{
    if (message->session != progress->session && progress->id != raft->id &&
        !raft->options.etcd_rules_only) {
        /* Ignore a stale response that the member sent before it was removed and added again. */
        return MS_OK;
    }
    if (!message->reject && message->index > raftlog_last_index(&raft->log)) {
        /*
         * The peer acknowledged an index beyond the end of the leader's log, which cannot happen
         * within one term.
         */
        return MS_ECORRUPT;
    }
    progress->recent_active = true;
    if (message->reject) {
        append_rejected(raft, progress, message);
    } else if (message->index > 0 || progress->next == 1 || raft->options.etcd_rules_only) {
        /*
         * A response with index 0 normally does not get here, because it acknowledges nothing. It
         * is a peer's reply to a MsgApp from an earlier term.
         */
        append_accepted(raft, progress, message->index);
    }
    return MS_OK;
}

/* ---- other messages about a member ---- */

static int heartbeat_response(struct raft *raft, struct progress *progress,
                              const struct raft_message *message)
{
    core_repair_begin(raft, progress, message);
    progress->recent_active = true;
    progress->flow_paused = false;
    /*
     * Send a MsgApp to a peer in the probe state even if the peer is up to date. The peer leaves
     * the probe state only when it responds to a MsgApp. Likewise, only a MsgApp ends a repair.
     */
    if (progress->match < raftlog_last_index(&raft->log) ||
        progress->state == RAFT_PROGRESS_PROBE || message->repair_id != 0) {
        (void)core_replicate_send(raft, progress, true);
    }
    return core_reads_acknowledge(raft, progress, message->read_round);
}

static void snapshot_status(struct raft *raft, struct progress *progress, bool failed)
{
    char buffer[PROGRESS_TEXT_MAX];

    if (progress->state != RAFT_PROGRESS_SNAPSHOT) {
        return;
    }
    if (failed) {
        /* The snapshot failed, so resume replication from the follower's last matched index. */
        progress->pending_snapshot = 0;
    }
    progress_become_probe(progress);
    core_log(raft, DEBUG,
             failed ? "%lx snapshot failed, resumed sending replication messages to %lx [%s]"
                    : "%lx snapshot succeeded, resumed sending replication messages to %lx [%s]",
             raft->id, progress->id, core_replicate_describe(raft, progress, buffer));
    /* Pause replication to the peer until it sends a MsgAppResp or a heartbeat response. */
    progress->flow_paused = true;
}

static void transfer_leader(struct raft *raft, struct progress *progress)
{
    node_id target = progress->id;

    if (progress->is_learner) {
        core_log(raft, DEBUG, "%lx is learner. Ignored transferring leadership", raft->id);
        return;
    }
    if (raft->lead_transferee != RAFT_NONE) {
        node_id before = raft->lead_transferee;

        if (before == target) {
            core_log(raft, INFO,
                     "%lx [term %lu] transfer leadership to %lx is in progress, ignores request "
                     "to same node %lx",
                     raft->id, raft->term, target, target);
            return;
        }
        raft->lead_transferee = RAFT_NONE;
        core_log(raft, INFO, "%lx [term %lu] abort previous transferring leadership to %lx",
                 raft->id, raft->term, before);
    }
    if (target == raft->id) {
        core_log(raft, DEBUG, "%lx is already leader. Ignored transferring leadership to self",
                 raft->id);
        return;
    }
    core_log(raft, INFO, "%lx [term %lu] starts to transfer leadership to %lx", raft->id,
             raft->term, target);
    /*
     * If the leadership transfer does not finish within one election timeout, it is aborted and
     * proposals resume (Raft thesis 3.10).
     */
    raft->election_elapsed = 0;
    raft->lead_transferee = target;
    if (progress->match == raftlog_last_index(&raft->log)) {
        core_replicate_timeout_now(raft, target);
        core_log(raft, INFO,
                 "%lx sends MsgTimeoutNow to %lx immediately as %lx already has up-to-date log",
                 raft->id, target, target);
    } else {
        (void)core_replicate_send(raft, progress, true);
    }
}

static void report_unreachable(struct raft *raft, struct progress *progress)
{
    char buffer[PROGRESS_TEXT_MAX];

    /* The peer is unreachable, so the MsgApps in flight were probably lost. Go back to probing. */
    if (progress->state == RAFT_PROGRESS_REPLICATE) {
        progress_become_probe(progress);
    }
    core_log(raft, DEBUG, "%lx failed to send message to %lx because it is unreachable [%s]",
             raft->id, progress->id, core_replicate_describe(raft, progress, buffer));
}

static void check_quorum(struct raft *raft)
{
    if (!tracker_quorum_active(&raft->tracker)) {
        core_log(raft, WARN, "%lx stepped down to follower since quorum is not active", raft->id);
        core_role_become_follower(raft, raft->term, RAFT_NONE);
    }
    for (size_t i = 0; i < raft->tracker.count; i++) {
        struct progress *progress = &raft->tracker.peers[i];

        if (progress->id != raft->id) {
            progress->recent_active = false;
        }
    }
}

/* ---- dispatch ---- */

static int step_member_message(struct raft *raft, const struct raft_message *message)
{
    struct progress *progress = tracker_find(&raft->tracker, message->from);

    if (progress == NULL) {
        core_log(raft, DEBUG, "%lx no progress available for %lx", raft->id, message->from);
        return MS_OK;
    }
    if (message->type == RAFT_MSG_APP_RESP) {
        return append_response(raft, progress, message);
    }
    if (message->type == RAFT_MSG_HEARTBEAT_RESP) {
        return heartbeat_response(raft, progress, message);
    }
    if (message->type == RAFT_MSG_SNAP_STATUS) {
        snapshot_status(raft, progress, message->reject);
    } else if (message->type == RAFT_MSG_UNREACHABLE) {
        report_unreachable(raft, progress);
    } else if (message->type == RAFT_MSG_TRANSFER_LEADER) {
        transfer_leader(raft, progress);
    }
    /*
     * Ignore late vote responses. Also ignore message types that only a leader sends, because no
     * other leader can exist in this term.
     */
    return MS_OK;
}

int core_leader_step(struct raft *raft, const struct raft_message *message)
{
    if (message->type == RAFT_MSG_BEAT) {
        core_replicate_heartbeat(raft);
        return MS_OK;
    }
    if (message->type == RAFT_MSG_CHECK_QUORUM) {
        check_quorum(raft);
        return MS_OK;
    }
    if (message->type == RAFT_MSG_PROP) {
        return core_leader_propose(raft, message->entries.entries, message->entries.count);
    }
    if (message->type == RAFT_MSG_READ_INDEX) {
        if (raft->reads.count >= RAFT_READS_MAX) {
            return MS_EFULL;
        }
        core_reads_request(raft, message->read_id, message->from);
        return MS_OK;
    }
    if (message->type == RAFT_MSG_FORGET_LEADER) {
        return MS_OK;
    }
    return step_member_message(raft, message);
}
