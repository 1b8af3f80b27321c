/*
 * Tests the decisions of a state check, which compares the members' state hashes. Also tests the
 * alarms that those decisions raise.
 */
#include "storaged/state_machine/state_check.h"

#include <criterion/criterion.h>

enum {
    GOOD = 0x600d,
    BAD = 0xbad,
    OTHER = 0x07e4,
};

static struct state_check check;
static raft_index last_index;

/*
 * Begins a state check among the given numbers of voters and learners. Member ids start at 1, and
 * the learners have the highest ids.
 */
static void begin(size_t voters, size_t learners)
{
    struct ms_check command = {.count = voters + learners};

    for (size_t i = 0; i < command.count; i++) {
        command.members[i] =
            (struct ms_check_member){.id = i + 1, .flags = i < voters ? MS_CHECK_VOTER : 0};
    }
    state_check_apply(&check, &command, ++last_index);
}

static void report_in(raft_index round, const struct ms_check_member *member)
{
    const struct ms_check command = {.round = round, .count = 1, .members = {*member}};

    state_check_apply(&check, &command, ++last_index);
}

static void report(node_id id, uint64_t hash)
{
    report_in(check.latest.round, &(struct ms_check_member){.id = id, .hash = hash});
}

static void report_copy(node_id id, uint64_t hash)
{
    report_in(check.latest.round,
              &(struct ms_check_member){.id = id, .hash = hash, .flags = MS_CHECK_COPY});
}

Test(state_check, minority_has_an_alarm_until_it_agrees)
{
    begin(3, 0);
    report(1, BAD);
    report(2, GOOD);
    cr_assert_not(check.decision.is_conclusive);
    cr_assert(check.decision.has_conflict, "either member may be wrong");
    cr_assert_not(check.latest.disputed);
    report(3, GOOD);
    cr_assert(check.decision.is_conclusive);
    cr_assert_eq(check.decision.hash, GOOD);
    cr_assert(state_check_has_alarm(&check, 1));
    cr_assert_not(state_check_is_suspect(&check, 2));

    begin(3, 0);
    report(2, GOOD);
    report(3, GOOD);
    cr_assert(state_check_is_suspect(&check, 1));
    report(1, GOOD);
    cr_assert_not(state_check_has_alarm(&check, 1));
}

Test(state_check, half_of_the_voters_is_no_majority)
{
    begin(4, 1);
    report(1, GOOD);
    report(2, GOOD);
    report(5, GOOD);
    report(3, BAD);
    report(4, BAD);
    cr_assert_not(check.decision.is_conclusive);
    cr_assert(state_check_has_alarm(&check, 0));
    cr_assert_not(state_check_has_alarm(&check, 3));
}

Test(state_check, copy_cannot_outvote_a_healthy_member)
{
    begin(3, 0);
    report(1, BAD);
    report_copy(2, BAD);
    report(3, GOOD);
    cr_assert_not(check.decision.is_conclusive);
    cr_assert(check.latest.disputed);

    begin(3, 0);
    for (node_id id = 1; id <= 3; id++) {
        report_copy(id, GOOD);
    }
    cr_assert(check.decision.is_conclusive, "copies that all agree confirm each other");
    cr_assert_not(check.latest.disputed);
}

Test(state_check, unreadable_states_do_not_agree)
{
    begin(3, 0);
    report(1, MS_CHECK_UNREADABLE);
    report(2, MS_CHECK_UNREADABLE);
    report(3, GOOD);
    cr_assert_not(check.decision.is_conclusive);
    cr_assert(check.latest.disputed);
}

Test(state_check, stale_repeated_and_foreign_reports_do_not_count)
{
    raft_index old_round;

    begin(3, 0);
    old_round = check.latest.round;
    begin(3, 0);
    report_in(old_round, &(struct ms_check_member){.id = 1, .hash = BAD});
    report(2, GOOD);
    report(2, OTHER);
    report(9, OTHER);
    report(1, GOOD);
    cr_assert(check.decision.is_conclusive);
    cr_assert_eq(check.decision.hash, GOOD);
    cr_assert_not(state_check_has_alarm(&check, 1));
}

Test(state_check, missing_reports_raise_an_alarm_only_after_a_conflict)
{
    begin(3, 0);
    report(1, GOOD);
    begin(3, 0);
    cr_assert_not(check.latest.disputed);
    report(1, GOOD);
    report(2, BAD);
    begin(3, 0);
    cr_assert(check.latest.disputed);

    report(1, GOOD);
    report(2, BAD);
    state_check_disarm(&check, 0);
    cr_assert_not(check.decision.has_conflict);
    cr_assert_not(check.latest.disputed);
}

Test(state_check, quarantined_member_raises_its_alarm_without_a_dispute)
{
    const struct ms_check command = {
        .count = 3,
        .members = {{.id = 1, .flags = MS_CHECK_VOTER | MS_CHECK_DIVERGED},
                    {.id = 2, .flags = MS_CHECK_VOTER},
                    {.id = 3, .flags = MS_CHECK_VOTER}}};

    state_check_apply(&check, &command, ++last_index);
    report(2, GOOD);
    begin(3, 0);
    cr_assert_not(check.latest.disputed);
    cr_assert(state_check_is_suspect(&check, 1));

    report_copy(1, OTHER);
    cr_assert(state_check_has_alarm(&check, 1));
    cr_assert_not(state_check_is_suspect(&check, 1), "a repaired member may become the leader");
    report(2, GOOD);
    report(3, GOOD);
    cr_assert(state_check_is_suspect(&check, 1), "the repaired state is wrong again");
}

Test(state_check, alarm_of_a_removed_member_is_dropped)
{
    begin(2, 1);
    report(1, GOOD);
    report(2, GOOD);
    report(3, BAD);
    cr_assert(state_check_has_alarm(&check, 3));
    begin(2, 0);
    cr_assert_not(state_check_has_alarm(&check, 3));
}

Test(state_check, cost_of_a_hash_is_remembered_while_the_member_is_still_hashing)
{
    begin(3, 0);
    report_in(check.latest.round, &(struct ms_check_member){.id = 3, .hash = GOOD, .cpu_ms = 400});
    begin(3, 0);
    cr_assert_eq(check.latest.members[2].cpu_ms, 400);
}

Test(state_check, a_copy_of_the_sole_voter_does_not_confirm_it)
{
    begin(1, 2);
    report(1, BAD);
    report_copy(2, BAD);
    report(3, GOOD);
    cr_assert_eq(check.decision.agreeing, 1);
}
