/*
 * Tests storaged restarts, raftd restarts and IPC protocol violations.
 */
#include "tests/unit/raftd/node/fixture.h"

/* Restarts raftd with a membership change at the end of its log. Returns the entry's index. */
static raft_index restart_with_change(struct world *world, const uint8_t *data, size_t len_bytes)
{
    const struct ms_ipc_entry change = {.index = world->store.last + 1,
                                        .term = world->store.hard.term,
                                        .type = MS_ENTRY_CONF_CHANGE,
                                        .len_bytes = (uint32_t)len_bytes};

    raftd_node_destroy(world->node);
    store_put_entry(&world->store, &change, data);
    world_create_node(world);
    world_start_store(world);
    return change.index;
}

/*
 * The log must contain a configuration record for every membership change, even for a change that
 * has no effect. Otherwise, a rebuild of the state machine would stop at that change.
 */
Test(node_restart, change_without_effect_is_recorded_too)
{
    const struct raft_conf_change remove_last_voter = {
        .v1 = true, .count = 1, .changes = {{.type = RAFT_REMOVE_MEMBER, .id = 1}}};
    struct world *world = world_create_leader();
    struct fake_store *store = &world->store;
    struct ms_conf_state conf;
    uint8_t data[64];
    size_t len_bytes;
    raft_index index;

    cr_assert_eq(raft_conf_change_encode(&remove_last_voter, data, sizeof(data), &len_bytes),
                 MS_OK);
    index = restart_with_change(world, data, len_bytes);
    world_settle(world);
    cr_assert_gt(store->applied, index);
    cr_assert_eq(store->conf.index, index);
    cr_assert_eq(ms_conf_state_decode(store->conf.bytes, store->conf.len_bytes, &conf), MS_OK);
    cr_assert_eq(conf.member_count, 1);
    cr_assert_eq(world_status(world).member_count, 1);
    world_destroy(world);
}

Test(node_restart, change_in_an_unknown_format_stops_the_node)
{
    static const uint8_t unknown[4] = {0xff, 0xff, 0xff, 0xff};
    struct world *world = world_create_leader();
    const raft_index index = restart_with_change(world, unknown, sizeof(unknown));

    cr_assert_eq(world_try_settle(world), MS_EVERSION);
    cr_assert_lt(world->store.applied, index);
    world_destroy(world);
}

/* ---- storaged restarts ---- */

Test(node_restart, unacknowledged_entries_are_resent)
{
    struct world *world = world_create_leader();

    api_propose(world, 5);
    world_run_ok(world);
    world_kill_store(world); /* No entry has been written yet. */
    world_start_store(world);
    world_settle(world);
    cr_assert_eq(world->store.applied, 7);
    cr_assert_eq(world_status(world).term, 2, "raftd kept its role");
    world_destroy(world);
}

Test(node_restart, entries_covered_by_log_state_are_not_resent)
{
    struct world *world = world_create_leader();
    struct ms_ipc_message message;
    struct ms_log_append body;

    for (unsigned i = 0; i < 3; i++) {
        api_propose(world, 2);
        world_run_ok(world);
    }
    /* Write two records without acknowledging them. */
    cr_assert_eq(store_write(&world->store, 2), 2);
    cr_assert_eq(world->store.last, 6);
    world_kill_store(world);
    world_start_store(world);
    world_run_ok(world);
    cr_assert_eq(ms_link_receive(&world->store.log, &message), MS_OK);
    cr_assert_eq(message.type, MS_IPC_LOG_APPEND);
    memcpy(&body, message.body, sizeof(body));
    cr_assert_eq(body.seq, 1, "numbers count from 1 on a new link");
    cr_assert_eq(body.first_index, 7);
    cr_assert_eq(body.count, 2);
    world_settle(world);
    cr_assert_eq(world->store.applied, 8);
    world_destroy(world);
}

Test(node_restart, partly_durable_batch_resumes_after_durable_part)
{
    struct world *world = world_create_leader();

    /*
     * Propose one batch of commands that is too large to fit in a single log record on this IPC
     * ring.
     */
    for (unsigned i = 0; i < 20; i++) {
        cr_assert(api_propose_sized(world, 0, 8192));
    }
    world_run_ok(world);
    cr_assert_eq(store_write(&world->store, 1), 1);
    cr_assert(world->store.last > 2 && world->store.last < 22);
    world_kill_store(world);
    world_start_store(world);
    world_settle(world);
    cr_assert_eq(world->store.applied, 22);
    for (uint64_t op = 1; op <= 20; op++) {
        cr_assert_eq(store_op(&world->store, op + 2), op);
    }
    world_destroy(world);
}

Test(node_restart, ack_sent_before_crash_is_processed)
{
    struct world *world = world_create_leader();

    api_propose(world, 1);
    world_run_ok(world);
    cr_assert_eq(store_write(&world->store, 10), 1);
    store_send_durable(&world->store);
    /* The node reads the remaining messages from storaged before it closes the link. */
    world_kill_store(world);
    world_run_ok(world);
    cr_assert_eq(ms_status_page_commit(world->page), 3);
    world_destroy(world);
}

Test(node_restart, committed_entries_that_were_not_applied_are_sent_again)
{
    struct world *world = world_create_leader();

    for (unsigned i = 0; i < 4; i++) {
        api_propose(world, 2);
        world_run_ok(world);
        cr_assert_eq(store_write(&world->store, 10), 1);
        store_send_durable(&world->store);
        world_run_ok(world);
    }
    /* Apply two of four messages without acknowledging them. */
    cr_assert_eq(store_apply(&world->store, 2), 2);
    cr_assert_eq(world->store.applied, 6);
    world_kill_store(world);
    world_start_store(world);
    world_settle(world);
    cr_assert_eq(world->store.applied, 10);
    world_destroy(world);
}

Test(node_restart, status_page_names_the_entries_sent_for_applying)
{
    struct world *world = world_create_leader();

    api_propose(world, 2);
    world_run_ok(world);
    cr_assert_eq(world_status(world).applying, 2, "the new entries are not durable yet");
    cr_assert_eq(store_write(&world->store, 10), 1);
    store_send_durable(&world->store);
    world_run_ok(world);
    cr_assert_eq(world_status(world).applying, 4);
    cr_assert_eq(world->store.applied, 2);
    world_destroy(world);
}

/*
 * After a restart, storaged replays its own log up to the index that raftd has published on
 * the shared status page. storaged can therefore apply entries that raftd has not yet sent it in
 * APPLY_ENTRIES messages.
 */
Test(node_restart, restarted_storaged_may_be_ahead_of_sent_entries)
{
    struct world *world = world_create_leader();

    api_propose(world, 3);
    world_run_ok(world);
    cr_assert_eq(store_write(&world->store, 10), 1);
    store_send_durable(&world->store);
    world_run_ok(world);
    world_kill_store(world);
    world->store.applied = 5;
    world_start_store(world);
    world_settle(world);
    cr_assert_eq(world->store.applied, 5);
    api_propose(world, 1);
    world_settle(world);
    cr_assert_eq(world->store.applied, 6);
    world_destroy(world);
}

Test(node_restart, proposals_are_accepted_while_storaged_is_down)
{
    struct world *world = world_create_leader();

    world_kill_store(world);
    for (unsigned i = 0; i < 10; i++) {
        api_propose(world, 10);
        world_tick(world, 100);
    }
    cr_assert_eq(world_status(world).role, MS_RAFT_LEADER);
    cr_assert_eq(world_status(world).last_index, 102);
    cr_assert_eq(world_status(world).commit, 2);
    api_read(world, 0, 1);
    world_run_ok(world);
    cr_assert_eq(api_expect_read(world, 0, 1).index, 2);
    world_start_store(world);
    world_settle(world);
    cr_assert_eq(world->store.applied, 102);
    world_destroy(world);
}

Test(node_restart, new_link_works_without_peer_down)
{
    struct world *world = world_create_leader();

    api_propose(world, 3);
    world_run_ok(world);
    cr_assert_eq(store_write(&world->store, 10), 1);
    store_send_durable(&world->store);
    world_start_store(world);
    world_settle(world);
    cr_assert_eq(world->store.applied, 5);
    world_destroy(world);
}

/* ---- raftd restarts ---- */

static void restart_raftd(struct world *world)
{
    raftd_node_destroy(world->node);
    world->ready_calls = 0;
    world_create_node(world);
    world_start_store(world);
    world_link_api(world, 0);
}

Test(node_restart, raftd_leads_again_at_once)
{
    struct world *world = world_create_leader();

    api_propose(world, 3);
    world_settle(world);
    restart_raftd(world);
    world_settle(world);
    cr_assert_eq(world->ready_calls, 1);
    cr_assert_eq(world_status(world).role, MS_RAFT_LEADER);
    cr_assert_eq(world_status(world).term, 3);
    cr_assert_eq(world_status(world).sole_voter, 1);
    cr_assert_eq(strcmp(world_status(world).members[0].peer_url, "http://127.0.0.1:9021"), 0);
    cr_assert_eq(world->store.applied, 6);
    world_destroy(world);
}

Test(node_restart, raftd_loads_unapplied_entries)
{
    struct world *world = world_create_leader();

    for (unsigned i = 0; i < 5; i++) {
        api_propose(world, 9);
        world_run_ok(world);
    }
    cr_assert_eq(store_write(&world->store, 10), 5);
    restart_raftd(world);
    world_settle(world);
    cr_assert_eq(world->store.applied, 2 + 45 + 1);
    for (uint64_t op = 1; op <= 45; op++) {
        cr_assert_eq(store_op(&world->store, op + 2), op);
    }
    world_destroy(world);
}

/* Applied entries are committed, even if the commit index in the log is older. */
Test(node_restart, applied_index_counts_as_committed)
{
    struct world *world = world_create_leader();

    api_propose(world, 3);
    world_settle(world);
    cr_assert_eq(world->store.applied, 5);
    cr_assert_eq(world->store.hard.commit, 2);
    restart_raftd(world);
    world_run_ok(world);
    cr_assert_eq(world_status(world).commit, 5);
    world_settle(world);
    cr_assert_eq(world->store.hard.commit, 5);
    world_destroy(world);
}

Test(node_restart, storaged_crash_restarts_loading)
{
    struct world *world = world_create_leader();

    api_propose(world, 30);
    world_run_ok(world);
    cr_assert_eq(store_write(&world->store, 10), 1);
    restart_raftd(world);
    world_run_ok(world);
    /* Respond to only the first of several LOG_READ requests. */
    cr_assert_eq(store_apply(&world->store, 1), 1);
    world_run_ok(world);
    cr_assert_eq(world->ready_calls, 0);
    world_kill_store(world);
    world_run_ok(world);
    world_start_store(world);
    world_settle(world);
    cr_assert_eq(world->store.applied, 33);
    world_destroy(world);
}

Test(node_restart, interrupted_bootstrap_resumes)
{
    struct world *world = world_create();

    world_create_node(world);
    world_start_store(world);
    world_run_ok(world);
    cr_assert_eq(store_write(&world->store, 10), 1);
    restart_raftd(world);
    world_settle(world);
    cr_assert_eq(world->store.conf.index, 1);
    cr_assert_eq(world_status(world).role, MS_RAFT_LEADER);
    cr_assert_eq(world_status(world).member_count, 1);
    world_destroy(world);
}

/*
 * The hard state is written after the entries, so after a crash its term can be older than the last
 * entry's term. raftd must then use the entry's term.
 */
Test(node_restart, term_of_the_last_entry_counts_if_the_hard_state_is_older)
{
    struct world *world = world_create_leader();

    api_propose(world, 1);
    world_settle(world);
    cr_assert_eq(store_term(&world->store, world->store.last), 2);
    world->store.hard = (struct ms_hard_state){.term = 1, .commit = 1};
    restart_raftd(world);
    world_run_ok(world);
    world_settle(world);
    cr_assert_eq(world_status(world).term, 3);
    cr_assert_eq(world->store.hard.term, 3);
    cr_assert_eq(world->store.applied, 4);
    world_destroy(world);
}

/* ---- IPC protocol violations ---- */

static void assert_reported(struct world *world, enum ms_role role, enum ms_link_kind kind)
{
    world_run_ok(world);
    cr_assert_eq(world->reports, 1);
    cr_assert_eq(world->reported.peer_role, (uint32_t)role);
    cr_assert_eq(world->reported.kind, (uint32_t)kind);
}

/* Asserts that the node works again after storaged restarts, and destroys the fixture. */
static void assert_recovers(struct world *world)
{
    world_kill_store(world);
    world_start_store(world);
    world_link_api(world, 0);
    api_propose(world, 1);
    world_settle(world);
    cr_assert_eq(world->store.applied, world->store.last);
    cr_assert_eq(store_op(&world->store, world->store.last), world->next_op - 1);
    world_destroy(world);
}

Test(node_restart, ack_for_unsent_record_is_reported)
{
    struct world *world = world_create_leader();
    struct ms_log_durable body = {.seq = 1000};

    cr_assert_eq(ms_link_send(&world->store.log, MS_IPC_LOG_DURABLE, &body), MS_OK);
    assert_reported(world, MS_ROLE_STORAGED, MS_LINK_RAFT_LOG);
    assert_recovers(world);
}

Test(node_restart, applied_beyond_what_was_sent_is_reported)
{
    struct world *world = world_create_leader();
    struct ms_apply_done body = {.applied = 1000};

    cr_assert_eq(ms_link_send(&world->store.apply, MS_IPC_APPLY_DONE, &body), MS_OK);
    assert_reported(world, MS_ROLE_STORAGED, MS_LINK_RAFT_APPLY);
    assert_recovers(world);
}

Test(node_restart, log_that_lost_durable_entries_is_reported)
{
    struct world *world = world_create_leader();

    api_propose(world, 3);
    world_settle(world);
    world_kill_store(world);
    world->store.last = 4;
    world_start_store(world);
    assert_reported(world, MS_ROLE_STORAGED, MS_LINK_RAFT_LOG);
    world->store.last = 5;
    assert_recovers(world);
}

Test(node_restart, state_machine_that_lost_entries_is_reported)
{
    struct world *world = world_create_leader();

    api_propose(world, 3);
    world_settle(world);
    world_kill_store(world);
    world->store.applied = 4;
    world_start_store(world);
    assert_reported(world, MS_ROLE_STORAGED, MS_LINK_RAFT_APPLY);
    world->store.applied = 5;
    assert_recovers(world);
}

Test(node_restart, second_log_state_is_reported)
{
    struct world *world = world_create_leader();

    store_send_log_state(&world->store);
    assert_reported(world, MS_ROLE_STORAGED, MS_LINK_RAFT_LOG);
    assert_recovers(world);
}

Test(node_restart, unrequested_entries_are_reported)
{
    struct world *world = world_create_leader();
    struct ms_log_entries body = {.request = 1, .first_index = 1};

    cr_assert_eq(ms_link_send(&world->store.apply, MS_IPC_LOG_ENTRIES, &body), MS_OK);
    assert_reported(world, MS_ROLE_STORAGED, MS_LINK_RAFT_APPLY);
    assert_recovers(world);
}

Test(node_restart, proposal_without_a_command_is_reported)
{
    struct world *world = world_create_leader();

    cr_assert(api_propose_sized(world, 0, 8));
    assert_reported(world, MS_ROLE_APID, MS_LINK_API_RAFT);
    assert_recovers(world);
}

Test(node_restart, unexpected_link_is_rejected)
{
    struct world *world = world_create_leader();
    struct ms_link link;

    ms_link_init_closed(&link);
    link.info.kind = MS_LINK_API_RAFT;
    link.info.peer_instance = MS_API_WORKERS_MAX;
    cr_assert_eq(raftd_node_attach_link(world->node, &link, world->now, &world->err), MS_EPROTO);
    world_destroy(world);
}
