/*
 * Tests error formatting and status descriptions.
 */
#include "common/base/err.h"

#include <criterion/criterion.h>
#include <errno.h>
#include <string.h>

Test(err, set_returns_the_status_it_was_given)
{
    struct ms_err err;

    cr_assert_eq(ms_err_set(&err, MS_ENOSPC, 0, "no space for %d", 7), MS_ENOSPC);
    cr_assert_eq(err.status, MS_ENOSPC);
    cr_assert_eq(err.sys_errno, 0);
    cr_assert_str_eq(err.text, "no space for 7");
}

Test(err, set_accepts_null_err)
{
    cr_assert_eq(ms_err_set(NULL, MS_EIO, EIO, "ignored"), MS_EIO);
}

Test(err, set_appends_errno_description)
{
    struct ms_err err;

    (void)ms_err_set(&err, MS_EIO, ENOENT, "open %s", "x");
    cr_assert_eq(err.sys_errno, ENOENT);
    cr_assert_str_eq(err.text, "open x: No such file or directory");
}

Test(err, set_prints_unknown_errno_as_number)
{
    struct ms_err err;

    (void)ms_err_set(&err, MS_EIO, 99999, "strange");
    cr_assert_str_eq(err.text, "strange: errno 99999");
}

Test(err, set_truncates_long_text)
{
    struct ms_err err;
    char text[2 * MS_ERR_TEXT_BYTES];

    memset(text, 'a', sizeof(text) - 1);
    text[sizeof(text) - 1] = '\0';
    (void)ms_err_set(&err, MS_EIO, EIO, "%s", text);
    cr_assert_eq(strlen(err.text), sizeof(err.text) - 1);
}

Test(err, every_status_has_a_number_and_a_text)
{
#define CHECK(name, number, text)        \
    cr_assert_eq((int)(name), (number)); \
    cr_assert_str_eq(ms_status_text(name), (text));
    MS_STATUS_LIST(CHECK)
#undef CHECK
}

Test(err, other_numbers_are_unknown)
{
    cr_assert_str_eq(ms_status_text(1), "unknown status");
    cr_assert_str_eq(ms_status_text(-1000), "unknown status");
}
