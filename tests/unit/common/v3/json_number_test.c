/*
 * Tests that JSON integers are parsed exactly and that invalid numbers are rejected.
 */
#include "common/v3/json_number.h"

#include <criterion/criterion.h>
#include <string.h>

static struct ms_bytes text_of(const char *text)
{
    return (struct ms_bytes){(const uint8_t *)text, strlen(text)};
}

Test(v3_json_number, integers_are_exact_in_any_notation)
{
    static const struct {
        const char *text;
        uint64_t number;
    } cases[] = {
        {"0", 0},
        {"-0.0e5", 0},
        {"7", 7},
        {"-7", (uint64_t)-7},
        {"100", 100},
        {"1001", 1001},
        {"1.0", 1},
        {"1e2", 100},
        {"2.50E+1", 25},
        {"1200e-2", 12},
        {"0.00012e5", 12},
        {"1.0000000000000000000000000000000", 1},
        {"10000000000000000000000000000000e-31", 1},
        {"9223372036854775807", INT64_MAX},
        {"922337203685477580.7e1", INT64_MAX},
        {"-9223372036854775808", (uint64_t)INT64_MIN},
    };

    for (size_t i = 0; i < sizeof(cases) / sizeof(cases[0]); i++) {
        uint64_t number = 1234;

        cr_assert(v3_json_integer(text_of(cases[i].text), V3_INT64, &number), "%s", cases[i].text);
        cr_assert_eq(number, cases[i].number, "%s", cases[i].text);
    }
}

Test(v3_json_number, fractional_and_out_of_range_numbers_are_rejected)
{
    static const struct {
        const char *text;
        enum v3_kind kind;
    } cases[] = {
        {"9223372036854775808", V3_INT64},
        {"-9223372036854775809", V3_INT64},
        {"1e19", V3_INT64},
        {"1e999999999999999999999", V3_INT64},
        {"1e-999999999999999999999", V3_INT64},
        {"0.5", V3_INT64},
        {"-1", V3_UINT64},
        {"18446744073709551616", V3_UINT64},
        {"4294967296", V3_UINT32},
        {"2147483648", V3_ENUM},
    };
    uint64_t number = 1234;

    for (size_t i = 0; i < sizeof(cases) / sizeof(cases[0]); i++) {
        cr_assert(v3_json_is_number(text_of(cases[i].text)), "%s", cases[i].text);
        cr_assert_not(v3_json_integer(text_of(cases[i].text), cases[i].kind, &number), "%s",
                      cases[i].text);
    }
    cr_assert_eq(number, 1234);
    cr_assert(v3_json_integer(text_of("18446744073709551615"), V3_UINT64, &number));
    cr_assert_eq(number, UINT64_MAX);
}

Test(v3_json_number, invalid_syntax_is_rejected)
{
    static const char *const texts[] = {"",   "-",   "+1", "01", "1.",   ".5",
                                        "1e", "1e+", "1x", " 1", "0x10", "--1"};

    for (size_t i = 0; i < sizeof(texts) / sizeof(texts[0]); i++) {
        cr_assert_not(v3_json_is_number(text_of(texts[i])), "%s", texts[i]);
    }
}
