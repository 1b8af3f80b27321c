/*
 * Tests zones and leader priorities on a cluster of nodes, with real health reports and elections.
 */
#include "raftd/leader/policy.h"
#include "tests/unit/raftd/node/cluster_fixture.h"

#define TIMEOUT 10u
#define STABLE  (LEADER_POLICY_STABLE_TIMEOUTS * TIMEOUT)

static struct cluster *cluster;

static void tear_down(void)
{
    cluster_destroy(cluster);
}

TestSuite(leader_priorities, .fini = tear_down);

/* The fixture keeps only the newest health report to each peer, and does not deliver it. */
static void deliver_report(node_id from, node_id to)
{
    struct fake_control *report = &cluster->worlds[from]->network.reports[to];
    const struct peers_events *events = &cluster->events[to];

    if (report->len_bytes > 0 && cluster_is_open(cluster, from, to)) {
        events->control_message(events->ctx, from, report->kind, report->data, report->len_bytes);
    }
    report->len_bytes = 0;
}

/* Advances the time. Every open connection is active, as the transport's pings would make it. */
static void pass(unsigned ticks)
{
    for (; ticks > 0; ticks--) {
        for (node_id from = 1; from <= cluster->size; from++) {
            for (node_id to = 1; to <= cluster->size; to++) {
                const bool is_open = cluster_is_open(cluster, from, to);

                cluster->worlds[from]->network.activity[to] = (struct peers_activity){
                    .is_incoming_active = is_open, .is_outgoing_active = is_open};
                cluster->worlds[from]->network.round_trip_us[to] = is_open ? 100 : 0;
                deliver_report(from, to);
            }
        }
        cluster_tick(cluster, 1);
    }
}

/* Starts a node for each letter in `zones`, and waits until the priorities have taken effect. */
static void start(const char *zones, const uint64_t *priorities)
{
    cluster = cluster_allocate(strlen(zones));
    for (node_id id = 1; id <= cluster->size; id++) {
        struct world *world = cluster_add_world(cluster, id);

        world->config.zone[0] = zones[id - 1];
        world->config.leader_priority = priorities[id - 1];
        cluster_start_node(cluster, id);
    }
    pass(3 * STABLE);
}

/* Returns the number of ticks until a node leads, or `limit` if it does not lead by then. */
static unsigned ticks_until_leader(node_id id, unsigned limit)
{
    unsigned ticks = 0;

    for (; ticks < limit && cluster_leader(cluster) != id; ticks++) {
        pass(1);
    }
    return ticks;
}

Test(leader_priorities, preferred_member_leads_and_the_transport_knows_the_zones)
{
    raft_term term;

    start("aab", (const uint64_t[]){1, 50, 100});
    cr_assert_eq(cluster_leader(cluster), 3);
    term = cluster_status(cluster, 3).term;
    cr_assert_eq(term, 3, "leadership must move once, and not by way of member 2");
    pass(4 * STABLE);
    cr_assert_eq(cluster_status(cluster, 3).term, term);
    cr_assert_eq(strcmp(cluster_status(cluster, 1).members[2].placement.zone, "b"), 0);
    cr_assert_not(cluster->worlds[1]->network.is_remote[2]);
    cr_assert(cluster->worlds[1]->network.is_remote[3]);
}

Test(leader_priorities, election_prefers_the_next_priority_and_the_flapping_member_waits_longer)
{
    start("abc", (const uint64_t[]){1, 50, 100});
    for (unsigned wait = STABLE; wait <= 4 * STABLE; wait *= 2) {
        unsigned ticks;

        cluster_isolate(cluster, 3, true);
        cr_assert_lt(ticks_until_leader(2, 2 * TIMEOUT), 2 * TIMEOUT);
        pass(3 * TIMEOUT);
        cr_assert_eq(cluster_status(cluster, 1).members[2].leader_backoff_s > 0, wait > STABLE);
        cluster_isolate(cluster, 3, false);
        ticks = ticks_until_leader(3, 2 * wait);
        cr_assert(ticks >= wait - 1 && ticks < wait + 2 * TIMEOUT, "%u ticks, not %u", ticks, wait);
        pass(TIMEOUT);
    }
}

Test(leader_priorities, member_that_reaches_no_quorum_is_not_given_leadership)
{
    start("aabbc", (const uint64_t[]){50, 1, 1, 1, 100});
    cluster_isolate(cluster, 5, true);
    pass(STABLE);
    cr_assert_eq(cluster_leader(cluster), 1);
    cluster->blocked[1][5] = cluster->blocked[5][1] = false;
    for (unsigned i = 0; i < 3 * STABLE; i++) {
        pass(1);
        cr_assert_eq(cluster_leader(cluster), 1);
    }
}

Test(leader_priorities, only_up_to_date_member_leads_despite_priority_0_and_then_hands_over)
{
    start("abc", (const uint64_t[]){100, 1, 0});
    cluster_isolate(cluster, 2, true);
    (void)cluster_propose(cluster, 1);
    pass(2);
    cluster_isolate(cluster, 2, false);
    cluster_isolate(cluster, 1, true);
    cr_assert_lt(ticks_until_leader(3, 4 * TIMEOUT), 4 * TIMEOUT);
    cr_assert_lt(ticks_until_leader(2, TIMEOUT), TIMEOUT);
}

Test(leader_priorities, requested_transfer_lasts_one_stability_period_every_time)
{
    start("abc", (const uint64_t[]){100, 1, 0});
    cr_assert_eq(cluster_change(cluster, 1, MS_MEMBER_TRANSFER, 3), MS_MEMBER_NOT_READY);
    for (int i = 0; i < 3; i++) {
        unsigned ticks;

        cr_assert_eq(cluster_change(cluster, 1, MS_MEMBER_TRANSFER, 0), MS_MEMBER_OK);
        cr_assert_eq(cluster_leader(cluster), 2);
        ticks = ticks_until_leader(1, 2 * STABLE);
        cr_assert(ticks >= STABLE - 2 && ticks < STABLE + TIMEOUT, "%u ticks", ticks);
        pass(TIMEOUT);
    }
}

Test(leader_priorities, leader_that_shuts_down_chooses_the_highest_priority)
{
    start("abc", (const uint64_t[]){100, 1, 2});
    raftd_node_drain(cluster->worlds[1]->node);
    raftd_node_begin_shutdown(cluster->worlds[1]->node, cluster->worlds[1]->now);
    cr_assert_leq(ticks_until_leader(3, TIMEOUT), 1);
    pass(3 * STABLE);
    cr_assert_eq(cluster_leader(cluster), 3, "a member that is stopping must not lead again");
}

static void cut(node_id a, node_id b)
{
    cluster->blocked[a][b] = cluster->blocked[b][a] = true;
    pass(STABLE);
}

Test(leader_priorities, leader_that_shuts_down_prefers_reach_to_priority)
{
    start("abcde", (const uint64_t[]){100, 50, 1, 2, 1});
    cut(2, 3);
    raftd_node_begin_shutdown(cluster->worlds[1]->node, cluster->worlds[1]->now);
    cr_assert_leq(ticks_until_leader(4, TIMEOUT), 1);
}

/* Checks that the impaired member 1 leads for as long as members 2 and 3 are cut off. */
static void expect_transfer_only_after_healing(void)
{
    for (unsigned i = 0; i < STABLE; i++) {
        pass(1);
        cr_assert_eq(cluster_leader(cluster), 1);
    }
    cluster->blocked[2][3] = cluster->blocked[3][2] = false;
    cr_assert_lt(ticks_until_leader(2, 3 * STABLE), 3 * STABLE);
}

Test(leader_priorities, stalled_leader_keeps_serving_followers_that_only_it_reaches)
{
    uint64_t op;

    start("abc", (const uint64_t[]){100, 2, 1});
    cut(2, 3);
    cluster->stalled[1] = true;
    (void)cluster_propose(cluster, 1);
    pass(3 * TIMEOUT);
    op = cluster_propose(cluster, 3);
    pass(3);
    cr_assert_eq(cluster_count_op(cluster, 3, op), 1);
    expect_transfer_only_after_healing();
}

Test(leader_priorities, leader_with_low_space_keeps_followers_that_only_it_reaches)
{
    const struct ms_log_space space = {.level = MS_LOG_SPACE_LOW};

    start("abc", (const uint64_t[]){100, 2, 1});
    cut(2, 3);
    cr_assert_eq(ms_link_send(&cluster->worlds[1]->store.log, MS_IPC_LOG_SPACE, &space), MS_OK);
    ms_link_flush(&cluster->worlds[1]->store.log);
    expect_transfer_only_after_healing();
}

static void fill_engine(node_id id, bool is_full)
{
    ms_status_set(&cluster->worlds[id]->page->storaged.cannot_apply, is_full);
}

Test(leader_priorities, leader_that_cannot_apply_gives_way_only_to_a_member_that_can)
{
    raft_term term;

    start("abc", (const uint64_t[]){100, 2, 1});
    term = cluster_status(cluster, 1).term;
    fill_engine(2, true);
    fill_engine(3, true);
    pass(TIMEOUT);
    fill_engine(1, true);
    pass(15 * TIMEOUT);
    cr_assert_eq(cluster_status(cluster, 1).term, term);

    fill_engine(3, false);
    pass(15 * TIMEOUT);
    cr_assert_eq(cluster_leader(cluster), 3);
    cr_assert_eq(cluster_status(cluster, 3).term, term + 1);
}

/* Leaves a member the space for 0: everything, 1: deletes, 2: its log alone. */
static void impair(node_id id, unsigned level)
{
    const struct ms_log_space space = {.level = level == 1 ? MS_LOG_SPACE_LOW : MS_LOG_SPACE_OK};

    cr_assert_eq(ms_link_send(&cluster->worlds[id]->store.log, MS_IPC_LOG_SPACE, &space), MS_OK);
    ms_link_flush(&cluster->worlds[id]->store.log);
    fill_engine(id, level == 2);
}

static void expect_least_impaired_leader(node_id members)
{
    for (unsigned code = 0; code < (members == 3 ? 27U : 9U); code++) {
        const unsigned levels[] = {0, code % 3, code / 3 % 3, code / 9};
        raft_term term;
        node_id leader;

        for (node_id id = 1; id <= members; id++) {
            impair(id, levels[id]);
        }
        pass(25 * TIMEOUT);
        leader = cluster_leader(cluster);
        cr_assert_neq(leader, 0, "case %u", code);
        for (node_id id = 1; id <= members; id++) {
            cr_assert_leq(levels[leader], levels[id], "case %u", code);
        }
        term = cluster_status(cluster, leader).term;
        pass(12 * TIMEOUT);
        cr_assert_eq(cluster_status(cluster, leader).term, term, "case %u", code);
    }
}

Test(leader_priorities, leadership_settles_on_the_member_with_the_most_space)
{
    start("abc", (const uint64_t[]){1, 1, 1});
    expect_least_impaired_leader(3);
}

Test(leader_priorities, leadership_settles_on_the_member_with_the_most_space_without_a_voter)
{
    start("abc", (const uint64_t[]){2, 2, 1});
    cluster_isolate(cluster, 3, true);
    expect_least_impaired_leader(2);
}

/* Returns the leader after member 3 has caught up, for which member 1 has to send a snapshot. */
static node_id catch_up_despite(unsigned unreadable_snapshots)
{
    struct fake_store *store;

    start("abc", (const uint64_t[]){100, 2, 1});
    store = &cluster->worlds[1]->store;
    cluster_isolate(cluster, 3, true);
    (void)cluster_propose(cluster, 1);
    pass(1);
    store_make_snapshot(store, 0);
    cluster_kill_raftd(cluster, 1); /* Clears its cache of entries. */
    cluster_restart_raftd(cluster, 1);
    pass(3 * STABLE);
    cr_assert_eq(cluster_leader(cluster), 1);

    store->unreadable_snapshots = unreadable_snapshots;
    cluster_isolate(cluster, 3, false);
    pass(2 * TIMEOUT);
    cr_assert_lt(store->unreadable_snapshots, unreadable_snapshots);
    cr_assert_eq(cluster->worlds[3]->store.applied, store->applied);
    return cluster_leader(cluster);
}

Test(leader_priorities, leader_that_cannot_read_its_snapshots_gives_way)
{
    cr_assert_eq(catch_up_despite(UINT32_MAX), 2);
}

Test(leader_priorities, one_unreadable_snapshot_causes_no_transfer)
{
    cr_assert_eq(catch_up_despite(1), 1);
}
