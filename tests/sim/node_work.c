/*
 * Event loop of a simulated raftd: feeds events to the Raft core and carries out the work that the
 * core returns.
 */
#include <stdlib.h>

#include "tests/sim/sim.h"
#include "tests/sim/wire.h"

#define READIES_MAX                                                               \
    10000 /* More consecutive raft_ready() batches than this indicate a livelock. \
           */

/* ---- storage callbacks ---- */

static int initial_state(void *ctx, struct raft_hard_state *hard, struct raft_conf_state *conf)
{
    const struct sim_node *node = ctx;

    *hard = node->initial_hard;
    /*
     * Return the configuration as of the applied index, because the node will apply all later
     * configuration changes again.
     */
    *conf = node->machine.conf;
    return MS_OK;
}

static int stored_entries(void *ctx, raft_index first, raft_index end, uint64_t max_bytes,
                          struct raft_slice *out)
{
    struct sim_node *node = ctx;
    const struct raft_entry *entries;

    if (first <= node->store.base_index) {
        return MS_ECOMPACTED;
    }
    if (first <= node->cold_index) {
        if (!node->fetching) {
            node->fetching = true;
            sim_schedule(node->sim, sim_between(node->sim, 50, 2 * SIM_MS), EVENT_FETCH, node->id,
                         node->raft_generation, NULL);
        }
        return MS_EAGAIN;
    }
    if (end <= first || end > entry_log_last(&node->store) + 1) {
        return MS_EUNAVAILABLE;
    }
    entries = entry_log_at(&node->store, first);
    return raft_slice_create(&wire_alloc, entries,
                             raft_entries_fit(entries, (size_t)(end - first), max_bytes), out);
}

static int stored_term(void *ctx, raft_index index, raft_term *term)
{
    const struct sim_node *node = ctx;

    if (index < node->store.base_index) {
        return MS_ECOMPACTED;
    }
    return entry_log_term(&node->store, index, term) ? MS_OK : MS_EUNAVAILABLE;
}

static raft_index stored_first_index(void *ctx)
{
    return ((const struct sim_node *)ctx)->store.base_index + 1;
}

static raft_index stored_last_index(void *ctx)
{
    return entry_log_last(&((const struct sim_node *)ctx)->store);
}

static int stored_snapshot(void *ctx, node_id to, struct raft_snapshot **out)
{
    struct sim_node *node = ctx;

    (void)to;
    if (!node->storage_up || sim_chance(node->sim, 50)) {
        return MS_EAGAIN;
    }
    if (check_conf_digest(&node->disk.snapshot.conf) != check_conf_digest(&node->machine.conf)) {
        /*
         * Request a newer snapshot, because the configuration has changed since this one was taken.
         * The old configuration might not include the recipient, which would then reject the
         * snapshot.
         */
        node_want_snapshot(node->sim, node);
        return MS_EAGAIN;
    }
    *out = machine_to_snapshot(&node->disk.snapshot, &node->disk.snapshot.conf);
    return MS_OK;
}

const struct raft_storage node_storage = {
    .initial_state = initial_state,
    .entries = stored_entries,
    .term = stored_term,
    .first_index = stored_first_index,
    .last_index = stored_last_index,
    .snapshot = stored_snapshot,
};

/* ---- the disk ---- */

static uint64_t disk_delay(struct sim *sim, const struct sim_node *node)
{
    if (node->disk_stalled_until > sim->now) {
        return node->disk_stalled_until - sim->now;
    }
    if (node->disk_slow_until > sim->now && !sim->healing) {
        return sim_between(sim, 10 * SIM_MS, 200 * SIM_MS);
    }
    return sim->profile.disk_us / 2 + sim_below(sim, sim->profile.disk_us + 1);
}

void node_write_more(struct sim *sim, struct sim_node *node)
{
    struct record *record;
    size_t waiting = 0;

    if (!node->storage_up) {
        return;
    }
    STAILQ_FOREACH(record, &node->records, next)
    {
        waiting++;
    }
    /*
     * Queue only a few log records at a time, and sometimes make the records tiny. This lets a
     * simulated crash interrupt a write at any point.
     */
    if (node->raft != NULL && waiting < 16) {
        waiting += journal_send(&node->journal, &node->records, 16 - waiting,
                                sim_chance(sim, 300) ? 2 : 64);
    }
    if (node->batch == 0 && waiting > 0) {
        node->batch = waiting;
        node->batch_since = sim->now;
        node->batches++;
        sim_schedule(sim, disk_delay(sim, node), EVENT_DISK, node->id, node->batches, NULL);
    }
}

/*
 * Delivers the responses that were waiting for a log write, for all writes that have become
 * durable.
 */
static void complete_writes(struct sim *sim, struct sim_node *node)
{
    struct write *write;

    while ((write = journal_done(&node->journal)) != NULL) {
        if (write->conf_index != 0) {
            node_conf_durable(node, write->conf_index);
        } else {
            node_deliver(sim, node, &write->message);
        }
        journal_destroy_write(write);
    }
}

/* ---- output of the core ---- */

static void route(struct sim *sim, struct sim_node *node, struct raft_message *message)
{
    if (message->type == RAFT_MSG_STORAGE_APPEND) {
        if (message->snapshot != NULL) {
            REPORT(node->id, "snapshot accepted", "", "index", message->snapshot->index);
            check_snapshot(sim, node, message->snapshot);
            sim->totals->snapshots++;
            entry_log_reset(&node->store, message->snapshot->index, message->snapshot->term);
            /*
             * The snapshot's configuration includes all earlier configuration changes, so those
             * changes must not be passed to the Raft core again.
             */
            node->conf_seen = message->snapshot->index;
            node_update_candidacy(node);
            node->snapshot_seen = message->snapshot->index;
            node->cold_index = 0;
        }
        entry_log_append(&node->store, &message->entries);
        check_entries(sim, node, &message->entries);
        journal_append(&node->journal, message);
    } else if (message->type == RAFT_MSG_STORAGE_APPLY) {
        struct apply_item *item = report_calloc(1, sizeof(*item));

        raft_message_take(&item->message, message);
        STAILQ_INSERT_TAIL(&node->applying, item, next);
    } else {
        network_send(sim, node, message);
    }
}

/*
 * Stores the commit index in the status page, which survives a raftd crash.
 *
 * A follower's disk can hold old entries that a pending write will replace, and those must not
 * appear committed. A follower therefore caps the commit index at journal_settled(), the last index
 * that no pending write will replace. A leader never replaces its entries, so it needs no cap.
 */
static void publish(struct sim_node *node)
{
    raft_index commit = node->basic.commit;

    if (node->basic.state != RAFT_STATE_LEADER && commit > journal_settled(&node->journal)) {
        commit = journal_settled(&node->journal);
    }
    if (commit > node->page_commit) {
        node->page_commit = commit;
    }
    node->page_leader = node->basic.state == RAFT_STATE_LEADER;
}

static void do_ready(struct sim *sim, struct sim_node *node)
{
    struct raft_ready ready;
    int rc;

    MEMORY_RETRY(node, rc, raft_ready(node->raft, &ready));
    if (rc != MS_OK) {
        report_fail("ready", "node %lu: %s", node->id, ms_status_text(rc));
    }
    node_refresh_status(sim, node);
    if (ready.has_soft_state) {
        REPORT(node->id, "is", raft_state_name(ready.soft_state.state), "term leader commit last",
               node->basic.term, ready.soft_state.lead, node->basic.commit, node->basic.last_index);
    }
    for (size_t i = 0; i < ready.message_count; i++) {
        route(sim, node, &ready.messages[i]);
    }
    /*
     * Call publish() after route(). route() queues the log writes, and publish() needs to know
     * which entries those writes will replace. The state is still published before any message is
     * delivered, because route() does not deliver messages itself.
     */
    publish(node);
    for (size_t i = 0; i < ready.read_state_count; i++) {
        clients_reads_ready(sim, node, &ready.read_states[i]);
    }
    raft_ready_release(node->raft, &ready);
}

/*
 * Makes a node campaign immediately if it is the only voter. If leader leases are enabled, the node
 * first waits until any previous lease has expired.
 */
static void campaign_if_sole(struct sim *sim, struct sim_node *node)
{
    if (!node->basic.sole_voter || !node->basic.is_voter ||
        node->basic.state != RAFT_STATE_FOLLOWER || node->basic.lead != 0 ||
        check_change_between(node, node->basic.applied, node->basic.commit) ||
        (sim->profile.lease && node_clock(sim, node) < node->ignore_votes_until)) {
        return;
    }
    /* If this call fails, the next node_work() retries it. */
    (void)MEMORY_TRY(node, raft_campaign(node->raft));
    node_refresh_status(sim, node);
}

void node_work(struct sim *sim, struct sim_node *node)
{
    if (node->raft == NULL) {
        return;
    }
    complete_writes(sim, node);
    campaign_if_sole(sim, node);
    for (size_t i = 0; raft_has_ready(node->raft); i++) {
        if (i == READIES_MAX) {
            report_fail("endless-ready", "node %lu never runs out of work", node->id);
        }
        do_ready(sim, node);
        /*
         * Start the queued log writes. Some of them need no disk I/O and can complete immediately.
         */
        node_write_more(sim, node);
        complete_writes(sim, node);
    }
    check_log(sim, node);
    corruption_record_repair(sim, node);
    node_write_more(sim, node);
    node_apply_more(sim, node);
}

void node_touch(struct sim *sim, struct sim_node *node)
{
    if (node->raft == NULL) {
        /* raftd is down, but storaged still writes the log records that it has already received. */
        node_write_more(sim, node);
    } else if (sim_chance(sim, 500)) {
        node_work(sim, node);
    } else if (!node->work_scheduled) {
        node->work_scheduled = true;
        sim_schedule(sim, sim_below(sim, 200), EVENT_WORK, node->id, node->raft_generation, NULL);
    }
}

/* ---- input to the core ---- */

void node_refresh_status(struct sim *sim, struct sim_node *node)
{
    struct raft_basic_status before = node->basic;

    raft_basic_status(node->raft, &node->basic);
    if (node->basic.lead_transferee != 0) {
        node->no_lease_term = node->basic.term;
    }
    if (node->basic.state != RAFT_STATE_LEADER || node->no_lease_term == node->basic.term) {
        node->lease_until = 0;
        node->renew_seq = 0;
    }
    check_basic(sim, node, &before);
}

/*
 * Returns true if `rc` is a status that raft_step() is allowed to return under the simulated
 * faults.
 */
static bool tolerable(int rc)
{
    return rc == MS_OK || rc == MS_ENOENT || rc == MS_EDROPPED || rc == MS_EFULL || rc == MS_ENOMEM;
}

static void step(struct sim *sim, struct sim_node *node, const struct raft_message *message)
{
    int rc;

    if (message->from == node->id || message->from == RAFT_APPEND_THREAD ||
        message->from == RAFT_APPLY_THREAD) {
        MEMORY_RETRY(node, rc, raft_step(node->raft, message));
    } else {
        /* If the core fails to process a peer message, the message is treated as lost. */
        rc = MEMORY_TRY(node, raft_step(node->raft, message));
    }
    if (!tolerable(rc)) {
        report_fail("step", "node %lu failed to step %s from %lu, term %lu: %s", node->id,
                    raft_message_name(message->type), message->from, message->term,
                    ms_status_text(rc));
    }
    node_refresh_status(sim, node);
}

/* Returns true if a vote for this request could elect a second leader during a leader's lease. */
static bool vote_endangers_lease(struct sim *sim, const struct sim_node *node,
                                 const struct raft_message *request)
{
    const uint64_t now = node_clock(sim, node);

    /* The node might have promised a leader not to vote before it crashed. */
    if (now < node->ignore_votes_until) {
        return true;
    }
    /*
     * The core keeps that promise while it knows the leader, and the simulation tests that it does.
     * Any later term makes it forget the leader, so raftd steps in, with election_may_vote().
     */
    return node->basic.lead == 0 && !request->by_transfer && now < node->guarantee_until;
}

void node_receive(struct sim *sim, struct sim_node *node, const struct raft_message *message)
{
    if (node->raft == NULL) {
        return;
    }
    if (sim->profile.lease &&
        (message->type == RAFT_MSG_VOTE || message->type == RAFT_MSG_PRE_VOTE) &&
        vote_endangers_lease(sim, node, message)) {
        REPORT(node->id, "ignores vote request", "", "to term", message->from, message->term);
        return;
    }
    REPORT(node->id, "receives", raft_message_name(message->type), "from term index commit",
           message->from, message->term,
           message->snapshot != NULL ? message->snapshot->index
                                     : message->index + message->entries.count,
           message->commit);
    step(sim, node, message);
    if (message->type == RAFT_MSG_HEARTBEAT && message->term == node->basic.term) {
        node->guarantee_until =
            node_clock(sim, node) + (sim->profile.election_ticks - 1) * sim->profile.tick_us;
    }
    if (message->type == RAFT_MSG_APP_RESP && sim->healing) {
        check_streaming(node, message->from);
    }
    if (message->type == RAFT_MSG_SNAP) {
        /*
         * Process the Raft core's output now rather than later, because the core has already
         * switched to the snapshot's configuration.
         */
        node_work(sim, node);
    } else {
        node_touch(sim, node);
    }
}

void node_deliver(struct sim *sim, struct sim_node *node, const struct raft_message *message)
{
    for (size_t i = 0; i < message->response_count; i++) {
        const struct raft_message *response = &message->responses[i];

        if (response->to != node->id) {
            network_send(sim, node, response);
            continue;
        }
        check_response_durable(sim, node, response);
        step(sim, node, response);
    }
}
