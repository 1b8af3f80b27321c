/*
 * Tests decimal parsing with valid and invalid input.
 */
#include "common/base/decimal.h"

#include <criterion/criterion.h>
#include <string.h>

Test(decimal, parses_digits)
{
    static const struct {
        const char *text;
        uint64_t value;
    } rows[] = {{"0", 0},
                {"7", 7},
                {"0012", 12},
                {"18446744073709551615", UINT64_MAX},
                {"00000000000000000000000001", 1}};
    uint64_t value;

    for (size_t i = 0; i < sizeof(rows) / sizeof(rows[0]); i++) {
        cr_assert(ms_decimal_parse(rows[i].text, strlen(rows[i].text), &value), "%s", rows[i].text);
        cr_assert_eq(value, rows[i].value);
    }
    cr_assert(ms_decimal_parse("123", 2, &value));
    cr_assert_eq(value, 12, "only len_bytes characters must be parsed");
}

Test(decimal, invalid_input_leaves_output_unchanged)
{
    static const char *const bad[] = {"",    "+1",  "-1",
                                      " 1",  "1 ",  "1a",
                                      "0x1", "1.0", "18446744073709551616",
                                      "/",   ":",   "99999999999999999999999"};
    uint64_t value = 42;

    for (size_t i = 0; i < sizeof(bad) / sizeof(bad[0]); i++) {
        cr_assert_not(ms_decimal_parse(bad[i], strlen(bad[i]), &value), "\"%s\"", bad[i]);
    }
    cr_assert_eq(value, 42);
}

Test(decimal, formats_without_leading_zeros)
{
    char text[21] = "";

    cr_assert_eq(ms_decimal_format(0, text), 1);
    cr_assert_str_eq(text, "0");
    cr_assert_eq(ms_decimal_format(UINT64_MAX, text), 20);
    cr_assert_str_eq(text, "18446744073709551615");
}
