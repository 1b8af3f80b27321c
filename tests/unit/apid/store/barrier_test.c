/*
 * Tests the read barrier, which delays a read until the store is recent enough. Covers what a read
 * waits for, when it can proceed, and how worker restarts affect waiting reads.
 */
#include "apid/store/barrier.h"

#include <criterion/criterion.h>

#include "common/ipc/catalog.h"

#define READS_MAX 8

/* Simulated raftd, storaged and store. */
struct world {
    struct barrier barrier;
    struct ms_raft_status status;
    bool has_status;
    bool can_send;
    bool is_busy;
    uint64_t now_ns;
    raft_index applied;
    uint64_t index_request; /* Request id of the last READ_INDEX message. */
    /* Request id of the last WAIT_APPLIED. The index it waits for is in waited_index. */
    uint64_t waited;
    raft_index waited_index;
    unsigned index_request_count;
    unsigned wait_count;
    struct barrier_read ops[READS_MAX];
    bool served[READS_MAX];
    uint32_t rejected[READS_MAX];
};

static const struct ms_raft_status *world_status(void *ctx)
{
    struct world *world = ctx;

    return world->has_status ? &world->status : NULL;
}

static struct ms_instant world_now(void *ctx)
{
    return (struct ms_instant){((struct world *)ctx)->now_ns};
}

static bool world_applied(void *ctx, raft_index *out)
{
    struct world *world = ctx;

    *out = world->applied;
    return world->barrier.store_open;
}

static bool world_request_index(void *ctx, uint64_t request)
{
    struct world *world = ctx;

    if (world->can_send) {
        world->index_request = request;
        world->index_request_count++;
    }
    return world->can_send;
}

static bool world_wait(void *ctx, uint64_t request, raft_index index)
{
    struct world *world = ctx;

    if (world->can_send) {
        world->waited = request;
        world->waited_index = index;
        world->wait_count++;
    }
    return world->can_send;
}

static bool world_has_budget(void *ctx)
{
    return !((struct world *)ctx)->is_busy;
}

static void world_serve(void *ctx, struct barrier_read *op)
{
    struct world *world = ctx;

    cr_assert_not(ms_queue_is_linked(&op->node));
    cr_assert_not(world->served[op - world->ops], "served twice");
    world->served[op - world->ops] = true;
}

static void world_reject(void *ctx, struct barrier_read *op, uint32_t reason)
{
    struct world *world = ctx;

    cr_assert_not(ms_queue_is_linked(&op->node));
    world->rejected[op - world->ops] = reason;
}

static struct world world;

static void world_start(enum ms_read_mode mode)
{
    const struct barrier_port port = {.ctx = &world,
                                      .status = world_status,
                                      .now = world_now,
                                      .applied = world_applied,
                                      .request_index = world_request_index,
                                      .wait_applied = world_wait,
                                      .has_budget = world_has_budget,
                                      .serve = world_serve,
                                      .reject = world_reject};

    world = (struct world){.has_status = true, .can_send = true, .applied = 10};
    world.status = (struct ms_raft_status){.self = 1, .leader = 2, .role = MS_RAFT_FOLLOWER};
    barrier_init(&world.barrier, &port, mode);
}

/* Submits read i, which is either served immediately or queued. */
static void arrive(size_t i, bool serializable)
{
    raft_index index = 0;
    enum barrier_wait gate = barrier_check(&world.barrier, serializable, &index);

    world.ops[i].serializable = serializable;
    if (gate == BARRIER_NOW) {
        world.served[i] = true;
    } else {
        barrier_add(&world.barrier, &world.ops[i], gate, index);
    }
}

/*
 * Each event loop iteration has a budget for serving reads. Once the budget is used up, further
 * reads wait for a later iteration.
 */
Test(barrier, reads_wait_when_the_budget_is_used_up)
{
    world_start(MS_READ_SAFE);
    arrive(0, true);
    world.is_busy = true;
    barrier_on_store_opened(&world.barrier, 0, true);
    cr_assert_not(world.served[0]);
    barrier_add(&world.barrier, &world.ops[1], BARRIER_FOR_APPLIED, 10);
    barrier_pump(&world.barrier);
    cr_assert_not(world.served[0] || world.served[1]);
    world.is_busy = false;
    barrier_pump(&world.barrier);
    cr_assert(world.served[0] && world.served[1]);
}

Test(barrier, wait_until_a_store_is_open)
{
    world_start(MS_READ_SAFE);
    arrive(0, true);
    arrive(1, false);
    barrier_pump(&world.barrier);
    cr_assert_eq(world.index_request_count, 0);
    barrier_on_store_opened(&world.barrier, 0, true);
    cr_assert(world.served[0], "a serializable read must run as soon as the store opens");
    cr_assert_not(world.served[1]);
    barrier_pump(&world.barrier);
    cr_assert_eq(world.index_request_count, 1);
}

Test(barrier, sole_voter_reads_at_once)
{
    world_start(MS_READ_SAFE);
    world.status.leader = 1;
    world.status.sole_voter = 1;
    barrier_on_store_opened(&world.barrier, 0, true);
    arrive(0, false);
    cr_assert(world.served[0]);
}

Test(barrier, sole_voter_waits_for_the_floor_once_per_store)
{
    world_start(MS_READ_SAFE);
    world.status.leader = 1;
    world.status.sole_voter = 1;
    barrier_on_store_opened(&world.barrier, 12, true);
    arrive(0, false);
    cr_assert_not(world.served[0]);
    barrier_pump(&world.barrier);
    cr_assert_eq(world.waited_index, 12);
    world.applied = 12;
    barrier_on_wait_done(&world.barrier, world.waited, 12);
    cr_assert(world.served[0]);
    arrive(1, false);
    cr_assert(world.served[1]);
    /*
     * When a new store is opened, reads must wait until it reaches a minimum applied index. When
     * the same store is merely reopened, they must not wait. To tell the two cases apart, lower the
     * applied index below that minimum, although it never decreases in production.
     */
    world.applied = 11;
    barrier_on_store_opened(&world.barrier, 12, false);
    arrive(2, false);
    cr_assert(world.served[2]);
    barrier_on_store_opened(&world.barrier, 12, true);
    arrive(3, false);
    cr_assert_not(world.served[3], "a new store must wait for the floor again");
}

/*
 * If the cluster has a learner, even a sole voter must apply all committed entries before it serves
 * a read. The reason is that the learner can apply a write, and acknowledge it to a client, before
 * the leader has applied that write.
 */
Test(barrier, sole_voter_with_a_learner_waits_for_what_is_committed)
{
    world_start(MS_READ_SAFE);
    world.status.leader = 1;
    world.status.sole_voter = 1;
    world.status.member_count = 2;
    world.status.commit = 11;
    barrier_on_store_opened(&world.barrier, 0, true);
    arrive(0, false);
    cr_assert_not(world.served[0]);
    barrier_pump(&world.barrier);
    cr_assert_eq(world.index_request_count, 0, "no ReadIndex request is needed");
    cr_assert_eq(world.waited_index, 11);
    world.applied = 11;
    barrier_on_wait_done(&world.barrier, world.waited, 11);
    cr_assert(world.served[0]);
    arrive(1, false);
    cr_assert(world.served[1]);
    world.status.member_count = 1;
    /*
     * A read on a cluster's only member need not wait for the applied index to reach the commit
     * index. Such a member has already applied every write that was acknowledged.
     */
    world.status.commit = 12;
    arrive(2, false);
    cr_assert(world.served[2]);
}

Test(barrier, sole_voter_needs_read_index_unless_leader)
{
    world_start(MS_READ_SAFE);
    world.status.leader = 0;
    world.status.sole_voter = 1;
    barrier_on_store_opened(&world.barrier, 0, true);
    arrive(0, false);
    cr_assert_not(world.served[0]);
}

Test(barrier, lease_serves_what_is_applied_up_to_commit)
{
    world_start(MS_READ_LEASE);
    world.status.role = MS_RAFT_LEADER;
    world.status.lease_end_ns = 100;
    world.status.commit = 10;
    world.now_ns = 99;
    barrier_on_store_opened(&world.barrier, 0, true);
    arrive(0, false);
    cr_assert(world.served[0]);
    world.status.commit = 11;
    arrive(1, false);
    cr_assert_not(world.served[1]);
    barrier_pump(&world.barrier);
    cr_assert_eq(world.waited_index, 11);
    cr_assert_eq(world.index_request_count, 0);
    world.now_ns = 100;
    arrive(2, false);
    barrier_pump(&world.barrier);
    cr_assert_eq(world.index_request_count, 1, "an expired leader lease requires ReadIndex");
}

Test(barrier, lease_is_not_used_in_safe_mode)
{
    world_start(MS_READ_SAFE);
    world.status.role = MS_RAFT_LEADER;
    world.status.lease_end_ns = 100;
    barrier_on_store_opened(&world.barrier, 0, true);
    arrive(0, false);
    cr_assert_not(world.served[0]);
}

Test(barrier, one_read_index_serves_all_earlier_reads)
{
    world_start(MS_READ_SAFE);
    barrier_on_store_opened(&world.barrier, 0, true);
    arrive(0, false);
    arrive(1, false);
    barrier_pump(&world.barrier);
    /*
     * This read arrives after READ_INDEX was sent, so the read index in the response might be too
     * old for this read.
     */
    arrive(2, false);
    barrier_pump(&world.barrier);
    cr_assert_eq(world.index_request_count, 1);
    barrier_on_ready(&world.barrier, world.index_request, 10, 0);
    cr_assert(world.served[0] && world.served[1]);
    cr_assert_not(world.served[2]);
    barrier_pump(&world.barrier);
    cr_assert_eq(world.index_request_count, 2);
    barrier_on_ready(&world.barrier, world.index_request, 10, 0);
    cr_assert(world.served[2]);
}

Test(barrier, rejection_fails_only_the_covered_reads)
{
    world_start(MS_READ_SAFE);
    barrier_on_store_opened(&world.barrier, 0, true);
    arrive(0, false);
    barrier_pump(&world.barrier);
    arrive(1, false);
    barrier_on_ready(&world.barrier, world.index_request, 0, MS_REJECTED_NO_LEADER);
    cr_assert_eq(world.rejected[0], MS_REJECTED_NO_LEADER);
    cr_assert_eq(world.rejected[1], 0);
}

Test(barrier, wait_for_the_store_to_reach_the_index)
{
    world_start(MS_READ_SAFE);
    barrier_on_store_opened(&world.barrier, 0, true);
    arrive(0, false);
    barrier_pump(&world.barrier);
    barrier_on_ready(&world.barrier, world.index_request, 15, 0);
    arrive(1, false);
    barrier_pump(&world.barrier);
    barrier_on_ready(&world.barrier, world.index_request, 20, 0);
    barrier_pump(&world.barrier);
    cr_assert_eq(world.wait_count, 1);
    cr_assert_eq(world.waited_index, 15);
    barrier_on_wait_done(&world.barrier, world.waited, 17);
    cr_assert(world.served[0]);
    cr_assert_not(world.served[1]);
    barrier_pump(&world.barrier);
    cr_assert_eq(world.waited_index, 20);
    barrier_on_wait_done(&world.barrier, world.waited, 20);
    cr_assert(world.served[1]);
}

Test(barrier, stale_responses_are_ignored)
{
    world_start(MS_READ_SAFE);
    barrier_on_store_opened(&world.barrier, 0, true);
    arrive(0, false);
    barrier_pump(&world.barrier);
    barrier_on_ready(&world.barrier, world.index_request + 1, 0, 0);
    barrier_on_wait_done(&world.barrier, 77, 1000);
    cr_assert_not(world.served[0]);
}

Test(barrier, read_index_is_resent_after_raftd_restart)
{
    uint64_t old;

    world_start(MS_READ_SAFE);
    barrier_on_store_opened(&world.barrier, 0, true);
    arrive(0, false);
    barrier_pump(&world.barrier);
    old = world.index_request;
    arrive(1, false);
    barrier_on_raft_replaced(&world.barrier);
    barrier_pump(&world.barrier);
    cr_assert_neq(world.index_request, old);
    barrier_on_ready(&world.barrier, old, 0, 0);
    cr_assert_not(world.served[0], "the response to the old request must be ignored");
    barrier_on_ready(&world.barrier, world.index_request, 10, 0);
    cr_assert(world.served[0] && world.served[1]);
}

Test(barrier, applied_index_is_rechecked_after_storaged_restart)
{
    world_start(MS_READ_SAFE);
    barrier_on_store_opened(&world.barrier, 0, true);
    arrive(0, false);
    barrier_pump(&world.barrier);
    barrier_on_ready(&world.barrier, world.index_request, 15, 0);
    barrier_pump(&world.barrier);
    cr_assert_eq(world.wait_count, 1);
    barrier_on_store_replaced(&world.barrier);
    world.applied = 15; /* storaged applied the entries up to the read index before it died. */
    barrier_on_store_opened(&world.barrier, 0, false);
    cr_assert(world.served[0]);
}

Test(barrier, closing_the_store_requeues_reads)
{
    world_start(MS_READ_SAFE);
    barrier_on_store_opened(&world.barrier, 0, true);
    arrive(0, false);
    arrive(1, false);
    barrier_pump(&world.barrier);
    barrier_on_ready(&world.barrier, world.index_request, 15, 0);
    arrive(2, false);
    barrier_pump(&world.barrier);
    barrier_on_store_closed(&world.barrier);
    barrier_on_ready(&world.barrier, world.index_request, 15, 0);
    for (size_t i = 0; i < 3; i++) {
        cr_assert_not(world.served[i]);
    }
    world.applied = 20;
    barrier_on_store_opened(&world.barrier, 16, true);
    barrier_pump(&world.barrier);
    barrier_on_ready(&world.barrier, world.index_request, 18, 0);
    for (size_t i = 0; i < 3; i++) {
        cr_assert(world.served[i]);
    }
}

Test(barrier, send_is_retried_after_a_full_ring)
{
    world_start(MS_READ_SAFE);
    barrier_on_store_opened(&world.barrier, 0, true);
    world.can_send = false;
    arrive(0, false);
    barrier_pump(&world.barrier);
    cr_assert_eq(world.index_request_count, 0);
    world.can_send = true;
    barrier_pump(&world.barrier);
    cr_assert_eq(world.index_request_count, 1);
}

Test(barrier, unreadable_status_requires_read_index)
{
    world_start(MS_READ_SAFE);
    world.status.leader = 1;
    world.status.sole_voter = 1;
    world.has_status = false;
    barrier_on_store_opened(&world.barrier, 0, true);
    arrive(0, false);
    cr_assert_not(world.served[0]);
    barrier_remove(&world.ops[0]); /* Remove the read, as if its deadline had passed. */
    barrier_pump(&world.barrier);
    cr_assert_eq(world.index_request_count, 0);
}

/* ---- stores that wait for the index themselves ---- */

static void world_start_waiting(enum ms_read_mode mode)
{
    world_start(mode);
    world.barrier.port.store_waits = true;
    /*
     * With store_waits set, storaged does the waiting: it holds each read until the read's index is
     * applied. apid's read barrier must therefore release reads even if the applied index stays 0.
     */
    world.applied = 0;
}

Test(barrier, waiting_store_receives_the_index)
{
    world_start_waiting(MS_READ_SAFE);
    world.status.leader = 1;
    world.status.sole_voter = 1;
    world.status.member_count = 1;
    world.status.commit = 90;
    barrier_on_store_opened(&world.barrier, 40, true);
    {
        raft_index index = 0;

        cr_assert_eq(barrier_check(&world.barrier, false, &index), BARRIER_NOW);
        cr_assert_eq(index, 40, "expected the read floor");
        cr_assert_eq(barrier_check(&world.barrier, true, &index), BARRIER_NOW);
        cr_assert_eq(index, 0);
        world.status.member_count = 2;
        cr_assert_eq(barrier_check(&world.barrier, false, &index), BARRIER_NOW);
        cr_assert_eq(index, 90, "expected the commit index");
    }
    world.status.sole_voter = 0;
    arrive(0, false);
    barrier_pump(&world.barrier);
    cr_assert_eq(world.index_request_count, 1);
    barrier_on_ready(&world.barrier, world.index_request, 70, 0);
    cr_assert(world.served[0]);
    cr_assert_eq(world.ops[0].index, 70);
    cr_assert_eq(world.wait_count, 0);
}

Test(barrier, waiting_store_receives_the_index_on_open)
{
    world_start_waiting(MS_READ_SAFE);
    world.status.leader = 1;
    world.status.sole_voter = 1;
    world.status.member_count = 1;
    arrive(0, false);
    barrier_pump(&world.barrier);
    cr_assert_not(world.served[0]);
    barrier_on_store_opened(&world.barrier, 55, true);
    cr_assert(world.served[0]);
    cr_assert_eq(world.ops[0].index, 55);
}

/* Starts a follower whose first read index took 100 ms. Uses read 0. */
static void start_far_from_the_leader(void)
{
    world_start(MS_READ_SAFE);
    barrier_on_store_opened(&world.barrier, 0, true);
    arrive(0, false);
    barrier_pump(&world.barrier);
    world.now_ns += 100000000;
    barrier_on_ready(&world.barrier, world.index_request, 10, 0);
}

Test(barrier, requests_overlap_on_a_slow_network)
{
    uint64_t requests[4];

    start_far_from_the_leader();
    for (size_t i = 1; i <= 3; i++) {
        arrive(i, false);
        barrier_pump(&world.barrier);
        cr_assert_eq(world.index_request_count, i + 1);
        requests[i] = world.index_request;
    }
    barrier_on_ready(&world.barrier, requests[2], 10, 0);
    cr_assert(world.served[1] && world.served[2]);
    barrier_on_ready(&world.barrier, requests[1], 10, 0);
    cr_assert_not(world.served[3], "a read must not use an index that was requested before it");
    barrier_on_ready(&world.barrier, requests[3], 10, 0);
    cr_assert(world.served[3]);
}

Test(barrier, overlapping_requests_are_spaced_and_bounded)
{
    start_far_from_the_leader();
    for (unsigned step = 0; step < 200; step++) {
        if (step == 100) {
            cr_assert_lt(world.index_request_count, BARRIER_REQUESTS_MAX / 2);
        }
        world.now_ns += step < 100 ? 1 : 10000000;
        arrive(1, false);
        barrier_pump(&world.barrier);
        barrier_remove(&world.ops[1]);
    }
    cr_assert_eq(world.index_request_count, 1 + BARRIER_REQUESTS_MAX);
}
