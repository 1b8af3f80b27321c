/*
 * Tests allocation failures at every point in the Raft core. A failure must leave the core
 * unchanged, and the failed call must be retryable.
 */
#include "raftd/core/core.h"
#include "tests/unit/raftd/core/fixture.h"
#include "tests/unit/raftd/core/same_status.h"

static struct fixture f;

/*
 * A copy of all node state that a call into the Raft core can change, for comparing the state
 * before and after the call.
 */
struct node_state {
    struct raft_status status;
    size_t messages;
    size_t after_append;
    size_t read_states;
    size_t reads;
    size_t unstable;
    raft_index offset;
    raft_index in_progress;
    raft_index applying;
    raft_index pending_conf;
    uint64_t uncommitted;
    uint32_t election_elapsed;
    uint32_t heartbeat_elapsed;
    size_t advanced;
    const void *snapshot;
};

static struct node_state capture_state(const struct raft *raft)
{
    struct node_state node_state;

    raft_status(raft, &node_state.status);
    node_state.messages = raft->messages.count;
    node_state.after_append = raft->after_append.count;
    node_state.read_states = raft->read_state_count;
    node_state.reads = raft->reads.count;
    node_state.unstable = raft->log.unstable.count;
    node_state.offset = raft->log.unstable.offset;
    node_state.in_progress = raft->log.unstable.offset_in_progress;
    node_state.applying = raft->log.applying;
    node_state.pending_conf = raft->pending_conf_index;
    node_state.uncommitted = raft->uncommitted_bytes;
    node_state.election_elapsed = raft->election_elapsed;
    node_state.heartbeat_elapsed = raft->heartbeat_elapsed;
    node_state.advanced = raft->advanced;
    node_state.snapshot = raft->log.unstable.snapshot;
    return node_state;
}

static bool is_same_state(const struct node_state *a, const struct node_state *b)
{
    return is_same_status(&a->status, &b->status) && a->messages == b->messages &&
           a->after_append == b->after_append && a->read_states == b->read_states &&
           a->reads == b->reads && a->unstable == b->unstable && a->offset == b->offset &&
           a->in_progress == b->in_progress && a->applying == b->applying &&
           a->pending_conf == b->pending_conf && a->uncommitted == b->uncommitted &&
           a->election_elapsed == b->election_elapsed &&
           a->heartbeat_elapsed == b->heartbeat_elapsed && a->advanced == b->advanced &&
           a->snapshot == b->snapshot;
}

/*
 * Repeats `event`, which makes one call into the Raft core of node 1, until the call succeeds. In
 * the nth attempt, the nth allocation is made to fail. Checks that each failure leaves the node
 * unchanged. Returns the number of failures.
 */
static unsigned retry_with_failures(int (*event)(void *arg), void *arg)
{
    struct fixture_node *node = &f.nodes[0];
    unsigned failures = 0;

    for (long n = 0;; n++) {
        struct node_state before = capture_state(node->raft);
        struct node_state after;
        int rc;

        node->memory.countdown = n;
        node->memory.failed = false;
        rc = event(arg);
        node->memory.countdown = -1;
        if (rc == MS_OK) {
            return failures;
        }
        cr_assert_eq(rc, MS_ENOMEM);
        cr_assert(node->memory.failed);
        after = capture_state(node->raft);
        cr_assert(is_same_state(&before, &after),
                  "failure of allocation %ld changed the node's state", n);
        failures++;
    }
}

static int do_tick(void *arg)
{
    (void)arg;
    return raft_tick(f.nodes[0].raft);
}

static int do_campaign(void *arg)
{
    (void)arg;
    return raft_campaign(f.nodes[0].raft);
}

static int do_propose(void *arg)
{
    static const struct raft_entry entries[200] = {{.data = "x", .len_bytes = 1}};

    (void)arg;
    return raft_propose(f.nodes[0].raft, entries, 200);
}

static int do_propose_change(void *arg)
{
    return raft_propose_conf_change(f.nodes[0].raft, arg);
}

static int do_apply_change(void *arg)
{
    return raft_apply_conf_change(f.nodes[0].raft, arg, NULL);
}

static int do_read(void *arg)
{
    (void)arg;
    return raft_read_index(f.nodes[0].raft, (struct raft_read_id){.seq = 1});
}

static int do_step(void *arg)
{
    return raft_step(f.nodes[0].raft, arg);
}

static int do_ready(void *arg)
{
    return raft_ready(f.nodes[0].raft, arg);
}

static int do_advance(void *arg)
{
    (void)arg;
    return raft_advance(f.nodes[0].raft);
}

/*
 * Processes node 1's pending work. Each allocation in that work is made to fail once, and the
 * failed call is retried.
 */
static unsigned process_ready_with_failures(void)
{
    struct fixture_node *node = &f.nodes[0];
    unsigned failures = 0;

    while (raft_has_ready(node->raft)) {
        struct raft_ready ready;

        failures += retry_with_failures(do_ready, &ready);
        if (!node->options.async_storage) {
            fixture_write(node, &ready.hard_state, ready.snapshot, &ready.entries);
            fixture_apply(&f, node, &ready.committed);
        }
        for (size_t i = 0; i < ready.message_count; i++) {
            struct raft_message *message = &ready.messages[i];

            if (message->to == RAFT_APPEND_THREAD || message->to == RAFT_APPLY_THREAD) {
                raft_message_take(&node->work[node->work_count++], message);
            } else {
                fixture_send(&f, message);
            }
        }
        raft_ready_release(node->raft, &ready);
        if (!node->options.async_storage) {
            /*
             * If raft_advance() fails, it does not undo the work that it completed before the
             * failure.
             */
            failures += retry_with_failures(do_advance, NULL);
        }
    }
    return failures;
}

/* Delivers all messages, injecting allocation failures into node 1. */
static unsigned run_with_failures(void)
{
    unsigned failures = process_ready_with_failures();

    while (f.queued > 0 || fixture_work(&f, &f.nodes[0])) {
        struct raft_message message;

        failures += process_ready_with_failures();
        if (f.queued == 0) {
            continue;
        }
        if (f.queue[0].to != 1) {
            node_id to = f.queue[0].to;

            (void)fixture_deliver(&f, 0);
            fixture_flush(&f, to);
            while (fixture_work(&f, fixture_node(&f, to))) {
                fixture_flush(&f, to);
            }
            continue;
        }
        raft_message_take(&message, &f.queue[0]);
        f.queued--;
        memmove(&f.queue[0], &f.queue[1], f.queued * sizeof(f.queue[0]));
        failures += retry_with_failures(do_step, &message);
        raft_message_release(&f.nodes[0].options.alloc, &message);
        failures += process_ready_with_failures();
    }
    return failures;
}

/*
 * Takes node 1 through election, writes, a read, a membership change and loss of leadership, with
 * allocation failures.
 */
static void run_scenario(bool async_storage)
{
    struct raft_conf_change change = {.count = 2,
                                      .changes = {{RAFT_ADD_LEARNER, 4}, {RAFT_ADD_LEARNER, 5}}};
    unsigned failures = 0;

    fixture_prepare(&f, 3);
    for (size_t i = 0; i < 3; i++) {
        f.nodes[i].options.async_storage = async_storage;
        f.nodes[i].options.pre_vote = true;
    }
    fixture_start_all(&f);
    failures += retry_with_failures(do_campaign, NULL);
    failures += run_with_failures();
    cr_assert_eq(fixture_status(&f, 1).state, RAFT_STATE_LEADER);
    failures += retry_with_failures(do_propose, NULL);
    failures += run_with_failures();
    failures += retry_with_failures(do_read, NULL);
    failures += retry_with_failures(do_tick, NULL);
    failures += run_with_failures();
    cr_assert_eq(raft_has_ready(f.nodes[0].raft), false);
    failures += retry_with_failures(do_propose_change, &change);
    failures += run_with_failures();
    cr_assert_eq(f.nodes[0].conf.learners.count, 2);
    cr_assert_eq(f.nodes[0].conf.voters_outgoing.count, 0,
                 "the cluster must have left the joint configuration");
    fixture_elect(&f, 2);
    cr_assert_eq(fixture_status(&f, 1).state, RAFT_STATE_FOLLOWER);
    cr_assert_eq(fixture_status(&f, 1).commit, fixture_status(&f, 2).commit);
    cr_assert_gt(failures, 20, "too few allocation failures were injected");
    fixture_fini(&f);
}

Test(raft_memory, allocation_failures_change_nothing_with_asynchronous_storage)
{
    run_scenario(true);
}

Test(raft_memory, allocation_failures_change_nothing_with_synchronous_storage)
{
    run_scenario(false);
}

Test(raft_memory, failed_creation_leaks_nothing)
{
    fixture_prepare(&f, 3);
    for (long n = 0; f.nodes[0].raft == NULL; n++) {
        int rc;

        f.nodes[0].memory.countdown = n;
        rc = raft_create(&f.nodes[0].options, &f.nodes[0].raft);
        cr_assert(rc == MS_OK || (rc == MS_ENOMEM && f.nodes[0].memory.live == 0));
    }
    f.nodes[0].memory.countdown = -1;
    fixture_fini(&f);
}

Test(raft_memory, failed_conflict_resolution_keeps_the_old_entries)
{
    struct raft_entry old[] = {{.term = 1, .index = 1, .data = "a", .len_bytes = 1},
                               {.term = 1, .index = 2, .data = "b", .len_bytes = 1},
                               {.term = 1, .index = 3, .data = "c", .len_bytes = 1}};
    struct raft_entry other = {.term = 2, .index = 2, .data = "B", .len_bytes = 1};
    struct raft_message message = {.type = RAFT_MSG_APP,
                                   .to = 1,
                                   .from = 2,
                                   .term = 1,
                                   .entries = {.entries = old, .count = 3}};

    fixture_prepare(&f, 3);
    f.nodes[0].options.async_storage = true;
    fixture_start_all(&f);
    cr_assert_gt(retry_with_failures(do_step, &message), 0);
    /*
     * After this call, a pending storage write refers to the Raft core's unstable (not yet durable)
     * entries.
     */
    fixture_flush(&f, 1);
    message = (struct raft_message){.type = RAFT_MSG_APP,
                                    .to = 1,
                                    .from = 3,
                                    .term = 2,
                                    .index = 1,
                                    .log_term = 1,
                                    .entries = {.entries = &other, .count = 1}};
    cr_assert_gt(retry_with_failures(do_step, &message), 0);
    cr_assert_eq(fixture_status(&f, 1).last_index, 2);
    cr_assert_eq(f.nodes[0].work[0].entries.count, 3);
    cr_assert_eq(f.nodes[0].work[0].entries.entries[2].term, 1,
                 "entries already passed to storage must not change");
    fixture_run(&f);
    cr_assert_eq(f.nodes[0].count, 2);
    cr_assert_eq(f.nodes[0].entries[1].term, 2);
    fixture_fini(&f);
}

Test(raft_memory, failed_conf_change_keeps_the_old_configuration)
{
    struct raft_conf_change change = {
        .count = 3, .changes = {{RAFT_ADD_VOTER, 4}, {RAFT_ADD_VOTER, 5}, {RAFT_REMOVE_MEMBER, 3}}};

    fixture_prepare(&f, 3);
    fixture_start_all(&f);
    fixture_elect(&f, 1);
    cr_assert_gt(retry_with_failures(do_apply_change, &change), 0);
    cr_assert_eq(fixture_progress(&f, 1, 5).state, RAFT_PROGRESS_PROBE);
    fixture_fini(&f);
}

Test(raft_memory, message_is_shorter_if_joining_entries_fails)
{
    fixture_prepare(&f, 3);
    f.nodes[0].options.async_storage = true;
    fixture_start_all(&f);
    fixture_elect(&f, 1);
    fixture_isolate(&f, 3, true);
    cr_assert_eq(fixture_propose(&f, 1, "stable"), MS_OK);
    fixture_run(&f);
    fixture_isolate(&f, 3, false);
    cr_assert_eq(fixture_propose(&f, 1, "unstable"), MS_OK);
    cr_assert_eq(raft_report_unreachable(f.nodes[0].raft, 3), MS_OK);
    fixture_tick(&f, 1, 1);
    fixture_flush(&f, 1);
    while (fixture_count(&f, RAFT_MSG_HEARTBEAT_RESP, 1) == 0) {
        /* Deliver messages to node 3 only. */
        size_t at = 0;

        while (f.queue[at].to != 3) {
            at++;
        }
        (void)fixture_deliver(&f, at);
        fixture_flush(&f, 3);
    }
    /*
     * Make another call into the Raft core first. Memory that the core reserves in advance is then
     * already allocated when the call under test runs.
     */
    cr_assert_eq(raft_report_unreachable(f.nodes[0].raft, 3), MS_OK);
    /*
     * Let the allocation for the stable entries succeed. Fail the next allocation, which would
     * combine the stable entries with the unstable entry.
     */
    f.nodes[0].memory.countdown = 1;
    f.nodes[0].memory.failed = false;
    cr_assert_eq(fixture_deliver(&f, f.queued - 1), MS_OK);
    cr_assert(f.nodes[0].memory.failed);
    f.nodes[0].memory.countdown = -1;
    fixture_flush(&f, 1);
    cr_assert_eq(f.queue[f.queued - 1].type, RAFT_MSG_APP);
    cr_assert_eq(f.queue[f.queued - 1].entries.count, 1, "only the stable entry");
    fixture_run(&f);
    cr_assert_eq(fixture_status(&f, 3).commit, 3);
    fixture_fini(&f);
}
