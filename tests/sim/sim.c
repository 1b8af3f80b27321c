/*
 * One simulation run: processes events with faults, then stops the faults and checks that the
 * cluster recovers.
 */
#include "tests/sim/sim.h"

#include <stdlib.h>
#include <string.h>

#include "tests/sim/wire.h"

/* After the faults stop, all members must catch up within this many election timeouts. */
#define RECOVERY_ELECTIONS 60
/* A leader with a stalled disk must be replaced within this many election timeouts. */
#define STALLED_ELECTIONS 20
/* The longest time for which a preferred node can be passed over, in election timeouts. */
#define BACKOFF_ELECTIONS (LEADER_POLICY_STABLE_TIMEOUTS << LEADER_POLICY_DOUBLINGS_MAX)
/* A preferred leader must keep leading for this many election timeouts. */
#define SETTLED_ELECTIONS (3 * LEADER_POLICY_STABLE_TIMEOUTS)
/*
 * Extra time that the cluster gets to recover. It covers disk latency, which does not scale with
 * the election timeout.
 */
#define RECOVERY_US (5000 * SIM_MS)
/*
 * Extra time allowed for recovery, per log entry that a member is missing. It is needed because
 * some runs replicate only one entry at a time. Each missing entry also adds the time of one
 * network round trip.
 */
#define RECOVERY_ENTRY_US (20 * SIM_MS)

uint64_t sim_below(struct sim *sim, uint64_t n)
{
    return test_random_below(&sim->random, n);
}

bool sim_chance(struct sim *sim, uint32_t permille)
{
    return sim_below(sim, 1000) < permille;
}

uint64_t sim_between(struct sim *sim, uint64_t low, uint64_t high)
{
    return low + sim_below(sim, high - low + 1);
}

struct sim_node *sim_node(struct sim *sim, node_id id)
{
    return id == 0 || id > SIM_NODES_MAX ? NULL : &sim->nodes[id - 1];
}

struct sim_node *sim_any_node(struct sim *sim)
{
    size_t count = 0;
    uint64_t chosen;

    for (size_t i = 0; i < SIM_NODES_MAX; i++) {
        count += sim->nodes[i].exists;
    }
    chosen = sim_below(sim, count);
    for (size_t i = 0;; i++) {
        if (sim->nodes[i].exists && chosen-- == 0) {
            return &sim->nodes[i];
        }
    }
}

void sim_schedule(struct sim *sim, uint64_t delay_us, enum event_kind kind, node_id node,
                  uint64_t generation, void *payload)
{
    const struct event event = {.at = sim->now + delay_us,
                                .kind = kind,
                                .node = node,
                                .generation = generation,
                                .payload = payload};

    schedule_add(&sim->schedule, &event);
}

/* ---- events ---- */

/*
 * Defers an event for a paused node until the pause ends. Returns true if the event was deferred.
 */
static bool postpone(struct sim *sim, const struct event *event)
{
    struct sim_node *node = sim_node(sim, event->node);
    struct event later = *event;

    switch (event->kind) {
    case EVENT_PACKET:
    case EVENT_WORK:
    case EVENT_DISK:
    case EVENT_APPLY:
    case EVENT_FETCH:
    case EVENT_SNAPSHOT:
    case EVENT_SENT_SNAPSHOT:
    case EVENT_LOST_SNAPSHOT:
        if (node->paused_until <= sim->now) {
            return false;
        }
        later.at = node->paused_until;
        schedule_add(&sim->schedule, &later);
        return true;
    case EVENT_TICK:
    case EVENT_START_RAFTD:
    case EVENT_START_STORAGE:
    case EVENT_CLIENT:
    case EVENT_MEMBERS:
    case EVENT_RETURN:
    case EVENT_FAULT:
    case EVENT_HEAL_NETWORK:
        return false;
    }
    return false;
}

static void tick(struct sim *sim, struct sim_node *node)
{
    sim_schedule(sim, (uint64_t)((double)sim->profile.tick_us / node->rate), EVENT_TICK, node->id,
                 0, NULL);
    if (node->paused_until <= sim->now) {
        node_tick(sim, node);
    }
}

static void report_snapshot(struct sim *sim, struct sim_node *node, const struct event *event)
{
    const struct sim_node *to = event->payload;
    int rc;

    if (node->raft == NULL || node->raft_generation != event->generation) {
        return;
    }
    MEMORY_RETRY(node, rc,
                 raft_report_snapshot(node->raft, to->id, event->kind == EVENT_LOST_SNAPSHOT));
    (void)rc; /* Ignore errors, because the snapshot's recipient may no longer be a member. */
    node_refresh_status(sim, node);
    node_touch(sim, node);
}

static void start_raftd(struct sim *sim, struct sim_node *node)
{
    if (!node->storage_up) {
        sim_schedule(sim, 2 * SIM_MS, EVENT_START_RAFTD, node->id, 0, NULL);
        return;
    }
    node_start(sim, node);
}

static void fetched(struct sim *sim, struct sim_node *node, const struct event *event)
{
    int rc;

    if (node->raft == NULL || node->raft_generation != event->generation) {
        return;
    }
    node->fetching = false;
    node->cold_index = 0;
    MEMORY_RETRY(node, rc, raft_entries_available(node->raft));
    if (rc != MS_OK) {
        report_fail("fetch", "node %lu: %s", node->id, ms_status_text(rc));
    }
    node_refresh_status(sim, node);
    node_touch(sim, node);
}

/* Schedules the next fault or membership event, unless the faults have stopped. */
static void repeat(struct sim *sim, const struct event *event, uint64_t gap_us)
{
    if (!sim->healing) {
        sim_schedule(sim, sim_below(sim, 2 * gap_us) + 1, event->kind, 0, 0, NULL);
    }
}

static void handle(struct sim *sim, const struct event *event)
{
    struct sim_node *node = event->kind == EVENT_CLIENT ? NULL : sim_node(sim, event->node);

    if (node != NULL && postpone(sim, event)) {
        return;
    }
    switch (event->kind) {
    case EVENT_TICK:
        tick(sim, node);
        break;
    case EVENT_PACKET:
        network_deliver(sim, event);
        break;
    case EVENT_WORK:
        if (node->raft_generation == event->generation) {
            node->work_scheduled = false;
            node_work(sim, node);
        }
        break;
    case EVENT_DISK:
        if (node->batch > 0 && node->batches == event->generation) {
            node_written(sim, node);
        }
        break;
    case EVENT_APPLY:
        if (node->storage_generation == event->generation && node->raft != NULL) {
            node_apply(sim, node);
        }
        break;
    case EVENT_FETCH:
        fetched(sim, node, event);
        break;
    case EVENT_SNAPSHOT:
        if (node->storage_generation == event->generation && node->storage_up) {
            node_take_snapshot(sim, node);
        }
        break;
    case EVENT_SENT_SNAPSHOT:
    case EVENT_LOST_SNAPSHOT:
        report_snapshot(sim, node, event);
        break;
    case EVENT_START_RAFTD:
        start_raftd(sim, node);
        break;
    case EVENT_START_STORAGE:
        node_start_storage(sim, node);
        break;
    case EVENT_CLIENT:
        clients_wake(sim, event);
        break;
    case EVENT_MEMBERS:
        if (!sim->healing) {
            members_change(sim);
        }
        repeat(sim, event, sim->profile.member_gap_us);
        break;
    case EVENT_RETURN:
        if (!sim->healing) {
            members_return(sim, event->node);
        }
        break;
    case EVENT_FAULT:
        if (!sim->healing) {
            faults_inject(sim);
        }
        repeat(sim, event, sim->profile.fault_gap_us);
        break;
    case EVENT_HEAL_NETWORK:
        network_heal(sim);
        break;
    }
}

static void next_event(struct sim *sim)
{
    struct event event;

    if (!schedule_next(&sim->schedule, &event)) {
        report_fail("simulator", "the event queue is empty");
    }
    sim->now = event.at;
    sim->step++;
    handle(sim, &event);
}

/* ---- recovery ---- */

static struct sim_node *leader(struct sim *sim)
{
    struct sim_node *newest = NULL;

    for (size_t i = 0; i < SIM_NODES_MAX; i++) {
        struct sim_node *node = &sim->nodes[i];

        if (node->raft != NULL && node->basic.state == RAFT_STATE_LEADER &&
            (newest == NULL || node->basic.term > newest->basic.term)) {
            newest = node;
        }
    }
    return newest;
}

/* Returns true if all listed nodes have applied up to `index`, and their logs are repaired. */
static bool all_applied(struct sim *sim, const struct raft_ids *ids, raft_index index)
{
    for (size_t i = 0; i < ids->count; i++) {
        const struct sim_node *node = sim_node(sim, ids->ids[i]);

        if (!node->exists || node->machine.applied < index || node->basic.is_repairing) {
            return false;
        }
    }
    return true;
}

/*
 * Proposes a probe command to test whether the cluster makes progress. The command uses a reserved
 * client id. All nodes must be running.
 */
static void probe(struct sim *sim, struct sim_node *node)
{
    struct machine_command command = {.client_id = MACHINE_SESSIONS_MAX - 1,
                                      .seq = ++sim->probe_seq,
                                      .ack = sim->probe_seq,
                                      .kind = LIN_PUT,
                                      /*
                                       * This precondition never holds, so the command changes no
                                       * key.
                                       */
                                      .condition = LIN_IF_REVISION};
    struct raft_entry entry = {.data = &command, .len_bytes = sizeof(command)};
    struct raft_slice copy = wire_copy_entries(&entry, 1);

    /* Ignore errors. The Raft core is expected to drop the proposal if there is no leader. */
    (void)raft_propose(node->raft, copy.entries, 1);
    raft_slice_release(&copy);
    node_refresh_status(sim, node);
    node_touch(sim, node);
}

/* Returns true if every member has applied a command that was proposed after the faults stopped. */
static bool recovered(struct sim *sim, raft_index after)
{
    struct sim_node *node = leader(sim);
    struct raft_status status;

    if (node == NULL || node->machine.applied <= after ||
        node->machine.sessions[MACHINE_SESSIONS_MAX - 1].result.seq == 0) {
        return false;
    }
    raft_status(node->raft, &status);
    return status.conf.voters_outgoing.count == 0 &&
           all_applied(sim, &status.conf.voters, node->basic.commit) &&
           all_applied(sim, &status.conf.learners, node->basic.commit);
}

/*
 * Estimates the time needed to replicate all missing entries one by one. A new machine may be
 * missing the whole log.
 */
static uint64_t backlog_us(const struct sim *sim)
{
    raft_index first = sim->commit;
    raft_index last = sim->commit;

    for (size_t i = 0; i < SIM_NODES_MAX; i++) {
        const struct sim_node *node = &sim->nodes[i];

        if (node->exists) {
            first = node->basic.last_index < first ? node->basic.last_index : first;
            last = node->basic.last_index > last ? node->basic.last_index : last;
        }
    }
    return (last - first) * (RECOVERY_ENTRY_US + 2 * sim->profile.delay_us);
}

static uint64_t election_us(const struct sim *sim)
{
    return sim->profile.election_ticks * sim->profile.tick_us;
}

/* Returns false if the cluster stays unavailable because too many logs are corrupt. */
static bool recover(struct sim *sim)
{
    raft_index after = sim->commit;
    uint64_t deadline;
    uint64_t next_probe;

    deadline = sim->now + RECOVERY_US + RECOVERY_ELECTIONS * election_us(sim) + backlog_us(sim);
    next_probe = sim->now + 2 * election_us(sim);
    while (!recovered(sim, after)) {
        next_event(sim);
        if (sim->now >= next_probe) {
            /*
             * Send half of the proposals directly to the leader. A randomly chosen node might have
             * been removed from the cluster and be unable to reach the leader.
             */
            struct sim_node *node = leader(sim);

            next_probe = sim->now + 3 * election_us(sim);
            probe(sim, node != NULL && sim_chance(sim, 500) ? node : sim_any_node(sim));
            members_leave_joint(sim);
        }
        if (sim->now > deadline && leader(sim) == NULL && corruption_exceeds_minority(sim)) {
            sim->totals->unrepairable++;
            return false;
        }
        if (sim->now > deadline) {
            const struct sim_node *node = leader(sim);

            report_fail("no-progress",
                        "cluster did not recover: leader %lu, commit index %lu, commit index %lu "
                        "when the faults stopped",
                        node == NULL ? 0 : node->id, sim->commit, after);
        }
    }
    return true;
}

/*
 * Returns true if a node other than `old` is the leader and its applied index is greater than
 * `after`.
 */
static bool has_new_leader(const struct sim_node *now, const struct sim_node *old, raft_index after)
{
    return now != NULL && now != old && now->machine.applied > after;
}

/* Returns true if, in the node's configuration, a quorum remains without any one voter. */
static bool has_spare_voter(const struct sim_node *node)
{
    struct raft_status status;

    raft_status(node->raft, &status);
    return status.conf.voters.count >= 3 &&
           (status.conf.voters_outgoing.count == 0 || status.conf.voters_outgoing.count >= 3);
}

/*
 * Stalls the leader's disk and checks that another node takes over in time, even though the old
 * leader could keep sending heartbeats.
 */
static void replace_stalled_leader(struct sim *sim)
{
    struct sim_node *stalled = leader(sim);
    uint64_t deadline = sim->now + STALLED_ELECTIONS * election_us(sim);
    raft_index after = sim->commit;

    if (!has_spare_voter(stalled) || !stalled->basic.is_voter) {
        return;
    }
    stalled->disk_stalled_until = deadline;
    REPORT(stalled->id, "has a stalled disk", "", "until", deadline);
    while (!has_new_leader(leader(sim), stalled, after)) {
        /* A configuration change that was still in flight can make the node indispensable. */
        if (stalled->raft != NULL && !has_spare_voter(stalled)) {
            break;
        }
        if (sim->now >= deadline) {
            report_fail("stalled-leader", "node %lu leads in term %lu, and cannot write",
                        stalled->id, stalled->basic.term);
        }
        probe(sim, sim_any_node(sim));
        for (uint64_t until = sim->now + election_us(sim) / 2; sim->now < until;) {
            next_event(sim);
        }
    }
    stalled->disk_stalled_until = 0;
}

/*
 * Returns the longest time for which a leader may pass over a preferred node. The leader counts the
 * backoff in its own ticks, so the backoff lasts longest on the slowest clock.
 */
static uint64_t backoff_us(const struct sim *sim)
{
    return BACKOFF_ELECTIONS * election_us(sim) * 1000 / (1000 - sim->profile.skew_permille);
}

/* Checks that leadership moves to a voter with the highest priority, and then stays there. */
static void settle_leadership(struct sim *sim)
{
    /* A delayed or duplicated request from the time of the faults could still move leadership. */
    const uint64_t quiet_at = sim->now + 2 * sim->profile.delay_tail_us + election_us(sim);
    const uint64_t timeout_us = backoff_us(sim) + RECOVERY_ELECTIONS * election_us(sim);
    uint64_t deadline = quiet_at + timeout_us;
    const struct sim_node *node;
    uint32_t priority = 0;
    raft_term term;

    while (sim->now < quiet_at) {
        next_event(sim);
    }
    while ((node = leader(sim)) == NULL || !priorities_is_preferred(sim, node)) {
        /* A node looks unhealthy during an election, so each step up can restart its backoff. */
        if (node != NULL && sim->priorities[node->id - 1] > priority) {
            priority = sim->priorities[node->id - 1];
            deadline = sim->now + timeout_us;
        }
        if (sim->now > deadline) {
            report_fail("preferred-leader", "node %lu leads, but a voter has a higher priority",
                        node == NULL ? 0 : node->id);
        }
        for (const uint64_t until = sim->now + election_us(sim); sim->now < until;) {
            next_event(sim);
        }
    }
    term = node->basic.term;
    for (const uint64_t until = sim->now + SETTLED_ELECTIONS * election_us(sim);
         sim->now < until;) {
        next_event(sim);
    }
    if (leader(sim) != node || node->basic.term != term) {
        report_fail("flapping-leader", "node %lu lost the leadership of term %lu without a fault",
                    node->id, term);
    }
}

/* ---- a run ---- */

static void begin(struct sim *sim)
{
    profile_draw(sim);
    memory_draw(sim);
    priorities_draw(sim);
    corruption_draw(sim);
    sim->loss_permille = sim->profile.loss_permille;
    check_create(sim);
    clients_create(sim);
    for (node_id id = 1; id <= sim->profile.nodes; id++) {
        node_create(sim, id, sim->profile.nodes);
    }
    /* The bootstrap entries do not count as membership changes. */
    sim->change_seen = sim->profile.nodes;
    for (node_id id = 1; id <= sim->profile.nodes; id++) {
        node_start(sim, sim_node(sim, id));
    }
    sim_schedule(sim, sim->profile.fault_gap_us, EVENT_FAULT, 0, 0, NULL);
    sim_schedule(sim, sim->profile.member_gap_us, EVENT_MEMBERS, 0, 0, NULL);
}

static void end(struct sim *sim)
{
    struct event event;

    while (schedule_next(&sim->schedule, &event)) {
        if (event.kind == EVENT_PACKET) {
            network_drop(event.payload);
        }
    }
    schedule_fini(&sim->schedule);
    for (size_t i = 0; i < SIM_NODES_MAX; i++) {
        node_destroy(&sim->nodes[i]);
    }
    check_destroy(sim);
    clients_destroy(sim);
    if (wire_live() != 0) {
        report_fail("leak", "%ld allocations were leaked", wire_live());
    }
}

static void count(struct sim *sim)
{
    sim->totals->events += sim->step;
    sim->totals->entries += sim->commit;
    for (size_t i = 0; i < SIM_TERMS_MAX; i++) {
        sim->totals->leaders += sim->leaders[i] != 0;
    }
}

void sim_run(uint64_t seed, uint64_t steps_max, struct sim_totals *totals)
{
    struct sim *sim = report_calloc(1, sizeof(*sim));
    bool is_available;
    uint64_t steps;

    sim->seed = seed;
    sim->random = seed;
    sim->totals = totals;
    report_begin(seed, &sim->now, &sim->step);
    begin(sim);
    steps = steps_max > 0 ? steps_max : sim->profile.steps;
    while (sim->step < steps) {
        next_event(sim);
    }
    faults_heal(sim);
    is_available = recover(sim);
    if (is_available && sim_chance(sim, 200)) {
        replace_stalled_leader(sim);
        is_available = recover(sim);
    }
    if (is_available && sim->profile.has_priorities) {
        settle_leadership(sim);
    }
    clients_check_history(sim);
    count(sim);
    end(sim);
    free(sim);
}
