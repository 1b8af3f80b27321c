/*
 * Tests which entries the logs of several stopped members show to be committed.
 */
#include "supervisor/ctl/offline/restore_quorum.h"

#include <criterion/criterion.h>

static struct restore_quorum quorum;

/* Adds a log, and returns the committed index. */
static raft_index add(node_id member, uint64_t size, raft_term term, raft_index index)
{
    restore_quorum_add(&quorum, member, size,
                       (struct ms_log_position){.term = term, .index = index});
    return restore_quorum_committed(&quorum).index;
}

Test(restore_quorum, an_entry_needs_a_quorum_of_logs)
{
    cr_assert_eq(add(1, 3, 2, 9), 0);
    cr_assert_eq(add(2, 3, 2, 7), 0);
    cr_assert_eq(add(3, 3, 2, 5), 5);
    cr_assert_eq(add(4, 3, 2, 8), 7);
}

Test(restore_quorum, copies_learners_and_other_terms_do_not_count)
{
    cr_assert_eq(add(1, 2, 2, 9), 0);
    cr_assert_eq(add(1, 2, 2, 9), 0);
    cr_assert_eq(add(4, 0, 2, 9), 0);
    cr_assert_eq(add(2, 2, 3, 9), 0);
}

Test(restore_quorum, an_outdated_membership_does_not_lower_the_quorum)
{
    cr_assert_eq(add(1, 1, 2, 9), 0);
    cr_assert_eq(add(2, 3, 2, 9), 0);
    cr_assert_eq(add(3, 2, 2, 9), 9);
}
