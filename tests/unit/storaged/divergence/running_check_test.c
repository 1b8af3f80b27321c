/*
 * Tests the comparison of running hashes, for members that report at different log indexes.
 */
#include "storaged/divergence/running_check.h"

#include <criterion/criterion.h>

enum {
    ROUND = 1000,
    MEMBERS = 3
};

static struct ms_check members;
static struct ms_running_hash hashes[MEMBERS];

static void begin(size_t voters)
{
    members.count = MEMBERS;
    for (size_t i = 0; i < MEMBERS; i++) {
        members.members[i] =
            (struct ms_check_member){.id = i + 1, .flags = i < voters ? MS_CHECK_VOTER : 0};
        hashes[i] = (struct ms_running_hash){.round = ROUND, .applied = ROUND - 1};
    }
}

/* Applies entries up to `index`. The member's hash is off by `error` from wrong_index on. */
static void apply_to(size_t member, raft_index index, raft_index wrong_index, uint64_t error)
{
    for (raft_index i = hashes[member].applied + 1; i <= index; i++) {
        ms_running_hash_advance(&hashes[member], i, i * 7 + (i >= wrong_index ? error : 0));
    }
}

static struct running_result result_of(size_t member)
{
    return running_check_compare(&members, hashes, member);
}

/*
 * The members never report the same index: two of them lag by `lag` and 2 * lag entries. Whichever
 * member diverges finds out within a small multiple of that distance, and nobody else is blamed.
 */
Test(running_check, a_diverged_write_is_found_at_any_distance_between_the_members)
{
    for (raft_index lag = 1; lag < 50000; lag = lag * 3 + 1) {
        for (size_t wrong = 0; wrong < MEMBERS; wrong++) {
            const raft_index wrong_index = ROUND + 5 * lag + 3;
            raft_index index = ROUND + 2 * lag;

            begin(MEMBERS);
            for (; result_of(wrong).diverged_index == 0; index += lag / 2 + 1) {
                cr_assert_leq(index, wrong_index + 20 * lag, "lag %ju", (uintmax_t)lag);
                for (size_t i = 0; i < MEMBERS; i++) {
                    apply_to(i, index - i * lag, wrong_index, i == wrong);
                }
                for (size_t i = 0; i < MEMBERS; i++) {
                    cr_assert(i == wrong || result_of(i).diverged_index == 0);
                }
                cr_assert_lt(result_of(wrong).confirmed_index, wrong_index);
            }
            cr_assert_geq(result_of(wrong).diverged_index, wrong_index);
        }
    }
}

Test(running_check, the_last_write_of_an_idle_cluster_is_compared)
{
    begin(MEMBERS);
    for (size_t i = 0; i < MEMBERS; i++) {
        apply_to(i, ROUND + 7, ROUND + 7, i == 0);
    }
    cr_assert_eq(result_of(0).diverged_index, ROUND + 7);
    cr_assert_eq(result_of(0).confirmed_index, ROUND + 4);
    cr_assert_eq(result_of(1).confirmed_index, ROUND + 7);
}

Test(running_check, only_an_independent_majority_of_the_same_check_counts)
{
    enum {
        COPY,
        OTHER_CHECK,
        NO_REPORT,
        THREE_HASHES,
        LEARNERS,
        CASES
    };

    for (int kind = 0; kind < CASES; kind++) {
        begin(kind == LEARNERS ? 1 : MEMBERS);
        apply_to(0, ROUND + 7, ROUND + 1, 1);
        apply_to(1, ROUND + 7, ROUND + 1, 0);
        apply_to(2, ROUND + 7, ROUND + 1, kind == THREE_HASHES ? 2 : 0);
        hashes[2].is_copy = kind == COPY;
        hashes[2].round = kind == OTHER_CHECK ? ROUND - 4 : kind == NO_REPORT ? 0 : ROUND;
        cr_assert_eq(result_of(0).diverged_index, 0, "case %d", kind);
        cr_assert(result_of(0).has_difference, "case %d", kind);
    }
}
