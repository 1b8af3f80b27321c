/*
 * node_health: notices when this node cannot serve although the core names a leader.
 *
 * The reviews count ticks and read no clock: a process that was paused has not listened meanwhile,
 * so it must not blame the others for the silence.
 */
#include "common/log.h"
#include "raftd/node_private.h"

/* After so many election timeouts without its leader, every node that can campaign has done so. */
#define SILENT_TIMEOUTS 2u

/* Longer than a leader needs to notice its own disk and hand over, in election timeouts. */
#define COMMIT_TIMEOUTS 3u

/*
 * The core gives up a leader only by campaigning. A learner never campaigns, nor does a node that
 * joins or whose disk is stuck: their clients would wait for that leader for ever.
 */
static void review_leader(struct raftd_node *node)
{
    struct node_health *health = &node->health;

    if (node->basic.state != RAFT_STATE_FOLLOWER || node->basic.lead == 0) {
        health->silent_ticks = 0;
    } else if (++health->silent_ticks > SILENT_TIMEOUTS * node->election_ticks) {
        ms_log(MS_LOG_WARN, "the leader is silent", MS_F_U64("leader", node->basic.lead),
               MS_F_U64("term", node->basic.term));
        (void)raft_forget_leader(node->raft); /* or the next tick tries again */
    }
}

/* Whether entries wait for a majority, and no trouble of this node's own explains that. */
static bool awaits_majority(const struct raftd_node *node)
{
    const struct raft_basic_status *basic = &node->basic;
    const raft_index known = node->reads.own_index;
    const bool lags = known != READ_QUEUE_UNKNOWN && known > basic->commit;

    return basic->lead != 0 && basic->commit < basic->last_index && !lags && !node->log_stuck;
}

/*
 * Voters whose disks are stuck still answer heartbeats, so the leader stays. Load does not look
 * like that: however long the queue is, the commit index moves.
 */
static void review_commit(struct raftd_node *node)
{
    struct node_health *health = &node->health;
    const bool moved = node->basic.commit != health->commit;
    bool stuck;

    health->commit = node->basic.commit;
    health->waiting_ticks = !moved && awaits_majority(node) ? health->waiting_ticks + 1 : 0;
    stuck = health->waiting_ticks > COMMIT_TIMEOUTS * node->election_ticks;
    if (stuck && !health->quorum_stuck) {
        ms_log(MS_LOG_WARN, "no majority stores writes: look at the disks of the other voters",
               MS_F_U64("commit", health->commit), MS_F_U64("last_index", node->basic.last_index));
    } else if (moved && health->quorum_stuck) {
        ms_log_plain(MS_LOG_INFO, "a majority stores writes again");
    }
    health->quorum_stuck = stuck;
}

void raftd_node_review_health(struct raftd_node *node)
{
    review_leader(node);
    review_commit(node);
}
