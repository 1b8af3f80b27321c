/*
 * Tests the commit coalescer, which delays messages that only update a follower's commit index.
 * Covers which updates are delayed, for how long, and which messages supersede a delayed update.
 */
#include "raftd/peer/commit_coalescer.h"

#include <criterion/criterion.h>

#include "tests/unit/raftd/heap_fixture.h"

#define DELAY_MS 2

static struct commit_coalescer coalescer;
static const struct ms_instant start = {.ns = UINT64_C(1000000000)};

static void set_up(void)
{
    commit_coalescer_init(&coalescer, &heap, DELAY_MS);
}

static void clean_up(void)
{
    commit_coalescer_fini(&coalescer);
}

TestSuite(commit_coalescer, .init = set_up, .fini = clean_up);

static struct raft_message app(node_id to, raft_index index, raft_index commit)
{
    return (struct raft_message){
        .type = RAFT_MSG_APP, .to = to, .from = 1, .term = 5, .index = index, .commit = commit};
}

/* Returns a MsgApp with one entry. The entry has no data, so nothing needs to be freed. */
static struct raft_message app_with_entry(node_id to, raft_index index, raft_index commit)
{
    static struct raft_entry entry;
    struct raft_message message = app(to, index, commit);

    message.entries = (struct raft_slice){.entries = &entry, .count = 1};
    return message;
}

static void expect_held(struct raft_message message)
{
    struct raft_message before;

    cr_assert(commit_coalescer_hold(&coalescer, &message, start, &before));
    cr_assert_eq(message.to, RAFT_NONE, "a held message must be moved out of the caller's struct");
    cr_assert_eq(before.to, RAFT_NONE);
}

/*
 * Asserts that the commit coalescer sends the message without delay. The coalescer might first send
 * a commit index update that it was delaying. Returns the index in that update, or 0 if there was
 * none.
 */
static raft_index expect_sent(struct raft_message message)
{
    struct raft_message before;

    cr_assert_not(commit_coalescer_hold(&coalescer, &message, start, &before));
    cr_assert_neq(message.to, RAFT_NONE);
    return before.to == RAFT_NONE ? 0 : before.commit;
}

static struct ms_instant after_ms(uint64_t ms)
{
    return ms_clock_add_ms(start, ms);
}

Test(commit_coalescer, update_is_held_until_the_delay_expires)
{
    struct raft_message out;

    expect_held(app(2, 10, 10));
    cr_assert_not(commit_coalescer_next(&coalescer, after_ms(DELAY_MS - 1), false, &out));
    cr_assert_gt(commit_coalescer_wait_ms(&coalescer, start), 0);
    cr_assert_eq(commit_coalescer_wait_ms(&coalescer, after_ms(DELAY_MS)), 0);
    cr_assert(commit_coalescer_next(&coalescer, after_ms(DELAY_MS), false, &out));
    cr_assert_eq(out.to, 2);
    cr_assert_eq(out.commit, 10);
    cr_assert_eq(commit_coalescer_wait_ms(&coalescer, start), -1);
    cr_assert_not(commit_coalescer_next(&coalescer, after_ms(DELAY_MS), true, &out));
}

Test(commit_coalescer, new_entries_supersede_the_update)
{
    expect_held(app(2, 10, 10));
    cr_assert_eq(expect_sent(app_with_entry(2, 10, 10)), 0);
    cr_assert_eq(commit_coalescer_wait_ms(&coalescer, start), -1, "no update may remain held");
}

Test(commit_coalescer, newer_update_keeps_the_original_deadline)
{
    struct raft_message newer = app(2, 12, 12);
    struct raft_message before;
    struct raft_message out;

    expect_held(app(2, 10, 10));
    cr_assert(commit_coalescer_hold(&coalescer, &newer, after_ms(1), &before));
    cr_assert(commit_coalescer_next(&coalescer, after_ms(DELAY_MS), false, &out));
    cr_assert_eq(out.commit, 12);
    cr_assert_not(commit_coalescer_next(&coalescer, after_ms(10), true, &out));
}

Test(commit_coalescer, heartbeat_with_the_same_commit_supersedes_the_update)
{
    struct raft_message heartbeat = {
        .type = RAFT_MSG_HEARTBEAT, .to = 2, .from = 1, .term = 5, .commit = 10};

    expect_held(app(2, 10, 10));
    cr_assert_eq(expect_sent(heartbeat), 0);
    cr_assert_eq(commit_coalescer_wait_ms(&coalescer, start), -1);
}

Test(commit_coalescer, update_is_sent_before_a_message_that_does_not_supersede_it)
{
    struct raft_message heartbeat = {
        .type = RAFT_MSG_HEARTBEAT, .to = 2, .from = 1, .term = 5, .commit = 9};
    struct raft_message response = {
        .type = RAFT_MSG_READ_INDEX_RESP, .to = 2, .from = 1, .term = 5, .index = 10};
    struct raft_message later_term = app_with_entry(2, 10, 10);

    expect_held(app(2, 10, 10));
    cr_assert_eq(expect_sent(heartbeat), 10);
    expect_held(app(2, 11, 11));
    cr_assert_eq(expect_sent(response), 11, "a read response needs the commit index first");
    expect_held(app(2, 12, 12));
    cr_assert_eq(expect_sent(app_with_entry(2, 8, 12)), 12,
                 "earlier entries must not supersede the update");
    expect_held(app(2, 13, 13));
    later_term.term = 6;
    later_term.commit = 13;
    later_term.index = 13;
    cr_assert_eq(expect_sent(later_term), 13);
}

Test(commit_coalescer, followers_are_independent)
{
    struct raft_message out;

    expect_held(app(2, 10, 10));
    expect_held(app(3, 10, 10));
    cr_assert_eq(expect_sent(app_with_entry(3, 10, 10)), 0);
    cr_assert(commit_coalescer_next(&coalescer, start, true, &out));
    cr_assert_eq(out.to, 2);
    cr_assert_not(commit_coalescer_next(&coalescer, start, true, &out));
}

/*
 * A follower that proposed an entry has a client waiting for the entry to commit, so its commit
 * index update is not delayed.
 */
Test(commit_coalescer, proposing_follower_is_updated_immediately)
{
    commit_coalescer_expedite(&coalescer, 2, 11);
    cr_assert_eq(expect_sent(app(2, 10, 10)), 0,
                 "this update may cover part of the follower's proposal");
    expect_held(app(3, 10, 10));
    cr_assert_eq(expect_sent(app(2, 11, 11)), 0);
    expect_held(app(2, 12, 12));
}

Test(commit_coalescer, expedited_update_replaces_the_held_update)
{
    struct raft_message out;

    expect_held(app(2, 10, 10));
    commit_coalescer_expedite(&coalescer, 2, 11);
    cr_assert_eq(expect_sent(app(2, 11, 11)), 0);
    cr_assert_not(commit_coalescer_next(&coalescer, start, true, &out),
                  "the newer update must supersede the held update");
}

Test(commit_coalescer, zero_delay_disables_coalescing)
{
    struct raft_message message = app(2, 10, 10);
    struct raft_message before;

    commit_coalescer_init(&coalescer, &heap, 0);
    commit_coalescer_expedite(&coalescer, 2, 11);
    cr_assert_not(commit_coalescer_hold(&coalescer, &message, start, &before));
    cr_assert_eq(message.to, 2);
}

Test(commit_coalescer, update_is_sent_immediately_when_no_slot_is_free)
{
    struct raft_message out;
    size_t count = 0;

    for (node_id id = 2; id < 2 + MS_STATUS_MEMBERS_MAX; id++) {
        expect_held(app(id, 10, 10));
    }
    cr_assert_eq(expect_sent(app(1000, 10, 10)), 0);
    while (commit_coalescer_next(&coalescer, start, true, &out)) {
        count++;
    }
    cr_assert_eq(count, MS_STATUS_MEMBERS_MAX);
    expect_held(app(1000, 10, 10));
}

Test(commit_coalescer, updates_are_not_held_for_a_while_after_one_has_waited_in_vain)
{
    struct raft_message out;

    expect_held(app(2, 10, 10));
    cr_assert(commit_coalescer_next(&coalescer, after_ms(DELAY_MS), false, &out));
    for (raft_index i = 0; i < COMMIT_COALESCER_BACKOFF; i++) {
        cr_assert_eq(expect_sent(app(2 + i % 2, 11 + i, 11 + i)), 0);
    }
    expect_held(app(2, 1000, 1000));
}

static bool drops_ack(raft_term term, raft_index index, raft_index commit)
{
    const struct raft_message ack = {.type = RAFT_MSG_APP_RESP, .term = term, .index = index};

    return commit_coalescer_drops_ack(&coalescer, &ack, commit);
}

Test(commit_coalescer, only_the_acknowledgment_of_a_new_commit_index_is_dropped)
{
    cr_assert_not(drops_ack(5, 10, 7));
    cr_assert(drops_ack(5, 10, 8));
    cr_assert_not(drops_ack(5, 10, 8), "a leader that asks again must get a response");
    cr_assert_not(drops_ack(6, 10, 9), "a new leader has not had the acknowledgment");
    cr_assert_not(drops_ack(6, 12, 10));
    commit_coalescer_forget_ack(&coalescer);
    cr_assert_not(drops_ack(6, 12, 11));
    cr_assert_not(commit_coalescer_drops_ack(
        &coalescer,
        &(struct raft_message){.type = RAFT_MSG_APP_RESP, .term = 6, .index = 12, .reject = true},
        12));
}
