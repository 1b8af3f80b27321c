/*
 * Detects when this node cannot serve requests even though the core reports a leader.
 *
 * The checks count ticks instead of reading the clock. A paused process receives no messages, and
 * must not treat that pause as a failure of other members.
 */
#include "common/clock.h"
#include "common/log.h"
#include "raftd/node_private.h"

/*
 * Election timeouts without a message before a follower forgets its leader. Every node that can
 * campaign has done so by then.
 */
#define SILENT_TIMEOUTS 2u

/*
 * Election timeouts without a commit before the quorum is reported as stalled. This is longer than
 * a leader needs to detect its own stalled disk and transfer leadership.
 */
#define COMMIT_TIMEOUTS 3u

/*
 * Election timeouts after which a member that the leader has not registered is assumed to be
 * unreachable.
 */
#define REGISTER_TIMEOUTS 2u

/*
 * Forgets a leader that has stopped sending messages. The core forgets a leader only by
 * campaigning, but learners, joining nodes and nodes with a stalled disk never campaign. Without
 * this check, their clients would wait forever.
 */
static void check_leader(struct raftd_node *node)
{
    struct node_health *health = &node->health;

    if (node->basic.state != RAFT_STATE_FOLLOWER || node->basic.lead == 0) {
        health->silent_ticks = 0;
    } else if (++health->silent_ticks > SILENT_TIMEOUTS * node->election_ticks) {
        ms_log(MS_LOG_WARN, "no messages received from the leader",
               MS_F_U64("leader", node->basic.lead), MS_F_U64("term", node->basic.term));
        (void)raft_forget_leader(node->raft); /* If this fails, the next tick retries. */
    }
}

/*
 * Returns true if entries are waiting for a quorum and neither local lag nor a stalled local disk
 * is the cause.
 */
static bool awaits_majority(const struct raftd_node *node)
{
    const struct raft_basic_status *basic = &node->basic;
    const raft_index known = node->reads.local_index;
    const bool lags = known != READ_QUEUE_UNKNOWN && known > basic->commit;

    return basic->lead != 0 && basic->commit < basic->last_index && !lags && !node->log_stalled;
}

/*
 * Detects a stalled quorum. Voters with stalled disks still respond to heartbeats, so the leader
 * stays in place while nothing commits. Heavy load does not trigger this check, because the commit
 * index still advances under load.
 */
static void check_commit(struct raftd_node *node)
{
    struct node_health *health = &node->health;
    const bool moved = node->basic.commit != health->commit;
    bool stalled;

    health->commit = node->basic.commit;
    health->waiting_ticks = !moved && awaits_majority(node) ? health->waiting_ticks + 1 : 0;
    stalled = health->waiting_ticks > COMMIT_TIMEOUTS * node->election_ticks;
    if (stalled && !health->quorum_stalled) {
        ms_log(MS_LOG_WARN,
               "cannot commit writes: no quorum is persisting entries; check the "
               "disks of the other voters",
               MS_F_U64("commit", health->commit), MS_F_U64("last_index", node->basic.last_index));
    } else if (moved && health->quorum_stalled) {
        ms_log_plain(MS_LOG_INFO, "a quorum is persisting entries again");
    }
    health->quorum_stalled = stalled;
}

void raftd_node_check_health(struct raftd_node *node)
{
    check_leader(node);
    check_commit(node);
}

/*
 * Returns true if this node's data id, or one seen from a peer, is not yet stored in the applied
 * membership and would be lost in a restart.
 */
static bool awaits_registration(const struct raftd_node *node)
{
    const struct ms_conf_member *self = membership_find(&node->membership.conf, node->config.id);

    if (self == NULL || node->membership.conf.member_count == 1 ||
        ms_clock_elapsed_ms(node->lead_since, node->now) >=
            REGISTER_TIMEOUTS * node->config.election_timeout_ms) {
        return false;
    }
    return self->data_id == 0 || node->admission.pin_count > 0 ||
           node->apply.applied < node->membership.index;
}

raft_index raftd_node_catch_up_index(const struct raftd_node *node)
{
    const raft_index index = node->reads.local_index;

    /*
     * An index that is already published is kept, so a member that connects later does not make
     * this node unready.
     */
    if (index != node->status_writer.status.catch_up_index && awaits_registration(node)) {
        return READ_QUEUE_UNKNOWN;
    }
    return index;
}

/*
 * Returns true if the MsgApp conflicts with a locally applied entry. The core does not check this.
 */
static bool conflicts_with_applied(const struct raftd_node *node, const struct raft_message *append)
{
    size_t count = append->entries.count;
    raft_term leader_term;
    raft_term local_term = 0;

    if (append->index >= node->apply.applied) {
        return false;
    }
    if (count > node->apply.applied - append->index) {
        count = node->apply.applied - append->index;
    }
    leader_term = count > 0 ? append->entries.entries[count - 1].term : append->log_term;
    return entry_store_term(&node->store, append->index + count, &local_term) == MS_OK &&
           local_term != leader_term;
}

/*
 * Returns true if the leader of this term returned a read index below this node's earlier commit
 * index. Comparing terms cannot detect every divergence, because a cluster that was bootstrapped
 * twice reuses the same terms.
 */
static bool leader_lacks_commits(const struct raftd_node *node, raft_term term)
{
    return term == node->known_term && node->reads.local_index < node->health.local_index_min;
}

bool raftd_node_check_leader_message(struct raftd_node *node, const struct raft_message *message)
{
    if (message->term < node->basic.term) {
        return true; /* The core responds to the stale leader with the current term. */
    }
    if (message->term == node->health.diverged_term) {
        return false;
    }
    if (leader_lacks_commits(node, message->term) ||
        (message->type == RAFT_MSG_APP && conflicts_with_applied(node, message))) {
        ms_log(MS_LOG_ERROR,
               "not following the leader because it lacks writes that are committed on this "
               "node; another member may have lost its data directory; back up this node "
               "before replacing it",
               MS_F_U64("leader", message->from), MS_F_U64("term", message->term),
               MS_F_U64("applied", node->apply.applied));
        node->health.diverged_term = message->term;
        return false;
    }
    node->health.silent_ticks = 0;
    return true;
}
