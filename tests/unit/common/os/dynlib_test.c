/*
 * Tests symbol resolution, and the errors for a missing library or symbol.
 */
#include "common/os/dynlib.h"

#include <criterion/criterion.h>
#include <string.h>

static struct {
    int (*lower)(int letter);
    int (*upper)(int letter);
} functions;

Test(dynlib, resolves_symbols_in_order)
{
    const char *const names[] = {"tolower", "toupper"};

    cr_assert_eq(ms_dynlib_load("libc.so.6", names, 2, &functions, NULL), MS_OK);
    cr_assert_eq(functions.lower('A'), 'a');
    cr_assert_eq(functions.upper('a'), 'A');
}

Test(dynlib, error_names_missing_library_or_symbol)
{
    const char *const names[] = {"tolower", "tosideways"};
    struct ms_err err;

    cr_assert_eq(ms_dynlib_load("libc.so.6", names, 2, &functions, &err), MS_EUNAVAILABLE);
    cr_assert_not_null(strstr(err.text, "tosideways"));
    cr_assert_eq(ms_dynlib_load("libnone.so.0", names, 1, &functions, &err), MS_EUNAVAILABLE);
    cr_assert_not_null(strstr(err.text, "libnone.so.0"));
}
