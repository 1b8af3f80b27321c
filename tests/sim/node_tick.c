/*
 * Timer handling of a simulated node.
 *
 * As in production, a leader tries to transfer leadership when it is no longer a voter or its disk
 * has stalled. It keeps leading in the meantime, and steps down if the transfer takes too long.
 */
#include "tests/sim/sim.h"

/*
 * Picks the target of a leadership transfer, usually the voter with the longest log. Returns 0 if
 * there is none.
 */
static node_id find_transferee(struct sim *sim, const struct sim_node *node)
{
    const struct raft_progress_status *best = NULL;
    struct raft_status status;

    raft_status(node->raft, &status);
    for (size_t i = 0; i < status.progress_count; i++) {
        const struct raft_progress_status *one = &status.progress[i];

        if (one->id != node->id && !one->is_learner &&
            (best == NULL || one->match > best->match || sim_chance(sim, 200))) {
            best = one;
        }
    }
    return best != NULL ? best->id : 0;
}

/*
 * Starts or repeats a leadership transfer. Errors are ignored, because the next tick retries the
 * transfer. If all attempts fail, the leader eventually steps down.
 */
static void request_transfer(struct sim *sim, struct sim_node *node)
{
    node_id to = find_transferee(sim, node);

    if (to == 0) {
        return;
    }
    if (to == node->basic.lead_transferee) {
        (void)MEMORY_TRY(node, raft_repeat_transfer(node->raft));
    } else {
        (void)MEMORY_TRY(node, raft_transfer_leader(node->raft, to));
    }
    REPORT(node->id, "transfers leadership", "", "to term", to, node->basic.term);
}

static void check_leadership(struct sim *sim, struct sim_node *node, bool stalled)
{
    uint64_t timeout_us = sim->profile.election_ticks * sim->profile.tick_us / 2;
    uint64_t clock = node_clock(sim, node);

    if (node->basic.state != RAFT_STATE_LEADER || (node->basic.is_voter && !stalled)) {
        node->transfer_since = 0;
        if (node->basic.lead_transferee != 0) {
            /* If this call fails, the next tick retries it. */
            (void)MEMORY_TRY(node, raft_repeat_transfer(node->raft));
        }
    } else if (node->transfer_since == 0) {
        node->transfer_since = clock;
        request_transfer(sim, node);
    } else if (clock - node->transfer_since < timeout_us) {
        request_transfer(sim, node);
    } else {
        REPORT(node->id, "steps down", "", "term", node->basic.term);
        raft_step_down(node->raft);
    }
    node_refresh_status(sim, node);
}

/*
 * Returns true if a disk write has taken longer than an election timeout. A leader with such a
 * stalled disk must let another node be elected.
 */
static bool disk_is_stalled(const struct sim *sim, const struct sim_node *node)
{
    return !node->basic.sole_voter && node->batch > 0 &&
           sim->now - node->batch_since > sim->profile.election_ticks * sim->profile.tick_us;
}

void node_tick(struct sim *sim, struct sim_node *node)
{
    const bool stalled = disk_is_stalled(sim, node);

    if (node->raft == NULL) {
        return;
    }
    if (!stalled) {
        /* If raft_tick() fails, the tick is skipped. */
        (void)MEMORY_TRY(node, raft_tick(node->raft));
        node_refresh_status(sim, node);
    }
    check_leadership(sim, node, stalled);
    if (sim->profile.has_priorities) {
        priorities_tick(sim, node);
    }
    if (!stalled) {
        clients_renew_lease(sim, node);
    }
    node_touch(sim, node);
}
