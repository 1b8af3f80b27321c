/*
 * Tests for ReadIndex and lease-based reads (Raft thesis 6.4).
 */
#include "tests/unit/raftd/core/fixture.h"

static struct fixture f;

static void start(size_t count)
{
    fixture_prepare(&f, count);
    fixture_start_all(&f);
}

static int read_on(node_id id, uint64_t seq)
{
    return raft_read_index(fixture_node(&f, id)->raft,
                           (struct raft_read_id){.client_id = 77, .seq = seq});
}

Test(raft_reads, thesis_6_4_leader_responds_after_a_quorum_confirms)
{
    struct fixture_node *leader;

    start(3);
    fixture_elect(&f, 1);
    leader = fixture_node(&f, 1);
    cr_assert_eq(fixture_propose(&f, 1, "x"), MS_OK);
    fixture_run(&f);

    cr_assert_eq(read_on(1, 5), MS_OK);
    fixture_flush(&f, 1);
    cr_assert_eq(leader->read_count, 0, "the read must wait for a quorum");
    cr_assert_eq(fixture_count(&f, RAFT_MSG_HEARTBEAT, 2), 1);
    fixture_run(&f);
    cr_assert_eq(leader->read_count, 1);
    cr_assert_eq(leader->reads[0].index, 2);
    cr_assert_eq(leader->reads[0].id.client_id, 77);
    cr_assert_eq(leader->reads[0].id.seq, 5);
    fixture_fini(&f);
}

Test(raft_reads, thesis_6_4_isolated_leader_does_not_serve_reads)
{
    start(3);
    fixture_elect(&f, 1);
    fixture_isolate(&f, 1, true);
    cr_assert_eq(read_on(1, 1), MS_OK);
    fixture_run(&f);
    fixture_tick(&f, 1, 3);
    fixture_run(&f);
    cr_assert_eq(fixture_node(&f, 1)->read_count, 0);

    /* After the partition heals, the next heartbeat confirms the read. */
    fixture_isolate(&f, 1, false);
    fixture_tick(&f, 1, 1);
    fixture_run(&f);
    cr_assert_eq(fixture_node(&f, 1)->read_count, 1);
    fixture_fini(&f);
}

Test(raft_reads, thesis_6_4_one_round_confirms_all_reads_before_it)
{
    start(3);
    fixture_elect(&f, 1);
    for (uint64_t i = 0; i < 10; i++) {
        cr_assert_eq(read_on(1, i), MS_OK);
    }
    fixture_flush(&f, 1);
    /* Deliver only the last heartbeat round, and only to one peer. */
    while (f.queued > 1) {
        size_t drop = f.queue[0].to == 2 && fixture_count(&f, RAFT_MSG_HEARTBEAT, 2) == 1 ? 1 : 0;

        raft_message_release(&f.nodes[0].options.alloc, &f.queue[drop]);
        f.queued--;
        memmove(&f.queue[drop], &f.queue[drop + 1], (f.queued - drop) * sizeof(f.queue[0]));
    }
    cr_assert_eq(f.queue[0].to, 2);
    fixture_run(&f);
    cr_assert_eq(fixture_node(&f, 1)->read_count, 10);
    for (uint64_t i = 0; i < 10; i++) {
        cr_assert_eq(fixture_node(&f, 1)->reads[i].id.seq, i,
                     "reads must complete in request order");
    }
    fixture_fini(&f);
}

Test(raft_reads, thesis_6_4_new_leader_waits_for_an_entry_of_its_term)
{
    start(3);
    fixture_elect(&f, 1);
    cr_assert_eq(raft_campaign(fixture_node(&f, 2)->raft), MS_OK);
    fixture_flush(&f, 2);
    while (fixture_status(&f, 2).state != RAFT_STATE_LEADER) {
        (void)fixture_deliver(&f, 0);
        fixture_flush(&f, 1);
        fixture_flush(&f, 3);
    }
    cr_assert_eq(read_on(2, 9), MS_OK);
    cr_assert_not(fixture_status(&f, 2).term_committed);
    cr_assert_eq(fixture_node(&f, 2)->read_count, 0);
    fixture_run(&f);
    cr_assert(fixture_status(&f, 2).term_committed);
    cr_assert_eq(fixture_node(&f, 2)->read_count, 1);
    cr_assert_eq(fixture_node(&f, 2)->reads[0].index, 2,
                 "the read index must be the new leader's first entry");
    fixture_fini(&f);
}

Test(raft_reads, thesis_6_4_follower_asks_the_leader)
{
    start(3);
    fixture_elect(&f, 1);
    cr_assert_eq(read_on(3, 4), MS_OK);
    fixture_run(&f);
    cr_assert_eq(fixture_node(&f, 3)->read_count, 1);
    cr_assert_eq(fixture_node(&f, 3)->reads[0].index, 1);
    cr_assert_eq(fixture_node(&f, 3)->reads[0].id.seq, 4);
    cr_assert_eq(fixture_node(&f, 1)->read_count, 0);
    fixture_fini(&f);
}

/* Sends a read from member `id` to the leader, which is member 1, and delivers nothing else. */
static void forward_read(node_id id, uint64_t seq)
{
    cr_assert_eq(read_on(id, seq), MS_OK);
    fixture_flush(&f, id);
    cr_assert_eq(fixture_deliver(&f, f.queued - 1), MS_OK);
    fixture_flush(&f, 1);
}

Test(raft_reads, leader_and_sender_are_a_quorum_of_three)
{
    start(3);
    fixture_elect(&f, 1);
    forward_read(3, 4);
    cr_assert_eq(fixture_count(&f, RAFT_MSG_READ_INDEX_RESP, 3), 1);
    cr_assert_eq(fixture_count(&f, RAFT_MSG_HEARTBEAT, 2), 0);
    fixture_fini(&f);
}

Test(raft_reads, leader_and_sender_need_one_more_of_five)
{
    start(5);
    fixture_elect(&f, 1);
    fixture_isolate(&f, 2, true);
    fixture_isolate(&f, 4, true);
    fixture_isolate(&f, 5, true);
    forward_read(3, 4);
    fixture_run(&f);
    cr_assert_eq(fixture_node(&f, 3)->read_count, 0, "the sender must not count twice");

    /* Member 2 acknowledges the next round, but the sender's acknowledgment is not delivered. */
    fixture_isolate(&f, 2, false);
    fixture_tick(&f, 1, 1);
    fixture_flush(&f, 1);
    for (size_t at = 0; at < f.queued;) {
        if (f.queue[at].to == 3) {
            at++;
        } else {
            (void)fixture_deliver(&f, at);
            fixture_flush(&f, 2);
            fixture_flush(&f, 1);
        }
    }
    cr_assert_eq(fixture_count(&f, RAFT_MSG_READ_INDEX_RESP, 3), 1);
    fixture_isolate(&f, 4, false);
    fixture_tick(&f, 1, 1);
    fixture_run(&f);
    cr_assert_eq(fixture_node(&f, 3)->read_count, 1, "the read must get only one response");
    fixture_fini(&f);
}

Test(raft_reads, without_a_leader_a_read_is_rejected)
{
    start(3);
    cr_assert_eq(read_on(1, 1), MS_EDROPPED);
    cr_assert_eq(raft_campaign(fixture_node(&f, 1)->raft), MS_OK);
    cr_assert_eq(read_on(1, 1), MS_EDROPPED);
    fixture_fini(&f);
}

Test(raft_reads, sole_voter_responds_at_once_after_its_first_commit)
{
    start(1);
    cr_assert_eq(raft_campaign(fixture_node(&f, 1)->raft), MS_OK);
    fixture_ready(&f, fixture_node(&f, 1)); /* The node becomes leader once its vote is durable. */
    cr_assert_eq(fixture_status(&f, 1).state, RAFT_STATE_LEADER);
    cr_assert_eq(read_on(1, 1), MS_OK);
    cr_assert_eq(fixture_node(&f, 1)->read_count, 0,
                 "the read must wait for the first commit of the term");
    fixture_run(&f);
    cr_assert_eq(fixture_node(&f, 1)->read_count, 1);
    cr_assert_eq(read_on(1, 2), MS_OK);
    fixture_ready(&f, fixture_node(&f, 1));
    cr_assert_eq(fixture_node(&f, 1)->read_count, 2);
    fixture_fini(&f);
}

/*
 * Sets up a stale leader. Node 1 is no longer a voter but still acts as leader. Node 2, now the
 * only voter, has become leader and committed more entries. Node 1 and learner 3 do not know about
 * the new leader.
 */
static void start_with_stale_leader(enum raft_change_type change_type)
{
    struct raft_conf_change change = {.count = 2,
                                      .changes = {{change_type, 1}, {RAFT_ADD_LEARNER, 3}}};

    start(3);
    fixture_elect(&f, 1);
    cr_assert_eq(raft_propose_conf_change(fixture_node(&f, 1)->raft, &change), MS_OK);
    fixture_run(&f);
    cr_assert_eq(fixture_status(&f, 1).state, RAFT_STATE_LEADER);
    cr_assert_not(fixture_status(&f, 1).is_voter);
    cr_assert_not(fixture_status(&f, 1).sole_voter);
    cr_assert(fixture_status(&f, 2).sole_voter);
    fixture_isolate(&f, 2, true);
    fixture_elect(&f, 2);
    cr_assert_eq(fixture_propose(&f, 2, "news"), MS_OK);
    fixture_run(&f);
}

Test(raft_reads, thesis_6_4_non_voting_leader_needs_confirmation_from_the_only_voter)
{
    static const enum raft_change_type change_type[] = {RAFT_REMOVE_MEMBER, RAFT_ADD_LEARNER};

    for (size_t i = 0; i < sizeof(change_type) / sizeof(change_type[0]); i++) {
        start_with_stale_leader(change_type[i]);
        cr_assert_eq(read_on(1, 1), MS_OK);
        cr_assert_eq(read_on(3, 2), MS_OK);
        fixture_run(&f);
        cr_assert_eq(fixture_node(&f, 1)->read_count, 0, "a stale leader must not serve the read");
        cr_assert_eq(fixture_node(&f, 3)->read_count, 0, "a stale leader must not serve the read");
        fixture_fini(&f);
    }
}

Test(raft_reads, non_voting_leader_responds_once_the_only_voter_confirms)
{
    struct raft_conf_change change = {.count = 1, .changes = {{RAFT_REMOVE_MEMBER, 1}}};

    start(2);
    fixture_elect(&f, 1);
    cr_assert_eq(raft_propose_conf_change(fixture_node(&f, 1)->raft, &change), MS_OK);
    fixture_run(&f);
    cr_assert_eq(read_on(1, 1), MS_OK);
    fixture_run(&f);
    cr_assert_eq(fixture_node(&f, 1)->read_count, 1);
    fixture_fini(&f);
}

static void start_lease(void)
{
    fixture_prepare(&f, 3);
    for (size_t i = 0; i < 3; i++) {
        f.nodes[i].options.check_quorum = true;
        f.nodes[i].options.read_mode = RAFT_READ_LEASE;
    }
    fixture_start_all(&f);
    fixture_elect(&f, 1);
}

Test(raft_reads, thesis_6_4_1_lease_responds_without_a_round)
{
    start_lease();
    cr_assert_eq(read_on(1, 1), MS_OK);
    fixture_flush(&f, 1);
    cr_assert_eq(fixture_node(&f, 1)->read_count, 1);
    cr_assert_eq(f.queued, 0);
    fixture_fini(&f);
}

Test(raft_reads, thesis_6_4_1_leadership_transfer_revokes_the_lease)
{
    start_lease();
    cr_assert_eq(raft_transfer_leader(fixture_node(&f, 1)->raft, 2), MS_OK);
    cr_assert_eq(read_on(1, 1), MS_OK);
    fixture_flush(&f, 1);
    cr_assert_eq(fixture_node(&f, 1)->read_count, 0,
                 "the lease must not be used during a leadership transfer");
    fixture_fini(&f);
}

Test(raft_reads, lease_without_check_quorum_is_rejected)
{
    struct raft *raft = NULL;

    fixture_prepare(&f, 1);
    f.nodes[0].options.read_mode = RAFT_READ_LEASE;
    cr_assert_eq(raft_create(&f.nodes[0].options, &raft), MS_EINVAL);
    cr_assert_null(raft);
    fixture_fini(&f);
}

/*
 * Starts a cluster in which the leader, node 1, is partitioned from its peers and has the maximum
 * number of waiting reads.
 */
static void start_with_full_read_queue(void)
{
    int rc = MS_OK;
    size_t taken = 0;
    struct raft_ready ready;

    start(3);
    fixture_elect(&f, 1);
    fixture_isolate(&f, 1, true);
    while (rc == MS_OK && taken <= RAFT_READS_MAX) {
        rc = read_on(1, taken);
        taken += rc == MS_OK;
        if (taken % 1000 == 0) {
            /*
             * Remove the pending heartbeats, so that the limit on outgoing messages is not reached
             * before the limit on waiting reads.
             */
            cr_assert_eq(raft_ready(fixture_node(&f, 1)->raft, &ready), MS_OK);
            raft_ready_release(fixture_node(&f, 1)->raft, &ready);
            cr_assert_eq(raft_advance(fixture_node(&f, 1)->raft), MS_OK);
        }
    }
    cr_assert_eq(rc, MS_EFULL);
    cr_assert_eq(taken, RAFT_READS_MAX);
}

Test(raft_reads, waiting_reads_are_bounded)
{
    start_with_full_read_queue();
    cr_assert_eq(read_on(1, RAFT_READS_MAX), MS_EFULL);
    fixture_fini(&f);
}

/*
 * A leader whose queue of waiting reads is full must still handle heartbeat responses and must
 * still be able to step down. Nothing else empties the queue.
 */
Test(raft_reads, full_read_queue_blocks_only_reads)
{
    const struct raft_message response = {.type = RAFT_MSG_HEARTBEAT_RESP,
                                          .to = 1,
                                          .from = 2,
                                          .term = 1,
                                          .read_round = RAFT_READS_MAX};
    struct raft_ready ready;
    struct raft *leader;

    start_with_full_read_queue();
    leader = fixture_node(&f, 1)->raft;
    cr_assert_eq(raft_tick(leader), MS_OK);
    cr_assert_eq(raft_step(leader, &response), MS_OK);
    cr_assert_eq(raft_ready(leader, &ready), MS_OK);
    cr_assert_eq(ready.read_state_count, RAFT_READS_MAX);
    raft_ready_release(leader, &ready);
    cr_assert_eq(raft_advance(leader), MS_OK);
    cr_assert_eq(read_on(1, RAFT_READS_MAX), MS_OK);
    fixture_fini(&f);
}

Test(raft_reads, confirming_an_unknown_round_is_corrupt)
{
    struct raft_message message = {
        .type = RAFT_MSG_HEARTBEAT_RESP, .to = 1, .from = 2, .term = 1, .read_round = 1000};

    start(3);
    fixture_elect(&f, 1);
    cr_assert_eq(raft_step(fixture_node(&f, 1)->raft, &message), MS_ECORRUPT);
    fixture_fini(&f);
}

Test(raft_reads, reads_are_dropped_when_leadership_ends)
{
    start(3);
    fixture_elect(&f, 1);
    fixture_isolate(&f, 1, true);
    cr_assert_eq(read_on(1, 1), MS_OK);
    fixture_run(&f);
    fixture_elect(&f, 2);
    fixture_isolate(&f, 1, false);
    fixture_tick(&f, 2, 1);
    fixture_run(&f);
    cr_assert_eq(fixture_status(&f, 1).state, RAFT_STATE_FOLLOWER);
    cr_assert_eq(fixture_node(&f, 1)->read_count, 0);
    fixture_fini(&f);
}
