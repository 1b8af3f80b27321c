/*
 * Tests for elections among members that disagree about the commit index, the set of voters or the
 * term. Vote messages must carry enough information for the members to converge.
 */
#include "tests/unit/raftd/core/fixture.h"

#define CHANGE_AT 2 /* Index of the configuration change entry. */

static struct fixture f;
static uint8_t change_bytes[64];

/*
 * Starts a node whose log has `count` entries of term 1. The first `commit` entries are committed
 * and applied.
 */
static void store(node_id id, const struct raft_conf_change *change, size_t count,
                  raft_index commit, const struct raft_conf_state *conf)
{
    struct fixture_node *node = fixture_node(&f, id);

    for (size_t i = 1; i <= count; i++) {
        struct raft_entry entry = {.term = 1, .index = i, .data = "x", .len_bytes = 1};

        if (i == CHANGE_AT) {
            entry.type = RAFT_ENTRY_CONF_CHANGE_V2;
            entry.data = change_bytes;
            cr_assert_eq(raft_conf_change_encode(change, change_bytes, sizeof(change_bytes),
                                                 &entry.len_bytes),
                         MS_OK);
        }
        node->entries[node->count++] = entry;
    }
    node->hard = (struct raft_hard_state){.term = 1, .commit = commit};
    node->applied = commit;
    node->conf = *conf;
    fixture_start(node);
}

static void campaign(node_id id)
{
    cr_assert_eq(raft_campaign(fixture_node(&f, id)->raft), MS_OK);
    fixture_run(&f);
}

/*
 * Sets up two nodes. Node 1 has removed itself and has the longer log. Node 2 does not know that
 * the removal is committed.
 */
static void prepare_removed_leader(bool pre_vote)
{
    static const struct raft_conf_change remove = {.count = 1,
                                                   .changes = {{RAFT_REMOVE_MEMBER, 1}}};
    static const struct raft_conf_state before = {.voters = {.count = 2, .ids = {1, 2}}};
    static const struct raft_conf_state after = {.voters = {.count = 1, .ids = {2}}};

    fixture_prepare(&f, 2);
    f.nodes[0].options.pre_vote = pre_vote;
    f.nodes[1].options.pre_vote = pre_vote;
    store(1, &remove, CHANGE_AT + 1, CHANGE_AT, &after);
    store(2, &remove, CHANGE_AT, CHANGE_AT - 1, &before);
}

static void check_remaining_voter_is_elected(bool pre_vote)
{
    prepare_removed_leader(pre_vote);

    campaign(2);
    /*
     * Node 2 campaigned under the old configuration and lost. During that election, however, it
     * learned that the new configuration is committed, which makes it the only voter.
     */
    cr_assert_eq(fixture_status(&f, 2).state, RAFT_STATE_FOLLOWER);
    cr_assert_eq(fixture_status(&f, 2).commit, CHANGE_AT);
    cr_assert(fixture_status(&f, 2).sole_voter);

    fixture_elect(&f, 2);
    cr_assert(fixture_status(&f, 2).term_committed);
    fixture_fini(&f);
}

Test(raft_votes, thesis_4_2_2_vote_rejection_from_a_removed_leader_carries_the_commit_index)
{
    check_remaining_voter_is_elected(false);
}

Test(raft_votes, thesis_9_6_pre_vote_rejection_carries_the_commit_index)
{
    check_remaining_voter_is_elected(true);
}

/*
 * A node must adopt the commit index from a pre-vote rejection even if the rejection has an old
 * term. Waiting for a rejection with the current term could take forever. The sender cannot
 * campaign, and the pre-vote requests that it receives do not raise its term.
 */
Test(raft_votes, thesis_9_6_commit_index_is_adopted_from_a_lower_term_rejection)
{
    prepare_removed_leader(true);
    fixture_crash(&f, 2);
    f.nodes[1].hard.term++;
    fixture_start(&f.nodes[1]);

    campaign(2);
    cr_assert(fixture_status(&f, 2).sole_voter);
    fixture_elect(&f, 2);
    fixture_fini(&f);
}

/*
 * The cluster has grown from three voters to five, but nodes 1 and 2 still use the old
 * configuration. They must not elect a leader by themselves, because nodes 3, 4 and 5 could elect
 * another one.
 */
Test(raft_votes, thesis_4_1_lost_commit_index_does_not_revive_an_old_configuration)
{
    static const struct raft_conf_change add_4 = {.count = 1, .changes = {{RAFT_ADD_VOTER, 4}}};
    static const struct raft_conf_change add_5 = {.count = 1, .changes = {{RAFT_ADD_VOTER, 5}}};
    static const struct raft_conf_state three = {.voters = {.count = 3, .ids = {1, 2, 3}}};
    struct raft_entry *second = &f.nodes[0].entries[CHANGE_AT];
    uint8_t bytes[sizeof(change_bytes)];

    fixture_prepare(&f, 5);
    store(1, &add_4, CHANGE_AT + 1, CHANGE_AT - 1, &three);
    store(2, &add_4, CHANGE_AT - 1, CHANGE_AT - 1, &three);
    second->type = RAFT_ENTRY_CONF_CHANGE_V2;
    second->data = bytes;
    cr_assert_eq(raft_conf_change_encode(&add_5, bytes, sizeof(bytes), &second->len_bytes), MS_OK);

    campaign(1);
    cr_assert_eq(fixture_status(&f, 1).state, RAFT_STATE_FOLLOWER);
    cr_assert_eq(fixture_status(&f, 1).commit, CHANGE_AT,
                 "the second change proves only that the first is committed");
    campaign(1);
    cr_assert_eq(fixture_status(&f, 2).vote, 1);
    cr_assert_eq(fixture_status(&f, 1).state, RAFT_STATE_CANDIDATE,
                 "two of four votes are not a majority");
    fixture_fini(&f);
}

/*
 * The node with the longest log does not know that its own promotion is committed. It learns this
 * from a vote request.
 */
Test(raft_votes, thesis_4_2_1_new_voter_learns_of_its_promotion_from_a_vote_request)
{
    static const struct raft_conf_change promote = {.count = 1, .changes = {{RAFT_ADD_VOTER, 3}}};
    static const struct raft_conf_state before = {.voters = {.count = 2, .ids = {1, 2}},
                                                  .learners = {.count = 1, .ids = {3}}};
    static const struct raft_conf_state after = {.voters = {.count = 3, .ids = {1, 2, 3}}};

    fixture_prepare(&f, 3);
    store(2, &promote, CHANGE_AT, CHANGE_AT, &after);
    store(3, &promote, CHANGE_AT + 1, CHANGE_AT - 1, &before);

    campaign(3);
    cr_assert_eq(fixture_status(&f, 3).term, 1, "a learner must not campaign");
    campaign(2);
    cr_assert_eq(fixture_status(&f, 2).state, RAFT_STATE_CANDIDATE, "node 1 is down");
    cr_assert(fixture_status(&f, 3).is_voter);

    fixture_elect(&f, 3);
    cr_assert(fixture_status(&f, 3).term_committed);
    fixture_fini(&f);
}

/*
 * A commit index in a vote message is adopted only if the local log has an entry with the same
 * index and term.
 */
Test(raft_votes, 5_3_commits_of_entries_that_this_log_does_not_have_are_ignored)
{
    static const struct raft_conf_change update = {.count = 1,
                                                   .changes = {{RAFT_UPDATE_MEMBER, 1}}};
    static const struct raft_conf_state conf = {.voters = {.count = 3, .ids = {1, 2, 3}}};
    static const struct {
        raft_index index;
        raft_term term;
    } claims[] = {{3, 2}, {4, 1}, {UINT64_MAX, 1}, {3, 0}, {1, 1}, {0, 0}};

    fixture_prepare(&f, 3);
    store(1, &update, 3, CHANGE_AT, &conf);
    for (size_t i = 0; i < sizeof(claims) / sizeof(claims[0]); i++) {
        struct raft_message request = {.type = RAFT_MSG_VOTE,
                                       .to = 1,
                                       .from = 2,
                                       .term = 2 + i,
                                       .index = 3,
                                       .log_term = 2,
                                       .commit = claims[i].index,
                                       .commit_term = claims[i].term};

        cr_assert_eq(raft_step(fixture_node(&f, 1)->raft, &request), MS_OK);
        cr_assert_eq(fixture_status(&f, 1).commit, CHANGE_AT,
                     "commit index %zu of the table was wrongly adopted", i);
    }
    fixture_fini(&f);
}

/*
 * A leader must not adopt the commit index in a vote rejection that arrives late, even if that
 * index is higher. It commits entries only when a quorum has acknowledged them.
 */
Test(raft_votes, 5_4_2_a_leader_does_not_take_commits_from_votes)
{
    struct raft_message late = {.type = RAFT_MSG_VOTE_RESP,
                                .to = 1,
                                .from = 3,
                                .term = 1,
                                .reject = true,
                                .commit = 1,
                                .commit_term = 1};

    fixture_prepare(&f, 3);
    fixture_start_all(&f);
    cr_assert_eq(raft_campaign(fixture_node(&f, 1)->raft), MS_OK);
    fixture_flush(&f, 1);
    while (fixture_status(&f, 1).state != RAFT_STATE_LEADER) {
        cr_assert_eq(fixture_deliver(&f, 0), MS_OK);
        fixture_flush(&f, 2);
    }
    cr_assert_eq(raft_step(fixture_node(&f, 1)->raft, &late), MS_OK);
    cr_assert_eq(fixture_status(&f, 1).commit, 0);
    fixture_fini(&f);
}

/*
 * A node that is no longer a member raises a learner's term by sending it a vote request. The
 * learner must report the higher term to the leader.
 */
Test(raft_votes, 5_1_learner_reports_a_higher_term_to_the_leader)
{
    static const struct raft_conf_state conf = {.voters = {.count = 2, .ids = {1, 2}},
                                                .learners = {.count = 1, .ids = {3}}};
    struct raft_message request = {.type = RAFT_MSG_VOTE, .to = 3, .from = 4, .term = 20};

    fixture_prepare(&f, 3);
    for (size_t i = 0; i < f.count; i++) {
        f.nodes[i].conf = conf;
    }
    fixture_start_all(&f);
    fixture_elect(&f, 1);
    cr_assert_eq(raft_step(fixture_node(&f, 3)->raft, &request), MS_OK);
    cr_assert_eq(fixture_propose(&f, 1, "everywhere"), MS_OK);
    fixture_run(&f);
    cr_assert_eq(fixture_status(&f, 1).state, RAFT_STATE_FOLLOWER);

    fixture_elect(&f, 1);
    cr_assert_eq(fixture_status(&f, 3).lead, 1);
    fixture_tick(&f, 1, 1);
    fixture_run(&f);
    cr_assert_eq(fixture_status(&f, 3).commit, fixture_status(&f, 1).commit);
    fixture_fini(&f);
}

/*
 * A candidate with a slow disk must not lead before its vote is durable. Otherwise it could crash,
 * lose the vote, and be elected again in the same term.
 */
Test(raft_votes, 5_2_a_candidate_leads_only_with_its_own_vote_on_disk)
{
    fixture_prepare(&f, 3);
    for (size_t i = 0; i < 3; i++) {
        f.nodes[i].options.async_storage = true;
        fixture_start(&f.nodes[i]);
    }
    f.hold_storage = true;
    cr_assert_eq(raft_campaign(fixture_node(&f, 1)->raft), MS_OK);
    for (size_t round = 0; round < 4; round++) {
        fixture_run(&f);
        while (fixture_work(&f, fixture_node(&f, 2)) || fixture_work(&f, fixture_node(&f, 3))) {
        }
    }
    cr_assert_eq(fixture_status(&f, 2).vote, 1);
    cr_assert_eq(fixture_status(&f, 3).vote, 1);
    cr_assert_eq(fixture_status(&f, 1).state, RAFT_STATE_CANDIDATE,
                 "the candidate's own vote is not durable yet");
    f.hold_storage = false;
    fixture_run(&f);
    cr_assert_eq(fixture_status(&f, 1).state, RAFT_STATE_LEADER);
    fixture_fini(&f);
}

/* Starts a transfer to node 2, which catches up after `ticks`. The request to campaign is lost. */
static void catch_up_after(unsigned ticks)
{
    fixture_prepare(&f, 3);
    fixture_start_all(&f);
    fixture_elect(&f, 1);
    cr_assert_eq(fixture_propose(&f, 1, "x"), MS_OK);
    cr_assert_eq(raft_transfer_leader(fixture_node(&f, 1)->raft, 2), MS_OK);
    for (unsigned i = 0; i < ticks; i++) {
        cr_assert_eq(raft_tick(fixture_node(&f, 1)->raft), MS_OK);
    }
    while (fixture_progress(&f, 1, 2).match < fixture_status(&f, 1).last_index) {
        for (node_id id = 1; id <= 3; id++) {
            fixture_flush(&f, id);
        }
        cr_assert_eq(fixture_deliver(&f, 0), MS_OK);
    }
    fixture_isolate(&f, 2, true);
}

Test(raft_votes, the_target_of_a_transfer_has_half_an_election_timeout_to_campaign)
{
    for (unsigned ticks = 0; ticks < 10; ticks++) {
        catch_up_after(ticks);
        fixture_tick(&f, 1, ticks < 5 ? 9 - ticks : 4);
        cr_assert_neq(fixture_propose(&f, 1, "y"), MS_OK, "caught up after %u ticks", ticks);
        fixture_tick(&f, 1, 1);
        cr_assert_eq(fixture_propose(&f, 1, "y"), MS_OK);
        fixture_fini(&f);
    }
}
