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

void raftd_node_review_health(struct raftd_node *node)
{
    review_leader(node);
}
