/*
 * Tests the decision on what a corrupt log has lost.
 */
#include <criterion/criterion.h>

#include "storaged/startup/log_recovery.h"

#define TERM 3

enum mark_kind {
    EXACT,
    MAY_LAG,
    MISSING
};

/* All entries are of TERM. */
static const struct {
    const char *name;
    enum mark_kind mark;
    raft_index marked;
    raft_index salvaged;
    raft_index readable;
    bool ends_with_gap;
    bool is_safe;
    raft_index lost;
    raft_term uncertain_term;
} cases[] = {
    {"the state covers the corruption", EXACT, 9, 9, 9, false, true, 0, 0},
    {"the state covers a deleted log", EXACT, 9, 9, 0, true, true, 0, 0},
    {"corruption in the middle", EXACT, 9, 4, 9, false, true, 9, 0},
    {"corrupt last record", EXACT, 9, 8, 8, true, true, 9, 0},
    {"older copy of the log", EXACT, 9, 5, 5, false, true, 9, 0},
    {"older copies of the log and the mark", EXACT, 5, 9, 5, false, true, 9, TERM},
    {"reboot, and the state covers the corruption", MAY_LAG, 6, 9, 9, false, true, 0, 0},
    {"reboot, and corruption in the middle", MAY_LAG, 6, 4, 9, false, true, 9, 0},
    {"reboot, and the end is unreadable", MAY_LAG, 6, 7, 7, true, true, 7, TERM},
    {"reboot, and an older copy", MAY_LAG, 6, 5, 5, false, true, 6, TERM},
    {"no mark, and the state covers the corruption", MISSING, 0, 9, 9, false, true, 0, 0},
    {"no mark, and corruption in the middle", MISSING, 0, 4, 9, false, false, 9, 0},
    {"no mark, and the state is ahead of the log", MISSING, 0, 9, 8, false, false, 9, 0},
};

static struct ms_log_position at(raft_index index)
{
    return (struct ms_log_position){.term = index > 0 ? TERM : 0, .index = index};
}

Test(log_recovery, assesses_each_kind_of_corruption)
{
    for (size_t i = 0; i < sizeof(cases) / sizeof(cases[0]); i++) {
        const struct log_mark mark = {
            .record = {.term = cases[i].mark != MISSING ? TERM : 0, .end = at(cases[i].marked)},
            .is_known = cases[i].mark != MISSING,
            .is_exact = cases[i].mark == EXACT};
        const struct log_salvage_result salvaged = {.end = at(cases[i].salvaged),
                                                    .source_end = at(cases[i].readable),
                                                    .ends_with_gap = cases[i].ends_with_gap};
        struct ms_log_loss loss;

        cr_expect_eq(log_recovery_assess(&mark, &salvaged, &loss), cases[i].is_safe, "%s",
                     cases[i].name);
        cr_expect_eq(loss.end.index, cases[i].lost, "%s", cases[i].name);
        cr_expect_eq(loss.uncertain_term, cases[i].uncertain_term, "%s", cases[i].name);
    }
}

/* The mark was lost, and an interrupted rebuild has written one that has the loss but no term. */
Test(log_recovery, mark_without_a_term_accepts_no_loss)
{
    const struct log_mark mark = {.record.loss.end = at(9), .is_known = true};
    const struct log_salvage_result salvaged = {.ends_with_gap = true};
    struct ms_log_loss loss;

    cr_assert_not(log_recovery_assess(&mark, &salvaged, &loss));
}
