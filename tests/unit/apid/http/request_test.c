/*
 * Tests the helpers that compare and split parts of a request.
 */
#include "apid/http/request.h"

#include <criterion/criterion.h>

static struct request_text text_of(const char *string)
{
    return (struct request_text){.data = string, .len_bytes = strlen(string)};
}

Test(request_text, comparisons_respect_the_length)
{
    const struct request_text absent = {.data = NULL};
    const struct request_text text = {.data = "GETS", .len_bytes = 3};

    cr_assert(request_text_equals(text, "GET"));
    cr_assert_not(request_text_equals(text, "GE"));
    cr_assert_not(request_text_equals(text, "GETS"));
    cr_assert(request_text_starts_with(text, "GE"));
    cr_assert_not(request_text_starts_with(text, "GETS"));
    cr_assert_not(request_text_equals(absent, "GET"));
    cr_assert_not(request_text_starts_with(absent, "G"));
}

Test(request_text, skip_removes_only_a_matching_prefix)
{
    struct request_text text = text_of("/ui/a");

    cr_assert_not(request_text_skip(&text, "/v3/"));
    cr_assert(request_text_skip(&text, "/ui/"));
    cr_assert(request_text_equals(text, "a"));
}

Test(request_text, split_consumes_one_part_at_a_time)
{
    struct request_text text = text_of("a&&bc");

    cr_assert(request_text_equals(request_text_split(&text, '&'), "a"));
    cr_assert_eq(request_text_split(&text, '&').len_bytes, 0);
    cr_assert(request_text_equals(request_text_split(&text, '&'), "bc"));
    cr_assert_eq(text.len_bytes, 0);
}
