/*
 * Tests for flow control and limits (Raft thesis 10.2.1), and for invalid input from peers and
 * storage.
 */
#include "tests/unit/raftd/core/fixture.h"

static struct fixture f;

/* Starts all nodes and elects node 1. */
static void start(void)
{
    fixture_start_all(&f);
    fixture_elect(&f, 1);
}

Test(raft_limits, uncommitted_payload_is_bounded_and_freed_by_applying)
{
    fixture_prepare(&f, 3);
    f.nodes[0].options.max_uncommitted_bytes = 10;
    start();
    fixture_isolate(&f, 1, true);
    cr_assert_eq(fixture_propose(&f, 1, "123456789012345"), MS_OK,
                 "the first proposal may exceed the limit");
    cr_assert_eq(fixture_propose(&f, 1, "1"), MS_EDROPPED);
    cr_assert_eq(fixture_status(&f, 1).last_index, 2);
    cr_assert_eq(fixture_propose(&f, 1, ""), MS_OK,
                 "an empty proposal must not count against the limit");
    fixture_run(&f);
    fixture_isolate(&f, 1, false);
    fixture_tick(&f, 1, 1);
    fixture_run(&f);
    cr_assert_eq(fixture_status(&f, 1).applied, 3);
    cr_assert_eq(fixture_propose(&f, 1, "1234567890"), MS_OK);
    fixture_fini(&f);
}

Test(raft_limits, dropped_batch_leaves_no_pending_conf_change)
{
    static const uint8_t add[] = {0x08, 0x00, 0x12, 0x04, 0x08, 0x00, 0x10, 0x09};
    struct raft_entry batch[] = {
        {.data = "xxxxxxxxxxxxxxxx", .len_bytes = 16},
        {.type = RAFT_ENTRY_CONF_CHANGE_V2, .data = add, .len_bytes = sizeof(add)},
    };

    fixture_prepare(&f, 3);
    f.nodes[0].options.max_uncommitted_bytes = 10;
    start();
    fixture_isolate(&f, 1, true);
    cr_assert_eq(fixture_propose(&f, 1, "12345678901"), MS_OK);
    cr_assert_eq(raft_propose(f.nodes[0].raft, batch, 2), MS_EDROPPED);
    fixture_isolate(&f, 1, false);
    fixture_tick(&f, 1, 1);
    fixture_run(&f);
    cr_assert_eq(raft_propose(f.nodes[0].raft, &batch[1], 1), MS_OK);
    fixture_run(&f);
    cr_assert_eq(f.nodes[0].conf.voters.count, 4,
                 "the dropped change must not block the next change");
    fixture_fini(&f);
}

/* Returns the number of entries in the queued MsgApps for a node. */
static size_t queued_entries(node_id to)
{
    size_t count = 0;

    for (size_t i = 0; i < f.queued; i++) {
        count += f.queue[i].to == to ? f.queue[i].entries.count : 0;
    }
    return count;
}

Test(raft_limits, repeated_probe_carries_no_entries_and_recovers_from_a_loss)
{
    struct raft_message response = {.type = RAFT_MSG_HEARTBEAT_RESP, .from = 2, .to = 1};

    fixture_prepare(&f, 3);
    start();
    response.term = fixture_status(&f, 1).term;
    cr_assert_eq(raft_report_unreachable(f.nodes[0].raft, 2), MS_OK);
    cr_assert_eq(fixture_propose(&f, 1, "large"), MS_OK);
    for (int i = 0; i < 5; i++) {
        cr_assert_eq(raft_step(f.nodes[0].raft, &response), MS_OK);
    }
    fixture_flush(&f, 1);
    cr_assert_eq(fixture_count(&f, RAFT_MSG_APP, 2), 6);
    cr_assert_eq(queued_entries(2), 1);
    fixture_run(&f);

    cr_assert_eq(raft_report_unreachable(f.nodes[0].raft, 2), MS_OK);
    fixture_isolate(&f, 2, true);
    cr_assert_eq(fixture_propose(&f, 1, "lost"), MS_OK);
    fixture_run(&f);
    fixture_isolate(&f, 2, false);
    fixture_tick(&f, 1, 1);
    fixture_run(&f);
    cr_assert_eq(fixture_status(&f, 2).last_index, 2, "an empty probe must not open the window");
    fixture_tick(&f, 1, 1);
    fixture_run(&f);
    cr_assert_eq(fixture_status(&f, 2).applied, 3);
    fixture_fini(&f);
}

/* A follower responds to a MsgApp of an earlier term with its own term and the index 0. */
Test(raft_limits, response_to_an_earlier_term_does_not_affect_the_probe)
{
    struct raft_message stale = {.type = RAFT_MSG_APP_RESP, .from = 2, .to = 1};
    struct raft_message response = {.type = RAFT_MSG_HEARTBEAT_RESP, .from = 2, .to = 1};

    fixture_prepare(&f, 3);
    start();
    fixture_elect(&f, 3);
    /* Node 1 starts a new term, and its first probe does not reach node 2. */
    fixture_isolate(&f, 2, true);
    fixture_elect(&f, 1);
    fixture_isolate(&f, 2, false);
    stale.term = response.term = fixture_status(&f, 1).term;
    for (int i = 0; i < 2; i++) {
        cr_assert_eq(raft_step(f.nodes[0].raft, &stale), MS_OK);
        cr_assert_eq(raft_step(f.nodes[0].raft, &response), MS_OK);
    }
    fixture_flush(&f, 1);
    cr_assert_eq(fixture_progress(&f, 1, 2).state, RAFT_PROGRESS_PROBE);
    cr_assert_eq(fixture_count(&f, RAFT_MSG_APP, 2), 2);
    cr_assert_eq(queued_entries(2), 0, "the entries of the first probe must not be sent again");
    fixture_fini(&f);
}

Test(raft_limits, inflight_limit_of_one_peer_does_not_affect_the_others)
{
    fixture_prepare(&f, 3);
    start();
    raft_limit_inflight(f.nodes[0].raft, 2, 20);
    for (int i = 0; i < 5; i++) {
        cr_assert_eq(fixture_propose(&f, 1, "1234567890"), MS_OK);
    }
    fixture_flush(&f, 1);
    cr_assert_eq(queued_entries(2), 2);
    cr_assert_eq(queued_entries(3), 5);
    fixture_run(&f);
    cr_assert_eq(fixture_status(&f, 2).applied, 6);
    fixture_fini(&f);
}

Test(raft_limits, inflight_byte_limit_pauses_replication)
{
    fixture_prepare(&f, 3);
    f.nodes[0].options.max_message_bytes = 20;
    f.nodes[0].options.max_inflight_bytes = 20;
    start();
    for (int i = 0; i < 5; i++) {
        cr_assert_eq(fixture_propose(&f, 1, "1234567890"), MS_OK);
    }
    cr_assert_eq(fixture_progress(&f, 1, 2).inflight_messages, 2);
    cr_assert(fixture_progress(&f, 1, 2).inflight_full);
    cr_assert(fixture_progress(&f, 1, 2).paused);
    fixture_run(&f);
    cr_assert_eq(fixture_progress(&f, 1, 2).match, 6);
    cr_assert_eq(fixture_progress(&f, 1, 2).inflight_messages, 0);
    fixture_fini(&f);
}

Test(raft_limits, messages_respect_max_message_bytes)
{
    fixture_prepare(&f, 3);
    f.nodes[0].options.max_message_bytes = 40;
    start();
    fixture_isolate(&f, 3, true);
    for (int i = 0; i < 100; i++) {
        cr_assert_eq(fixture_propose(&f, 1, "1234567890"), MS_OK);
        fixture_run(&f);
    }
    fixture_isolate(&f, 3, false);
    cr_assert_eq(raft_report_unreachable(f.nodes[0].raft, 3), MS_OK);
    fixture_tick(&f, 1, 1);
    while (fixture_progress(&f, 1, 3).match < 101) {
        size_t before = fixture_count(&f, RAFT_MSG_APP, 3);

        fixture_flush(&f, 1);
        for (size_t i = 0; i < f.queued; i++) {
            cr_assert_leq(f.queue[i].entries.count, 2,
                          "at most two 16-byte entries fit into a message");
        }
        cr_assert_leq(fixture_count(&f, RAFT_MSG_APP, 3) - before, RAFT_APPEND_BURST + 1,
                      "one event causes a bounded burst");
        cr_assert_gt(f.queued, 0);
        (void)fixture_deliver(&f, 0);
        fixture_flush(&f, 2);
        fixture_flush(&f, 3);
    }
    fixture_fini(&f);
}

Test(raft_limits, one_entry_per_message_if_the_size_is_0)
{
    fixture_prepare(&f, 3);
    f.nodes[0].options.max_message_bytes = 0;
    start();
    fixture_isolate(&f, 2, true);
    cr_assert_eq(fixture_propose(&f, 1, "a"), MS_OK);
    cr_assert_eq(fixture_propose(&f, 1, "b"), MS_OK);
    fixture_run(&f);
    cr_assert_eq(fixture_status(&f, 3).commit, 3);
    fixture_fini(&f);
}

/* Returns a MsgApp from node 2 to node 1 that carries one entry. */
static struct raft_message append_one(struct raft_entry *entry)
{
    return (struct raft_message){.type = RAFT_MSG_APP,
                                 .to = 1,
                                 .from = 2,
                                 .term = 1,
                                 .index = entry->index - 1,
                                 .log_term = entry->index > 1,
                                 .entries = {.entries = entry, .count = 1}};
}

Test(raft_limits, unstable_bytes_are_bounded)
{
    struct raft_entry entry = {.term = 1, .index = 1, .data = "12345", .len_bytes = 5};
    struct raft_message message = append_one(&entry);

    fixture_prepare(&f, 3);
    f.nodes[0].options.max_unstable_bytes = 8;
    fixture_start_all(&f);
    cr_assert_eq(raft_step(f.nodes[0].raft, &message), MS_OK);
    entry.index = 2;
    message = append_one(&entry);
    cr_assert_eq(raft_step(f.nodes[0].raft, &message), MS_EFULL);
    cr_assert_eq(fixture_status(&f, 1).last_index, 1);
    fixture_flush(&f, 1);
    cr_assert_eq(raft_step(f.nodes[0].raft, &message), MS_OK,
                 "the append must succeed once the earlier entry is stable");
    cr_assert_eq(fixture_status(&f, 1).last_index, 2);
    fixture_fini(&f);
}

Test(raft_limits, outbox_is_bounded)
{
    int rc = MS_OK;
    size_t ticks = 0;

    fixture_prepare(&f, 3);
    start();
    while (rc == MS_OK && ticks < RAFT_OUTBOX_MAX) {
        rc = raft_tick(f.nodes[0].raft);
        ticks++;
    }
    cr_assert_eq(rc, MS_EFULL);
    fixture_isolate(&f, 1, true);
    cr_assert(fixture_ready(&f, &f.nodes[0]), "a full outbox must still be drainable");
    cr_assert_eq(raft_tick(f.nodes[0].raft), MS_OK);
    fixture_fini(&f);
}

Test(raft_limits, members_are_bounded)
{
    struct raft_conf_state conf;
    struct raft_conf_change change = {.count = 1};

    fixture_prepare(&f, 1);
    fixture_start_all(&f);
    for (node_id id = 2; id <= RAFT_MEMBERS_MAX; id++) {
        change.changes[0] = (struct raft_change){RAFT_ADD_LEARNER, id};
        cr_assert_eq(raft_apply_conf_change(f.nodes[0].raft, &change, &conf), MS_OK);
    }
    cr_assert_eq(conf.learners.count, RAFT_MEMBERS_MAX - 1);
    change.changes[0].id = RAFT_MEMBERS_MAX + 1;
    cr_assert_eq(raft_apply_conf_change(f.nodes[0].raft, &change, &conf), MS_EINVAL);
    cr_assert_str_eq(raft_conf_change_reason(f.nodes[0].raft), "too many members");
    fixture_fini(&f);
}

Test(raft_limits, forwarding_can_be_forbidden)
{
    fixture_prepare(&f, 3);
    f.nodes[1].options.disable_proposal_forwarding = true;
    start();
    cr_assert_eq(fixture_propose(&f, 2, "x"), MS_EDROPPED);
    cr_assert_eq(fixture_propose(&f, 3, "y"), MS_OK);
    fixture_run(&f);
    cr_assert_eq(fixture_status(&f, 1).commit, 2);
    fixture_fini(&f);
}

/* ---- snapshots ---- */

/* Brings the cluster to the point where leader 1 has just sent a snapshot to node 3. */
static void need_snapshot(void)
{
    fixture_prepare(&f, 3);
    start();
    fixture_isolate(&f, 3, true);
    cr_assert_eq(fixture_propose(&f, 1, "x"), MS_OK);
    fixture_run(&f);
    fixture_compact(&f.nodes[0], 2);
    cr_assert_eq(raft_report_unreachable(f.nodes[0].raft, 3), MS_OK);
    fixture_isolate(&f, 3, false);
    fixture_tick(&f, 1, 1);
    fixture_flush(&f, 1);
    while (fixture_progress(&f, 1, 3).state != RAFT_PROGRESS_SNAPSHOT) {
        cr_assert_gt(f.queued, 0);
        (void)fixture_deliver(&f, 0);
        for (node_id id = 1; id <= 3; id++) {
            fixture_flush(&f, id);
        }
    }
}

Test(raft_limits, 7_snapshot_catches_up_a_lagging_member)
{
    need_snapshot();
    fixture_run(&f);
    cr_assert_eq(fixture_progress(&f, 1, 3).state, RAFT_PROGRESS_REPLICATE);
    cr_assert_eq(fixture_status(&f, 3).commit, 2);
    cr_assert_eq(fixture_status(&f, 3).applied, 2);
    fixture_fini(&f);
}

Test(raft_limits, 7_failed_snapshot_is_sent_again)
{
    need_snapshot();
    fixture_isolate(&f, 3, true);
    while (f.queued > 0) { /* Drop the queued snapshot message. */
        f.queued--;
        raft_message_release(&f.nodes[0].options.alloc, &f.queue[f.queued]);
    }
    fixture_isolate(&f, 3, false);
    fixture_tick(&f, 1, 2);
    fixture_run(&f);
    cr_assert_eq(fixture_progress(&f, 1, 3).state, RAFT_PROGRESS_SNAPSHOT,
                 "the leader must wait for the snapshot status");
    cr_assert_eq(raft_report_snapshot(f.nodes[0].raft, 3, true), MS_OK);
    cr_assert_eq(fixture_progress(&f, 1, 3).state, RAFT_PROGRESS_PROBE);
    cr_assert_eq(fixture_progress(&f, 1, 3).next, 2,
                 "next must return to its value before the snapshot");
    cr_assert(fixture_progress(&f, 1, 3).paused,
              "replication must pause until the member responds");
    fixture_tick(&f, 1, 1);
    fixture_run(&f);
    cr_assert_eq(fixture_status(&f, 3).commit, 2);
    fixture_fini(&f);
}

Test(raft_limits, 7_probing_resumes_after_a_delivered_snapshot)
{
    need_snapshot();
    cr_assert_eq(raft_report_snapshot(f.nodes[0].raft, 3, false), MS_OK);
    cr_assert_eq(fixture_progress(&f, 1, 3).state, RAFT_PROGRESS_PROBE);
    cr_assert_eq(fixture_progress(&f, 1, 3).next, 3);
    fixture_run(&f);
    cr_assert_eq(fixture_progress(&f, 1, 3).state, RAFT_PROGRESS_REPLICATE);
    fixture_fini(&f);
}

/* ---- entries that are not in memory ---- */

Test(raft_limits, entries_are_sent_once_storage_has_loaded_them)
{
    fixture_prepare(&f, 3);
    start();
    fixture_isolate(&f, 3, true);
    cr_assert_eq(fixture_propose(&f, 1, "x"), MS_OK);
    fixture_run(&f);
    fixture_isolate(&f, 3, false);
    cr_assert_eq(raft_report_unreachable(f.nodes[0].raft, 3), MS_OK);
    f.nodes[0].fetch = true;
    fixture_tick(&f, 1, 1);
    fixture_run(&f);
    cr_assert_eq(fixture_progress(&f, 1, 3).match, 1);
    cr_assert_not(raft_has_ready(f.nodes[0].raft));
    f.nodes[0].fetch = false;
    cr_assert_eq(raft_entries_available(f.nodes[0].raft), MS_OK);
    fixture_run(&f);
    cr_assert_eq(fixture_progress(&f, 1, 3).match, 2);
    fixture_fini(&f);
}

Test(raft_limits, committed_entries_are_applied_once_storage_has_loaded_them)
{
    fixture_prepare(&f, 1);
    fixture_start_all(&f);
    fixture_elect(&f, 1);
    cr_assert_eq(fixture_propose(&f, 1, "x"), MS_OK);
    fixture_run(&f);
    fixture_crash(&f, 1);
    f.nodes[0].applied = 0;
    f.nodes[0].fetch = true;
    fixture_start(&f.nodes[0]);
    fixture_run(&f);
    cr_assert_eq(f.nodes[0].applied, 0);
    cr_assert_eq(raft_campaign(f.nodes[0].raft), MS_OK);
    cr_assert_eq(fixture_status(&f, 1).state, RAFT_STATE_FOLLOWER,
                 "the node must not campaign before the voters are known");
    f.nodes[0].fetch = false;
    cr_assert_eq(raft_entries_available(f.nodes[0].raft), MS_OK);
    fixture_run(&f);
    cr_assert_eq(f.nodes[0].applied, 2);
    fixture_elect(&f, 1);
    fixture_fini(&f);
}

/* ---- invalid messages ---- */

Test(raft_limits, invalid_messages_are_rejected_without_effect)
{
    struct raft_entry entries[] = {{.term = 1, .index = 1}, {.term = 1, .index = 3}};
    struct raft_message gap = {.type = RAFT_MSG_APP,
                               .to = 1,
                               .from = 2,
                               .term = 9,
                               .entries = {.entries = entries, .count = 2}};
    struct raft_message bad[] = {
        gap,
        {.type = RAFT_MSG_APP, .to = 2, .from = 2, .term = 9},
        {.type = RAFT_MSG_APP, .to = 1, .from = 1, .term = 9},
        {.type = RAFT_MSG_APP, .to = 1, .from = RAFT_NONE, .term = 9},
        {.type = RAFT_MSG_APP, .to = 1, .from = RAFT_APPEND_THREAD, .term = 9},
        {.type = RAFT_MSG_APP, .to = 1, .from = 2, .term = 9, .index = UINT64_MAX},
        {.type = RAFT_MSG_SNAP, .to = 1, .from = 2, .term = 9},
        {.type = RAFT_MSG_PROP, .to = 1, .from = 2},
        {.type = RAFT_MSG_VOTE, .to = 1, .from = 2},
        {.type = (enum raft_message_type)99, .to = 1, .from = 2, .term = 9},
    };
    struct raft_message local = {.type = RAFT_MSG_HUP, .to = 1, .from = 2};
    struct raft_message non_member = {.type = RAFT_MSG_APP_RESP, .to = 1, .from = 7, .term = 9};

    fixture_prepare(&f, 3);
    fixture_start_all(&f);
    for (size_t i = 0; i < sizeof(bad) / sizeof(bad[0]); i++) {
        cr_assert_eq(raft_step(f.nodes[0].raft, &bad[i]), MS_EINVAL, "message %zu", i);
    }
    cr_assert_eq(raft_step(f.nodes[0].raft, &local), MS_EPERM);
    cr_assert_eq(raft_step(f.nodes[0].raft, &non_member), MS_ENOENT);
    cr_assert_eq(fixture_status(&f, 1).term, 0);
    cr_assert_not(raft_has_ready(f.nodes[0].raft));
    fixture_fini(&f);
}

Test(raft_limits, 5_3_indexes_beyond_the_log_are_reported_as_corrupt)
{
    struct raft_entry other = {.term = 2, .index = 2};
    struct raft_message conflict;
    struct raft_message heartbeat = {
        .type = RAFT_MSG_HEARTBEAT, .to = 3, .from = 1, .term = 1, .commit = 99};
    struct raft_message ack = {
        .type = RAFT_MSG_APP_RESP, .to = 1, .from = 2, .term = 1, .index = 99};

    fixture_prepare(&f, 3);
    start();
    cr_assert_eq(fixture_propose(&f, 1, "x"), MS_OK);
    fixture_run(&f);
    cr_assert_eq(raft_step(fixture_node(&f, 3)->raft, &heartbeat), MS_ECORRUPT);
    cr_assert_eq(raft_step(f.nodes[0].raft, &ack), MS_ECORRUPT);

    /* If a MsgApp would replace a committed entry, the follower responds with its commit index. */
    conflict = append_one(&other);
    conflict.to = 3;
    conflict.term = 2;
    conflict.index = 1;
    conflict.log_term = 1;
    cr_assert_eq(raft_step(fixture_node(&f, 3)->raft, &conflict), MS_OK);
    cr_assert_eq(fixture_status(&f, 3).commit, 2);
    fixture_flush(&f, 3);
    cr_assert_eq(f.queue[f.queued - 1].index, 2);
    fixture_fini(&f);
}

Test(raft_limits, malformed_changes_are_rejected)
{
    static const uint8_t bytes[][4] = {
        {0x08}, {0x08, 0x07}, {0x12, 0x05, 0x08}, {0xff, 0xff, 0xff, 0xff}};
    struct raft_conf_change change = {.v1 = true};
    struct raft_entry entry = {.type = RAFT_ENTRY_CONF_CHANGE_V2};
    size_t len_bytes;

    fixture_prepare(&f, 3);
    start();
    for (size_t i = 0; i < 4; i++) {
        entry.data = bytes[i];
        entry.len_bytes = i == 0 ? 1 : i == 1 ? 2 : i == 2 ? 3 : 4;
        cr_assert_eq(raft_propose(f.nodes[0].raft, &entry, 1), MS_EINVAL, "change %zu", i);
    }
    cr_assert_eq(raft_conf_change_encode(&change, NULL, 0, &len_bytes), MS_EINVAL);
    cr_assert_eq(raft_propose(f.nodes[0].raft, NULL, 0), MS_EINVAL);
    fixture_fini(&f);
}

Test(raft_limits, conf_change_encoding_round_trips)
{
    struct raft_conf_change change = {.transition = RAFT_TRANSITION_EXPLICIT,
                                      .count = 3,
                                      .changes = {{RAFT_ADD_VOTER, 1},
                                                  {RAFT_REMOVE_MEMBER, UINT64_MAX - 9},
                                                  {RAFT_ADD_LEARNER, 300}},
                                      .context = "peer:2380",
                                      .context_bytes = 9};
    struct raft_conf_change back;
    struct raft_entry entry = {.type = RAFT_ENTRY_CONF_CHANGE_V2};
    uint8_t bytes[128];

    cr_assert_eq(raft_conf_change_encode(&change, bytes, 3, &entry.len_bytes), MS_ERANGE);
    cr_assert_eq(raft_conf_change_encode(&change, bytes, sizeof(bytes), &entry.len_bytes), MS_OK);
    entry.data = bytes;
    cr_assert_eq(raft_conf_change_decode(&entry, &back), MS_OK);
    cr_assert_eq(back.transition, RAFT_TRANSITION_EXPLICIT);
    cr_assert_eq(back.count, 3);
    cr_assert_eq(back.changes[1].type, RAFT_REMOVE_MEMBER);
    cr_assert_eq(back.changes[1].id, UINT64_MAX - 9);
    cr_assert_eq(back.changes[2].id, 300);
    cr_assert_eq(back.context_bytes, 9);
    cr_assert_eq(memcmp(back.context, "peer:2380", 9), 0);

    change.v1 = true;
    change.count = 1;
    change.transition = RAFT_TRANSITION_AUTO;
    cr_assert_eq(raft_conf_change_encode(&change, bytes, sizeof(bytes), &entry.len_bytes), MS_OK);
    entry.type = RAFT_ENTRY_CONF_CHANGE;
    cr_assert_eq(raft_conf_change_decode(&entry, &back), MS_OK);
    cr_assert(back.v1);
    cr_assert_eq(back.changes[0].id, 1);
    cr_assert_eq(back.context_bytes, 9);
}
