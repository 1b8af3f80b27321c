#include "raftd/leader/election_events.h"

#include <inttypes.h>
#include <stdio.h>

#include "common/base/clock.h"
#include "common/node/event.h"
#include "common/status/member_names.h"

/*
 * If this member learns of an election at least this long after it happened, the event text says
 * how long ago the election was.
 */
#define LATE_MS 2000

static bool was_leader(const struct election_events *events)
{
    return events->leader == events->config->id;
}

/*
 * Returns true if the last known leader announced why it was giving up leadership, and that
 * announcement is not obsolete.
 */
static bool has_announcement(const struct election_events *events)
{
    /* Ignore the announced cause if the leader was still leading an election timeout later. */
    return events->announced != LEADER_CAUSE_UNKNOWN &&
           ms_clock_elapsed_ms(events->announced_at, events->heard_at) <=
               events->config->election_timeout_ms;
}

/* ---- reports to the other members ---- */

/*
 * If this member is or was the last known leader, tells `peer` why it was elected or why it is
 * giving up leadership. If the message is lost, the peer only records a less specific cause.
 */
static void report_to(const struct election_events *events, node_id peer, struct ms_instant now)
{
    struct leader_change change = {
        .term = events->term, .cause = events->announced, .previous = events->leader};
    uint8_t bytes[LEADER_CHANGE_BYTES];

    if (!was_leader(events) || peer == events->config->id) {
        return;
    }
    if (events->lost_at.ns == 0 && events->transferee == 0) {
        change = events->elected;
        change.age_ms = ms_clock_elapsed_ms(events->elected_at, now);
    } else if (!has_announcement(events)) {
        return;
    }
    leader_change_encode(&change, bytes);
    (void)peers_network_send_control(events->network, peer, PEERS_CONTROL_LEADER_CHANGE, bytes,
                                     sizeof(bytes));
}

static void report_to_all(const struct election_events *events, struct ms_instant now)
{
    for (uint32_t i = 0; i < events->conf->member_count; i++) {
        report_to(events, events->conf->members[i].id, now);
    }
}

void election_events_on_connected(const struct election_events *events, node_id peer,
                                  struct ms_instant now)
{
    report_to(events, peer, now);
}

int election_events_handle_report(struct election_events *events, node_id from, const uint8_t *data,
                                  size_t len_bytes, struct ms_instant now)
{
    struct leader_change change;

    if (leader_change_decode(data, len_bytes, &change) != MS_OK) {
        return MS_EPROTO;
    }
    if (change.is_elected && change.term >= events->elected.term) {
        events->elected = change;
        events->elected_member = from;
        events->elected_at = now;
    } else if (!change.is_elected && from == events->leader && change.term == events->term) {
        events->announced = change.cause;
        events->announced_at = now;
    }
    return MS_OK;
}

/* ---- observations ---- */

void election_events_on_message(struct election_events *events, const struct raft_message *message)
{
    if (message->type == RAFT_MSG_HEARTBEAT && message->term > events->heartbeat_term) {
        events->heartbeat_term = message->term;
    }
    if (message->type == RAFT_MSG_APP || message->type == RAFT_MSG_HEARTBEAT) {
        if (message->from == events->leader && message->term == events->term) {
            events->has_heard = true;
            events->observed = LEADER_CAUSE_UNKNOWN;
        }
    } else if (message->type == RAFT_MSG_TIMEOUT_NOW || message->by_transfer) {
        events->observed = LEADER_CAUSE_TRANSFER;
    }
}

void election_events_on_peer_lost(struct election_events *events, node_id peer,
                                  enum leader_cause how)
{
    if (peer == events->leader && (events->observed == LEADER_CAUSE_UNKNOWN ||
                                   events->observed == LEADER_CAUSE_CONNECTION_LOST)) {
        events->observed = how;
    }
}

/*
 * Returns why the last known leader lost leadership. Prefers the cause that this leader announced,
 * and falls back to what this member observed.
 */
static struct leader_change explain_loss(const struct election_events *events)
{
    const struct ms_config *config = events->config;
    struct leader_change change = {.previous = events->leader, .silent_ms = events->silent_ms};

    if (events->leader == 0) {
        change.cause = events->is_new_cluster ? LEADER_CAUSE_BOOTSTRAP : LEADER_CAUSE_STARTUP;
    } else if (has_announcement(events)) {
        change.cause = events->announced;
    } else if (events->observed != LEADER_CAUSE_UNKNOWN) {
        change.cause = events->observed;
    } else if (!was_leader(events) && events->silent_ms >= config->election_timeout_ms / 2) {
        change.cause = LEADER_CAUSE_TIMEOUT;
    }
    return change;
}

/* ---- events ---- */

static struct ms_node_event event_of(const struct leader_change *change, node_id member,
                                     raft_term term)
{
    struct ms_node_event event = {
        .kind = MS_EVENT_ELECTION,
        .severity = leader_cause_is_planned(change->cause) ? MS_EVENT_INFO : MS_EVENT_WARNING,
        .member = member,
        .term = term,
        .duration_ms = leader_cause_is_silence(change->cause) ? change->silent_ms : 0,
    };

    (void)snprintf(event.cause, sizeof(event.cause), "%s", leader_cause_name(change->cause));
    return event;
}

static void record_loss(struct election_events *events)
{
    const struct leader_change change = explain_loss(events);
    const struct ms_node_event event = {.kind = MS_EVENT_ELECTION,
                                        .severity = MS_EVENT_ERROR,
                                        .cause = "leader_lost",
                                        .member = events->leader,
                                        .term = events->term};
    char why[LEADER_CHANGE_TEXT_BYTES];

    events->is_loss_recorded = true;
    leader_change_explain(&change, why);
    ms_event_record(&event, "member %s has no leader: %s", MS_MEMBER(events->config->id), why);
}

static void record_return(const struct election_events *events, struct ms_instant now)
{
    const struct ms_node_event event = {.kind = MS_EVENT_ELECTION,
                                        .cause = "leader_found",
                                        .member = events->leader,
                                        .term = events->term,
                                        .duration_ms = ms_clock_elapsed_ms(events->lost_at, now)};

    ms_event_record(
        &event, "member %s follows member %s again after %" PRIu64 " ms; the leader did not change",
        MS_MEMBER(events->config->id), MS_MEMBER(events->leader), event.duration_ms);
}

static void record_election(struct election_events *events, struct ms_instant now)
{
    const struct raft_basic_status *basic = events->basic;
    struct leader_change change = explain_loss(events);
    struct ms_node_event event;
    char why[LEADER_CHANGE_TEXT_BYTES];
    char when[48] = "";

    if (basic->lead == events->config->id) {
        events->elected = change;
        events->elected.is_elected = true;
        events->elected.term = basic->term;
        events->elected_member = basic->lead;
        events->elected_at = now;
    } else if (events->elected_member == basic->lead && events->elected.term == basic->term) {
        const struct leader_change *report = &events->elected;
        const uint64_t age_ms = report->age_ms + ms_clock_elapsed_ms(events->elected_at, now);
        const bool knows_more =
            report->previous == 0 ? change.previous != 0 && change.cause != LEADER_CAUSE_UNKNOWN
                                  : report->previous == change.previous && has_announcement(events);

        change = knows_more ? change : *report;
        if (age_ms >= LATE_MS) {
            (void)snprintf(when, sizeof(when), ", about %" PRIu64 " s ago", age_ms / 1000);
        }
    } else if (events->leader == 0 && !events->is_new_cluster) {
        /* The election may have happened before this raftd process started. */
        change.cause = LEADER_CAUSE_UNKNOWN;
    }
    events->cause = change.cause;
    /* A joining node took no part in the election, and does not know the members' names yet. */
    if (events->leader == 0 && !basic->is_voter && !basic->is_learner) {
        return;
    }
    event = event_of(&change, basic->lead, basic->term);
    leader_change_explain(&change, why);
    ms_event_record(&event, "member %s was elected leader in term %" PRIu64 "%s: %s",
                    MS_MEMBER(basic->lead), basic->term, when, why);
}

/* ---- changes of the core's status ---- */

static enum leader_cause cause_of(enum leader_transfer_reason reason, enum leader_cause otherwise)
{
    switch (reason) {
    case LEADER_TRANSFER_NONE:
        break;
    case LEADER_TRANSFER_SHUTTING_DOWN:
        return LEADER_CAUSE_SHUTDOWN;
    case LEADER_TRANSFER_REMOVED:
        return LEADER_CAUSE_REMOVAL;
    case LEADER_TRANSFER_DISK_STALLED:
        return LEADER_CAUSE_DISK_STALLED;
    case LEADER_TRANSFER_DISK_FULL:
        return LEADER_CAUSE_DISK_FULL;
    case LEADER_TRANSFER_DISK_FAILED:
        return LEADER_CAUSE_DISK_FAILED;
    case LEADER_TRANSFER_DIVERGED:
        return LEADER_CAUSE_DIVERGED;
    case LEADER_TRANSFER_BLOCKED:
        return LEADER_CAUSE_BLOCKED;
    }
    return otherwise;
}

static void announce(struct election_events *events, enum leader_cause cause, struct ms_instant now)
{
    events->announced = cause;
    events->announced_at = now;
    report_to_all(events, now);
}

/* Announces a leadership transfer that this member, the leader, has just started. */
static void track_transfer(struct election_events *events, struct ms_instant now)
{
    const node_id transferee = events->basic->lead_transferee;

    events->heard_at = now;
    if (transferee != events->transferee) {
        events->transferee = transferee;
        if (transferee != 0) {
            const bool is_preferred = transferee == events->transfer->policy->target;

            announce(events,
                     cause_of(events->transfer->reason,
                              is_preferred ? LEADER_CAUSE_PRIORITY : LEADER_CAUSE_OPERATOR),
                     now);
        }
    }
}

static void lose_leader(struct election_events *events, struct ms_instant now)
{
    const struct raft_basic_status *basic = events->basic;
    const enum leader_transfer_reason reason = events->transfer->reason;

    events->lost_at = now;
    events->silent_ms = ms_clock_elapsed_ms(events->heard_at, now);
    if (!was_leader(events)) {
        return;
    }
    /* The term is unchanged, so no peer forced this member to step down. Tell the peers why. */
    if (basic->term == events->term) {
        announce(events,
                 cause_of(reason, basic->is_voter ? LEADER_CAUSE_NO_QUORUM : LEADER_CAUSE_REMOVAL),
                 now);
    }
    /*
     * Record the end of this member's leadership now, without waiting for the next leader. The
     * member may be about to exit, and would then never learn who the next leader is.
     */
    if (basic->lead == 0 && (basic->term == events->term || !basic->is_voter ||
                             reason == LEADER_TRANSFER_SHUTTING_DOWN)) {
        const struct leader_change change = explain_loss(events);
        const struct ms_node_event event = event_of(&change, events->leader, events->term);
        char why[LEADER_CHANGE_TEXT_BYTES];

        events->is_loss_recorded = true;
        leader_change_explain(&change, why);
        ms_event_record(&event, "the leadership of term %" PRIu64 " ended: %s", events->term, why);
    }
}

/*
 * Returns true if the new leader's report may still be on its way. Its entries use another
 * connection and can overtake the report, but its heartbeats cannot.
 */
static bool awaits_report(const struct election_events *events)
{
    const struct raft_basic_status *basic = events->basic;

    return basic->lead != events->config->id && basic->term != events->term &&
           basic->term > events->elected.term && basic->term > events->heartbeat_term;
}

static void follow_leader(struct election_events *events, struct ms_instant now)
{
    const struct raft_basic_status *basic = events->basic;

    /*
     * Record an election only for a new term. In an unchanged term, the leader was either seen
     * before or elected before this process started.
     */
    if (basic->term != events->term) {
        record_election(events, now);
    } else if (events->is_loss_recorded) {
        record_return(events, now);
    }
    events->leader = basic->lead;
    events->term = basic->term;
    events->heard_at = now;
    events->observed = LEADER_CAUSE_UNKNOWN;
    events->announced = LEADER_CAUSE_UNKNOWN;
    events->transferee = 0;
    events->lost_at.ns = 0;
    events->is_loss_recorded = false;
    report_to_all(events, now);
}

void election_events_update(struct election_events *events, struct ms_instant now)
{
    const struct raft_basic_status *basic = events->basic;

    if (events->has_heard) {
        events->has_heard = false;
        events->heard_at = now;
    }
    if (events->lost_at.ns == 0 && (basic->lead != events->leader || basic->term != events->term)) {
        lose_leader(events, now);
    }
    if (events->lost_at.ns != 0 && basic->lead != 0) {
        if (awaits_report(events)) {
            return;
        }
        follow_leader(events, now);
    }
    if (basic->state == RAFT_STATE_LEADER) {
        track_transfer(events, now);
    } else if (events->lost_at.ns != 0 && events->leader != 0 && !events->is_loss_recorded &&
               ms_clock_elapsed_ms(events->lost_at, now) >=
                   events->config->election_timeout_ms / 2) {
        /*
         * Record the loss of the leader only after half an election timeout. Every election
         * involves a short time without a leader, which is not worth an event.
         */
        record_loss(events);
    }
}

void election_events_start(struct election_events *events, const struct ms_raft_status *before,
                           bool is_new_cluster, struct ms_instant now)
{
    events->term = events->basic->term;
    events->leader = before->term == events->term ? before->leader : 0;
    events->is_new_cluster = is_new_cluster;
    events->heard_at = now;
    events->lost_at = now;
    if (was_leader(events)) {
        events->announced = LEADER_CAUSE_RAFTD_RESTART;
        events->announced_at = now;
    }
}
