/*
 * library: functions are found in their order, and what is missing is named.
 */
#include "common/library.h"

#include <criterion/criterion.h>
#include <string.h>

static struct {
    int (*lower)(int letter);
    int (*upper)(int letter);
} calls;

Test(library, functions_come_in_the_order_of_their_names)
{
    const char *const names[] = {"tolower", "toupper"};

    cr_assert_eq(ms_library_load("libc.so.6", names, 2, &calls, NULL), MS_OK);
    cr_assert_eq(calls.lower('A'), 'a');
    cr_assert_eq(calls.upper('a'), 'A');
}

Test(library, what_is_missing_is_named)
{
    const char *const names[] = {"tolower", "tosideways"};
    struct ms_err err;

    cr_assert_eq(ms_library_load("libc.so.6", names, 2, &calls, &err), MS_EUNAVAILABLE);
    cr_assert_not_null(strstr(err.text, "tosideways"));
    cr_assert_eq(ms_library_load("libnone.so.0", names, 1, &calls, &err), MS_EUNAVAILABLE);
    cr_assert_not_null(strstr(err.text, "libnone.so.0"));
}
