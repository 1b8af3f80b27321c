/*
 * Leader priorities. A third of the runs give the nodes random priorities, and run raftd's policy
 * (raftd/leader/policy.h) on every node.
 *
 * The simulation has no health reports. A node sees the true state of the others, except that it
 * sometimes takes a failed node for healthy while faults are injected, as with an outdated report.
 */
#include "tests/sim/sim.h"

/* Chosen so that the regression seeds for the Raft core, in main.c, run without priorities. */
#define SEED_SALT UINT64_C(0x7072696f0c)

static uint32_t draw_priority(struct sim *sim)
{
    static const uint32_t priorities[] = {0, 0, 1, 1, 2, 50, 100, 100};

    return priorities[test_random_below(&sim->priority_random,
                                        sizeof(priorities) / sizeof(priorities[0]))];
}

void priorities_draw(struct sim *sim)
{
    sim->priority_random = sim->seed ^ SEED_SALT;
    sim->profile.has_priorities = test_random_below(&sim->priority_random, 3) == 0;
    for (size_t i = 0; i < SIM_NODES_MAX; i++) {
        sim->priorities[i] = draw_priority(sim);
    }
}

static bool looks_healthy(struct sim *sim, const struct sim_node *observer, node_id id)
{
    const struct sim_node *node = sim_node(sim, id);

    if (!sim->healing && test_random_below(&sim->priority_random, 4) == 0) {
        return true;
    }
    return node->exists && node->raft != NULL && node->storage_up && node->basic.lead != 0 &&
           node->paused_until <= sim->now && node->disk_stalled_until <= sim->now &&
           !sim->partitioned[observer->id][id] && !sim->partitioned[id][observer->id];
}

void priorities_tick(struct sim *sim, struct sim_node *node)
{
    struct leader_policy_voter voters[RAFT_MEMBERS_MAX];
    struct raft_status status;
    struct leader_policy_inputs inputs = {.status = &status, .voters = voters};
    node_id to;

    if (!sim->healing && test_random_below(&sim->priority_random, 500) == 0) {
        sim->priorities[node->id - 1] = draw_priority(sim);
        REPORT(node->id, "changes its priority", "", "to", sim->priorities[node->id - 1]);
    }
    raft_status(node->raft, &status);
    for (; inputs.voter_count < status.conf.voters.count; inputs.voter_count++) {
        const node_id id = status.conf.voters.ids[inputs.voter_count];

        voters[inputs.voter_count] =
            (struct leader_policy_voter){.id = id,
                                         .priority = sim->priorities[id - 1],
                                         .is_healthy = looks_healthy(sim, node, id)};
    }
    sim->totals->priority_failures += leader_policy_tick(&node->policy, &inputs) != 0;
    raft_set_campaign_window(node->raft,
                             leader_policy_campaign_window(&node->policy, &status.basic));
    to = leader_policy_choose(&node->policy, &status);
    if (to == 0 || node->transfer_since != 0) {
        return;
    }
    if (sim->priorities[to - 1] <= sim->priorities[node->id - 1]) {
        report_fail("needless-transfer", "node %lu chose node %lu, whose priority is not higher",
                    node->id, to);
    }
    REPORT(node->id, "transfers leadership to a higher priority", "", "to", to);
    if (MEMORY_TRY(node, raft_transfer_leader(node->raft, to)) == MS_OK) {
        leader_policy_transfer_started(&node->policy, to);
        sim->totals->priority_transfers++;
    }
    node_refresh_status(sim, node);
}

bool priorities_is_preferred(const struct sim *sim, const struct sim_node *leader)
{
    struct raft_status status;

    raft_status(leader->raft, &status);
    /*
     * The policy chooses no leader during a joint configuration. One that is not left automatically
     * remains if the faults end before a client asks to leave it.
     */
    const bool stays_joint = status.conf.voters_outgoing.count > 0 && !status.conf.auto_leave;

    for (size_t i = 0; i < status.conf.voters.count && !stays_joint; i++) {
        if (sim->priorities[status.conf.voters.ids[i] - 1] > sim->priorities[leader->id - 1]) {
            return false;
        }
    }
    return leader->basic.is_voter && leader->basic.term_committed &&
           leader->basic.lead_transferee == 0;
}
