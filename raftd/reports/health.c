/*
 * The checks for a silent leader and a stalled quorum count ticks instead of reading the clock.
 * While this process is suspended, ticks stop but the clock keeps running. A check that used the
 * clock would wrongly conclude that the other members had been silent during the suspension.
 */
#include "raftd/reports/health.h"

#include <sys/param.h>

#include <stdio.h>

#include "common/base/clock.h"
#include "common/base/log.h"
#include "common/node/event.h"
#include "common/status/member_names.h"

/*
 * A follower forgets its leader after this many election timeouts without a message from it. This
 * is long enough for the randomized election timer of every voter to expire, unless the voter has
 * leader priority 0.
 */
#define SILENT_TIMEOUTS 2u

/*
 * The quorum is reported as stalled after this many election timeouts without a commit. Commits can
 * also stop because the leader's own disk is stalled. The delay gives such a leader time to
 * transfer leadership, which avoids a false report.
 */
#define COMMIT_TIMEOUTS 3u

static void record_stall(const char *cause, enum ms_event_severity severity, const char *text)
{
    struct ms_node_event event = {.kind = MS_EVENT_WRITE_STALL, .severity = severity};

    (void)snprintf(event.cause, sizeof(event.cause), "%s", cause);
    ms_event_record(&event, "%s", text);
}

/*
 * Updates log_stalled, and logs a message when the disk stalls or recovers. Followers run this
 * check too, because a stalled disk also affects the clients of a follower.
 */
static void check_disk(struct health *health, uint64_t waits_ms, bool has_storaged)
{
    const bool stalled = waits_ms > health->config->election_timeout_ms;
    const bool blamed_disk = health->log_stalled && health->restart_ticks == 0;

    /*
     * A storaged restart also delays writes, and must not be mistaken for a stalled disk. Attribute
     * any delay to the restart while storaged is down, and for one election timeout after it is
     * back.
     */
    if (!has_storaged) {
        health->restart_ticks = health->election_ticks;
    } else if (health->restart_ticks > 0) {
        health->restart_ticks--;
    }
    if (stalled && health->restart_ticks == 0 && !blamed_disk) {
        ms_log(MS_LOG_WARN, "the log disk is stalled: this node cannot persist writes",
               MS_F_U64("waited_ms", waits_ms));
        record_stall(
            "disk_stalled", MS_EVENT_ERROR,
            "writes are stalled: a write or fsync of the Raft log has been pending for an election timeout");
    } else if (stalled && !health->log_stalled) {
        ms_log(MS_LOG_WARN,
               "storaged is restarting: this node cannot persist writes until it is ready",
               MS_F_U64("waited_ms", waits_ms));
    } else if (!stalled && health->log_stalled) {
        ms_log_plain(MS_LOG_INFO, blamed_disk ? "the log disk is no longer stalled"
                                              : "storaged is persisting writes again");
        if (blamed_disk) {
            record_stall("disk_recovered", MS_EVENT_INFO,
                         "the Raft log's disk is no longer stalled");
        }
    }
    health->log_stalled = stalled;
}

/*
 * Makes the core forget a leader that has stopped sending messages. By itself, the core forgets a
 * leader only when it campaigns. Learners, joining nodes and nodes with a stalled disk never
 * campaign, so without this check their clients would wait forever.
 */
static void check_leader(struct health *health, struct raft *raft)
{
    if (health->basic->state != RAFT_STATE_FOLLOWER || health->basic->lead == 0) {
        health->silent_ticks = 0;
    } else if (++health->silent_ticks > SILENT_TIMEOUTS * health->election_ticks) {
        ms_log(MS_LOG_WARN, "no messages received from the leader",
               MS_F_MEMBER("leader", health->basic->lead), MS_F_U64("term", health->basic->term));
        /* If the core cannot forget the leader now, the next tick tries again. */
        (void)raft_forget_leader(raft);
    }
}

/*
 * Returns true if this node has entries that are uncommitted because no quorum has stored them yet.
 * Returns false if the cause lies with this node instead: it lags behind, or its disk is stalled.
 */
static bool awaits_majority(const struct health *health)
{
    const struct raft_basic_status *basic = health->basic;
    const raft_index known = health->reads->local_index;
    const bool lags = known != READ_QUEUE_UNKNOWN && known > basic->commit;

    return basic->lead != 0 && basic->commit < basic->last_index && !lags && !health->log_stalled;
}

/*
 * Detects that entries cannot be committed because too few voters receive and store them. The Raft
 * core does not notice this, because those voters still respond to heartbeats. This
 * check triggers only if the commit index stops advancing altogether. Heavy load merely slows
 * commits down, so it does not trigger the check.
 *
 * A follower that the entries do not reach has nothing to wait for, and learns it from the leader.
 */
static void check_commit(struct health *health)
{
    const bool moved = health->basic->commit != health->commit;
    const struct ms_member_report *leader = member_reports_of_leader(health->reports);
    const bool is_follower = health->basic->state == RAFT_STATE_FOLLOWER;
    bool stalled;

    health->commit = health->basic->commit;
    health->waiting_ticks = !moved && awaits_majority(health) ? health->waiting_ticks + 1 : 0;
    stalled = health->waiting_ticks > COMMIT_TIMEOUTS * health->election_ticks ||
              (is_follower && leader->is_quorum_stalled && health->commit <= leader->commit);
    if (stalled && !health->quorum_stalled) {
        const bool is_blocked = leader->blocked_set != 0;

        ms_log(MS_LOG_WARN,
               is_blocked ? "cannot commit writes: the leader's entries reach no quorum; check the "
                            "MTU of its links"
                          : "cannot commit writes: no quorum is persisting entries; check the "
                            "disks of the other voters",
               MS_F_U64("commit", health->commit),
               MS_F_U64("last_index", health->basic->last_index));
        record_stall("quorum_stalled", MS_EVENT_ERROR,
                     is_blocked ? "writes are stalled: the leader's entries reach no quorum; check "
                                  "the MTU of its links"
                                : "writes are stalled: no quorum is persisting entries; check the "
                                  "disks of the voters");
    } else if (!stalled && moved && health->quorum_stalled) {
        ms_log_plain(MS_LOG_INFO, "a quorum is persisting entries again");
        record_stall("quorum_recovered", MS_EVENT_INFO, "a quorum is persisting entries again");
    }
    health->quorum_stalled = stalled;
}

void health_tick(struct health *health, struct raft *raft, uint64_t log_pending_ms,
                 bool has_storaged)
{
    check_disk(health, log_pending_ms, has_storaged);
    check_leader(health, raft);
    check_commit(health);
}

bool health_excuse_silence(struct health *health)
{
    if (health->silent_ticks == 0 || health->basic->term == health->diverged_term) {
        return false;
    }
    health->silent_ticks = 0;
    return true;
}

void health_excuse_commit_delay(struct health *health)
{
    if (!health->quorum_stalled) {
        health->waiting_ticks = 0;
    }
}

void health_leader_changed(struct health *health)
{
    health->leader_term = health->basic->term;
    health->local_index_min = health->basic->commit;
    health->leader_commit = 0; /* An earlier leader may have had a forked log. */
}

/*
 * Returns true if the MsgApp conflicts with an entry that this node has already applied. The Raft
 * core does not check for such a conflict.
 */
static bool conflicts_with_applied(const struct health *health, const struct raft_message *append,
                                   raft_index applied)
{
    size_t count = append->entries.count;
    raft_term leader_term;
    raft_term local_term = 0;

    if (append->index > applied) {
        return false;
    }
    if (count > applied - append->index) {
        count = applied - append->index;
    }
    leader_term = count > 0 ? append->entries.entries[count - 1].term : append->log_term;
    return entry_store_term(health->store, append->index + count, &local_term) == MS_OK &&
           local_term != leader_term;
}

/*
 * Returns true if the leader of `term` lacks entries that are committed on this node. This can
 * happen if the other members were bootstrapped again and formed a second cluster. Comparing terms
 * would not reveal that, because the second cluster reuses the same term numbers.
 *
 * The check uses read indexes instead. When this node learns of a leader, it records its own commit
 * index. If the leader later returns a read index below the recorded index, the leader lacks
 * committed entries.
 */
static bool leader_lacks_commits(const struct health *health, raft_term term)
{
    return term == health->leader_term && health->reads->local_index < health->local_index_min;
}

bool health_check_leader_message(struct health *health, const struct raft_message *message,
                                 raft_index applied)
{
    if (message->term < health->basic->term) {
        /*
         * Pass a stale leader's message to the core, so that the core responds with the current
         * term.
         */
        return true;
    }
    if (message->term == health->diverged_term) {
        return false;
    }
    if (leader_lacks_commits(health, message->term) ||
        (message->type == RAFT_MSG_APP && conflicts_with_applied(health, message, applied))) {
        ms_log(
            MS_LOG_ERROR,
            "not following the leader because it lacks writes that are committed on this "
            "node; this can happen if other members have lost their data directories, or were put back "
            "to older copies. Back up this node with \"metastorectl backup FILE --local\", and then "
            "run \"metastorectl member replace\" on another member",
            MS_F_MEMBER("leader", message->from), MS_F_U64("term", message->term),
            MS_F_U64("applied", applied));
        health->diverged_term = message->term;
        return false;
    }
    health->silent_ticks = 0;
    health_record_commit(health, message->commit);
    return true;
}

bool health_check_read_index(const struct health *health, raft_index index, raft_index applied)
{
    raft_term term;

    /* A read index always belongs to an entry of the leader's term. */
    return index > applied || entry_store_term(health->store, applied, &term) != MS_OK ||
           term >= health->basic->term;
}

void health_record_commit(struct health *health, raft_index index)
{
    health->leader_commit = MAX(health->leader_commit, index);
}

raft_index health_cluster_commit(const struct health *health)
{
    return MAX(health->leader_commit, health->basic->commit);
}

bool health_is_forked(const struct health *health)
{
    return health->diverged_term != 0 && health->diverged_term >= health->basic->term;
}

/* A peer that is not in last_contact yet takes the slot with the oldest contact time. */
void health_record_contact(struct health *health, node_id peer, struct ms_instant now)
{
    struct peer_contact *slot = &health->last_contact[0];

    for (size_t i = 0; i < MS_STATUS_MEMBERS_MAX && slot->id != peer; i++) {
        struct peer_contact *candidate = &health->last_contact[i];

        if (candidate->id == peer || candidate->at.ns < slot->at.ns) {
            slot = candidate;
        }
    }
    slot->id = peer;
    slot->at = now;
}

/*
 * Checks that the peer is connected and was heard from within an election timeout. An open
 * connection alone is not enough, because it stays open for a while after the remote process is
 * suspended or its host is partitioned.
 */
bool health_peer_is_active(const struct health *health, node_id peer, struct ms_instant now)
{
    for (size_t i = 0; i < MS_STATUS_MEMBERS_MAX; i++) {
        if (health->last_contact[i].id == peer) {
            return peers_network_is_connected(health->network, peer) &&
                   ms_clock_elapsed_ms(health->last_contact[i].at, now) <=
                       health->config->election_timeout_ms;
        }
    }
    return false;
}
