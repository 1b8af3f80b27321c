/*
 * Tests the functions that compare and split byte strings.
 */
#include "common/base/bytes.h"

#include <criterion/criterion.h>

Test(bytes, comparisons_respect_the_length)
{
    const struct ms_bytes absent = {.data = NULL};
    const struct ms_bytes text = ms_bytes_of("GETS", 3);

    cr_assert(ms_bytes_equal_text(text, "GET"));
    cr_assert_not(ms_bytes_equal_text(text, "GE"));
    cr_assert_not(ms_bytes_equal_text(text, "GETS"));
    cr_assert(ms_bytes_starts_with(text, "GE"));
    cr_assert_not(ms_bytes_starts_with(text, "GETS"));
    cr_assert_not(ms_bytes_equal_text(absent, "GET"));
    cr_assert_not(ms_bytes_starts_with(absent, "G"));
}

Test(bytes, compare_sorts_unsigned_bytes_and_prefixes_first)
{
    const struct ms_bytes absent = {.data = NULL};

    cr_assert_eq(ms_bytes_compare(absent, MS_BYTES_LITERAL("")), 0);
    cr_assert_lt(ms_bytes_compare(absent, MS_BYTES_LITERAL("\0")), 0);
    cr_assert_lt(ms_bytes_compare(MS_BYTES_LITERAL("a"), MS_BYTES_LITERAL("ab")), 0);
    cr_assert_gt(ms_bytes_compare(MS_BYTES_LITERAL("\xff"), MS_BYTES_LITERAL("ab")), 0);
}

Test(bytes, skip_removes_only_a_matching_prefix)
{
    struct ms_bytes text = ms_bytes_of_text("/ui/a");

    cr_assert_not(ms_bytes_skip(&text, "/v3/"));
    cr_assert(ms_bytes_skip(&text, "/ui/"));
    cr_assert(ms_bytes_equal_text(text, "a"));
}

Test(bytes, split_consumes_one_part_at_a_time)
{
    struct ms_bytes text = ms_bytes_of_text("a&&bc");

    cr_assert(ms_bytes_equal_text(ms_bytes_split(&text, '&'), "a"));
    cr_assert_eq(ms_bytes_split(&text, '&').len_bytes, 0);
    cr_assert(ms_bytes_equal_text(ms_bytes_split(&text, '&'), "bc"));
    cr_assert_eq(text.len_bytes, 0);
}
