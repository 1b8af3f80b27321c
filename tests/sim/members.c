/*
 * Generates random membership and leadership changes, as an operator might request them.
 *
 * Each change is requested at a running node. Some changes are invalid, and the Raft core rejects
 * them.
 */
#include <stdlib.h>

#include "tests/sim/sim.h"

#define CHANGES_MAX 40 /* Maximum number of membership changes in one run. */

/*
 * Picks a running node, usually the leader, to receive a membership change request. Returns NULL if
 * none is found.
 */
static struct sim_node *proposer(struct sim *sim)
{
    for (size_t i = 0; i < SIM_NODES_MAX; i++) {
        struct sim_node *node = &sim->nodes[i];

        if (node->raft != NULL && node->basic.state == RAFT_STATE_LEADER && sim_chance(sim, 700)) {
            return node;
        }
    }
    for (size_t i = 0; i < 4; i++) {
        struct sim_node *node = sim_any_node(sim);

        if (node->raft != NULL) {
            return node;
        }
    }
    return NULL;
}

static bool contains(const struct raft_ids *ids, node_id id)
{
    for (size_t i = 0; i < ids->count; i++) {
        if (ids->ids[i] == id) {
            return true;
        }
    }
    return false;
}

static node_id pick(struct sim *sim, const struct raft_ids *ids)
{
    return ids->count == 0 ? 0 : ids->ids[sim_below(sim, ids->count)];
}

static bool is_member(const struct raft_conf_state *conf, node_id id)
{
    return contains(&conf->voters, id) || contains(&conf->voters_outgoing, id) ||
           contains(&conf->learners, id);
}

/*
 * Returns the id of a new or previously removed node that is not a member, or 0 if none is found.
 */
static node_id pick_non_member(struct sim *sim, const struct raft_conf_state *conf)
{
    for (size_t i = 0; i < 8; i++) {
        node_id id = 1 + sim_below(sim, SIM_NODES_MAX);

        if (!is_member(conf, id)) {
            return id;
        }
    }
    return 0;
}

static struct raft_change one_change(struct sim *sim, const struct sim_node *node,
                                     const struct raft_conf_state *conf)
{
    size_t members = conf->voters.count + conf->learners.count;

    switch (sim_below(sim, 8)) {
    case 0:
    case 1:
        if (members < 7) {
            return (struct raft_change){RAFT_ADD_VOTER, pick_non_member(sim, conf)};
        }
        break;
    case 2:
        if (members < 7) {
            return (struct raft_change){RAFT_ADD_LEARNER, pick_non_member(sim, conf)};
        }
        break;
    case 3:
    case 4:
        return (struct raft_change){RAFT_ADD_VOTER, pick(sim, &conf->learners)};
    case 5:
        return (struct raft_change){RAFT_ADD_LEARNER, pick(sim, &conf->voters)};
    case 6:
        return (struct raft_change){RAFT_REMOVE_MEMBER, node->basic.lead};
    default:
        break;
    }
    return (struct raft_change){RAFT_REMOVE_MEMBER, sim_chance(sim, 700)
                                                        ? pick(sim, &conf->voters)
                                                        : pick(sim, &conf->learners)};
}

/*
 * Builds a change that leaves a single voter, as when migrating to a new machine. The other voters,
 * often including the leader, are removed or become learners.
 */
static void choose_sole_voter(struct sim *sim, const struct raft_conf_state *conf,
                              struct raft_conf_change *change)
{
    node_id sole_voter =
        conf->voters.count > 1 ? pick(sim, &conf->voters) : pick_non_member(sim, conf);

    change->count = 0;
    if (conf->voters.count == 1) {
        change->changes[change->count++] = (struct raft_change){RAFT_ADD_VOTER, sole_voter};
    }
    for (size_t i = 0; i < conf->voters.count; i++) {
        if (conf->voters.ids[i] != sole_voter) {
            change->changes[change->count++] = (struct raft_change){
                sim_chance(sim, 500) ? RAFT_REMOVE_MEMBER : RAFT_ADD_LEARNER, conf->voters.ids[i]};
        }
    }
}

static void choose_changes(struct sim *sim, const struct sim_node *node,
                           const struct raft_conf_state *conf, struct raft_conf_change *change)
{
    if (sim_chance(sim, 100)) {
        choose_sole_voter(sim, conf, change);
        return;
    }
    if (sim_chance(sim, 400)) {
        change->count = 1 + (size_t)sim_below(sim, 3);
        change->transition = (enum raft_transition)sim_below(sim, 3);
    }
    for (size_t i = 0; i < change->count; i++) {
        change->changes[i] = one_change(sim, node, conf);
    }
}

static void propose(struct sim *sim, struct sim_node *node, const struct raft_conf_change *change)
{
    int rc = MEMORY_TRY(node, raft_propose_conf_change(node->raft, change));

    REPORT(node->id, rc == MS_OK ? "proposes membership change" : "rejects membership change", "",
           "changes transition type id", change->count, (uint64_t)change->transition,
           (uint64_t)change->changes[0].type, change->changes[0].id);
    node_refresh_status(sim, node);
    node_touch(sim, node);
}

static void propose_change(struct sim *sim, struct sim_node *node)
{
    struct raft_conf_change change = {.count = 1};
    struct raft_status status;

    raft_status(node->raft, &status);
    if (sim->member_changes >= CHANGES_MAX) {
        return;
    }
    if (status.conf.voters_outgoing.count > 0) {
        if (!status.conf.auto_leave || sim_chance(sim, 300)) {
            change.count = 0; /* An empty change makes the cluster leave the joint configuration. */
            propose(sim, node, &change);
        }
        return;
    }
    choose_changes(sim, node, &status.conf, &change);
    for (size_t i = 0; i < change.count; i++) {
        if (change.changes[i].type != RAFT_REMOVE_MEMBER && change.changes[i].id != 0 &&
            !sim->nodes[change.changes[i].id - 1].exists) {
            node_create(sim, change.changes[i].id, 0);
            node_start(sim, sim_node(sim, change.changes[i].id));
        }
    }
    change.v1 =
        change.count == 1 && change.transition == RAFT_TRANSITION_AUTO && sim_chance(sim, 300);
    sim->member_changes++;
    propose(sim, node, &change);
}

void members_return(struct sim *sim, node_id id)
{
    const struct raft_conf_change change = {
        .count = 1, .changes = {{sim_chance(sim, 500) ? RAFT_ADD_VOTER : RAFT_ADD_LEARNER, id}}};
    struct sim_node *node = proposer(sim);

    if (node != NULL && node->paused_until <= sim->now) {
        propose(sim, node, &change);
    }
}

/* Returns the node's view of the configuration, even if the node is down. */
static void known_members(const struct sim_node *node, struct raft_conf_state *out)
{
    *out = node->machine.conf;
    if (node->raft != NULL) {
        struct raft_status status;

        raft_status(node->raft, &status);
        *out = status.conf;
    }
}

/*
 * `member` was removed earlier, and `node` has just applied the change that adds it back. Returns
 * true if `member` can safely come back as a new machine with an empty disk.
 *
 * That is safe if no node relies on the old machine's votes or entries. Two conditions ensure this.
 * First, the old machine's term must not exceed the term of `node`. Second, no node other than
 * these two may have `member` in its configuration.
 */
static bool may_be_new(struct sim *sim, const struct sim_node *member, const struct sim_node *node)
{
    if (!member->exists || member->id == node->id || member->basic.term > node->basic.term ||
        member->disk.hard.term > node->basic.term) {
        return false;
    }
    for (size_t i = 0; i < SIM_NODES_MAX; i++) {
        const struct sim_node *other = &sim->nodes[i];
        struct raft_conf_state conf;

        if (other->exists && other != node && other != member) {
            known_members(other, &conf);
            if (is_member(&conf, member->id)) {
                return false;
            }
        }
    }
    return true;
}

void members_changed(struct sim *sim, const struct sim_node *node, raft_index index,
                     const struct raft_conf_state *before, const struct raft_conf_state *after)
{
    if (index <= sim->change_seen) {
        return;
    }
    sim->change_seen = index;
    for (node_id id = 1; id <= SIM_NODES_MAX && !sim->healing; id++) {
        struct sim_node *member = sim_node(sim, id);
        bool was = is_member(before, id);
        bool is = is_member(after, id);

        if (was && !is && sim_chance(sim, 400)) {
            sim_schedule(sim, sim_between(sim, SIM_MS, 10 * SIM_MS), EVENT_RETURN, id, 0, NULL);
        } else if (!was && is && sim_chance(sim, 600) && may_be_new(sim, member, node)) {
            node_replace(sim, member, index);
        }
    }
}

static void transfer(struct sim *sim, struct sim_node *node)
{
    node_id target = sim_any_node(sim)->id;

    REPORT(node->id, "is asked to transfer leadership", "", "target", target);
    /* The simulation does not need the transfer to succeed, so ignore errors. */
    (void)MEMORY_TRY(node, raft_transfer_leader(node->raft, target));
    node_refresh_status(sim, node);
    node_touch(sim, node);
}

void members_change(struct sim *sim)
{
    struct sim_node *node = proposer(sim);

    if (node == NULL || node->paused_until > sim->now) {
        return;
    }
    if (sim_chance(sim, 250)) {
        transfer(sim, node);
    } else if (sim_chance(sim, 60) && !sim->profile.lease && !sim->profile.core_lease) {
        REPORT(node->id, "forgets its leader", "", "");
        /* The simulation does not need this call to succeed, so ignore errors. */
        (void)MEMORY_TRY(node, raft_forget_leader(node->raft));
        node_refresh_status(sim, node);
        node_touch(sim, node);
    } else if (sim_chance(sim, 100)) {
        REPORT(node->id, "is asked to step down", "", "term", node->basic.term);
        raft_step_down(node->raft);
        node_refresh_status(sim, node);
        node_touch(sim, node);
    } else if (sim->profile.changes_members) {
        propose_change(sim, node);
        if (sim_chance(sim, 200)) {
            /* Propose a second membership change before the first change can take effect. */
            propose_change(sim, node);
        }
    }
}

void members_leave_joint(struct sim *sim)
{
    static const struct raft_conf_change leave = {0};

    for (size_t i = 0; i < SIM_NODES_MAX; i++) {
        struct sim_node *node = &sim->nodes[i];
        struct raft_status status;

        if (node->raft == NULL || node->basic.state != RAFT_STATE_LEADER) {
            continue;
        }
        raft_status(node->raft, &status);
        if (status.conf.voters_outgoing.count > 0 && !status.conf.auto_leave) {
            propose(sim, node, &leave);
        }
    }
}
