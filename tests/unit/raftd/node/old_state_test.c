/*
 * Tests members that start with a state that is older than their log, as after a repair of the log.
 * Such a state may lack the member, or list an earlier member with the same id.
 */
#include "tests/unit/raftd/node/cluster_fixture.h"

/* Longer than a removed node keeps running. */
#define WAIT_TICKS 25

enum predecessor {
    NO_PREDECESSOR,
    NEVER_STARTED,
    HAS_RUN
};
enum start {
    WITHOUT_JOIN,
    RAFTD_ALONE,
    WITH_JOIN,
    AUTO_MEMBERSHIP,
    START_COUNT
};

static void rewind_state(struct fake_store *store, raft_index applied)
{
    store->applied = applied;
    store->conf = (struct fake_conf){0};
    for (raft_index index = 1; index <= applied; index++) {
        if (store->recorded[index].index == index) {
            store->conf = store->recorded[index];
        }
    }
}

/* Restarts a member with its state at `applied`, and lets it load its log. */
static void restart_at(struct cluster *cluster, node_id id, raft_index applied)
{
    struct world *world = cluster->worlds[id];

    cluster_kill_raftd(cluster, id);
    cluster_kill_store(cluster, id);
    rewind_state(&world->store, applied);
    cluster_start_node(cluster, id);
    for (unsigned i = 0; world->running_calls == 0; i++) {
        cr_assert_lt(i, 1000);
        (void)cluster_work(cluster, id);
    }
}

/* Restarts a member, and holds back its state machine before it lets the member catch up. */
static void assert_catches_up(struct cluster *cluster, node_id id, raft_index applied,
                              enum start start, raft_index join_index)
{
    struct world *world = cluster->worlds[id];

    world->first_start = start != RAFTD_ALONE;
    world->config.join = start >= WITH_JOIN;
    world->config.auto_membership = start == AUTO_MEMBERSHIP;
    world->config.join_index = start == AUTO_MEMBERSHIP ? join_index : 0;
    restart_at(cluster, id, applied);
    cluster->slow_apply[id] = true;
    cluster_tick(cluster, WAIT_TICKS);
    cluster->slow_apply[id] = false;
    cluster_tick(cluster, WAIT_TICKS);
    cr_assert_eq(world->removed_calls, 0, "member %ju, index %ju, start %d", (uintmax_t)id,
                 (uintmax_t)applied, start);
    cr_assert_eq(world->store.applied,
                 cluster->worlds[cluster_await_leader(cluster)]->store.applied);
}

/* Writes more than raftd applies at a time, so that a replay pauses at this point. */
static void write_filler(struct cluster *cluster)
{
    for (int i = 0; i < 45; i++) {
        cr_assert(api_propose_sized(cluster->worlds[1], 0, 200000));
        cluster_tick(cluster, 1);
    }
}

/* Adds member 4, and removes it again. Its replay pauses before or after the removal. */
static void add_predecessor(struct cluster *cluster, enum predecessor predecessor, bool is_before)
{
    cr_assert_eq(cluster_change(cluster, 1, MS_MEMBER_ADD_LEARNER, 4), MS_MEMBER_OK);
    if (predecessor == HAS_RUN) {
        struct world *world;

        cluster->size = 4;
        world = cluster_add_world(cluster, 4);
        world->config.join = 1;
        world->now = cluster->worlds[1]->now;
        cluster_start_node(cluster, 4);
        cluster_tick(cluster, WAIT_TICKS);
    }
    if (is_before) {
        write_filler(cluster);
    }
    cr_assert_eq(cluster_change(cluster, 1, MS_MEMBER_REMOVE, 4), MS_MEMBER_OK);
    if (predecessor == HAS_RUN) {
        world_destroy(cluster->worlds[4]);
        cluster->worlds[4] = NULL;
    }
    cluster_tick(cluster, 3);
    if (!is_before) {
        write_filler(cluster);
    }
}

/* Member 3 never learns of the last addition, so it reports member 4 as unknown or as removed. */
static void check_added_member(enum predecessor predecessor, bool pauses_before_removal)
{
    struct cluster *cluster = cluster_create(3);
    const struct fake_store *store;
    raft_index join_index;

    (void)cluster_await_leader(cluster);
    cluster_tick(cluster, WAIT_TICKS);
    if (predecessor != NO_PREDECESSOR) {
        add_predecessor(cluster, predecessor, pauses_before_removal);
    }
    cluster_isolate(cluster, 3, true);
    cr_assert_eq(cluster_change(cluster, 1, MS_MEMBER_ADD_LEARNER, 4), MS_MEMBER_OK);
    join_index = cluster->worlds[1]->store.applied;
    cluster_join(cluster, 4);
    cluster_tick(cluster, WAIT_TICKS);
    cluster->blocked[3][4] = cluster->blocked[4][3] = false;

    store = &cluster->worlds[4]->store;
    for (raft_index applied = 0; applied <= store->last; applied++) {
        /* Other entries leave the membership as it is. */
        const bool is_change = store->recorded[applied].index == applied;

        for (enum start start = 0; is_change && start < START_COUNT; start++) {
            assert_catches_up(cluster, 4, applied, start, join_index);
        }
    }
    cluster_destroy(cluster);
}

Test(node_old_state, added_member_catches_up)
{
    check_added_member(NO_PREDECESSOR, false);
}

Test(node_old_state, successor_of_a_member_that_never_started_catches_up)
{
    check_added_member(NEVER_STARTED, false);
    check_added_member(NEVER_STARTED, true);
}

Test(node_old_state, successor_of_a_member_that_has_run_catches_up)
{
    check_added_member(HAS_RUN, false);
    check_added_member(HAS_RUN, true);
}

Test(node_old_state, initial_member_catches_up)
{
    struct cluster *cluster = cluster_create(3);
    raft_index last;

    (void)cluster_await_leader(cluster);
    cluster_tick(cluster, WAIT_TICKS);
    last = cluster->worlds[1]->store.applied;
    for (node_id id = 1; id <= 3; id++) {
        for (raft_index applied = 0; applied <= last; applied++) {
            assert_catches_up(cluster, id, applied, WITHOUT_JOIN, 0);
            assert_catches_up(cluster, id, applied, RAFTD_ALONE, 0);
        }
    }
    cluster_destroy(cluster);
}

Test(node_old_state, interrupted_bootstrap_ends_with_a_leader)
{
    for (raft_index applied = 0; applied <= 3; applied++) {
        struct cluster *cluster = cluster_allocate(3);

        (void)cluster_add_world(cluster, 3);
        cluster_start_node(cluster, 3);
        cluster_settle(cluster);
        restart_at(cluster, 3, applied);
        (void)cluster_add_world(cluster, 1);
        cluster_start_node(cluster, 1);
        (void)cluster_await_leader(cluster);
        cluster_tick(cluster, 5);
        cluster_assert_equal(cluster);
        cluster_destroy(cluster);
    }
}

Test(node_old_state, removed_member_still_exits)
{
    struct cluster *cluster = cluster_create(3);
    struct world *world = cluster->worlds[3];
    raft_index removal;

    (void)cluster_await_leader(cluster);
    cluster_tick(cluster, WAIT_TICKS);
    cr_assert_eq(cluster_change(cluster, 1, MS_MEMBER_REMOVE, 3), MS_MEMBER_OK);
    removal = cluster->worlds[1]->store.applied;
    cluster_tick(cluster, WAIT_TICKS);
    for (raft_index applied = 0; applied < removal; applied++) {
        world->removed_calls = 0;
        restart_at(cluster, 3, applied);
        cluster_tick(cluster, WAIT_TICKS);
        cr_assert_eq(world->removed_calls, 1, "index %ju", (uintmax_t)applied);
    }
    cluster_destroy(cluster);
}
