/*
 * Tests the escaping, scanning and unescaping of JSON strings.
 */
#include "common/base/json.h"

#include <criterion/criterion.h>
#include <string.h>

static void expect_escaped(const char *text, enum ms_json_style style, const char *wanted)
{
    char escaped[128] = "";

    cr_assert_eq(ms_json_escape(text, strlen(text), style, NULL), strlen(wanted));
    cr_assert_eq(ms_json_escape(text, strlen(text), style, escaped), strlen(wanted));
    cr_assert_str_eq(escaped, wanted);
}

Test(json, each_style_escapes_its_characters)
{
    static const char text[] = "a\"\\\n\x7f\xc2\x9b\xc2\xa0\xff";

    expect_escaped(text, MS_JSON_MINIMAL, "a\\\"\\\\\\u000a\x7f\xc2\x9b\xc2\xa0\xef\xbf\xbd");
    expect_escaped(text, MS_JSON_WITH_DEL, "a\\\"\\\\\\u000a\\u007f\xc2\x9b\xc2\xa0\xef\xbf\xbd");
    expect_escaped(text, MS_JSON_TERMINAL, "a\\\"\\\\\\n\\u007f\\u009b\xc2\xa0\\ufffd");
    expect_escaped("\xd8\x9c\xe2\x80\x8f\xd7\x90", MS_JSON_TERMINAL, "\\u061c\\u200f\xd7\x90");
}

static struct ms_json_scanner scanner_of(const char *text)
{
    return (struct ms_json_scanner){(const uint8_t *)text, (const uint8_t *)text + strlen(text)};
}

Test(json, a_string_is_scanned_and_decoded)
{
    struct ms_json_scanner in = scanner_of(" \"a\\\"\\n\\u00e9\\ud83d\\ude00\"\t, ");
    struct ms_json_string string;
    uint8_t decoded[32] = {0};
    size_t len_bytes;

    cr_assert_null(ms_json_scan_string(&in, &string));
    cr_assert(string.has_escapes);
    cr_assert(ms_json_unescape(&string, decoded, &len_bytes));
    cr_assert_str_eq((char *)decoded, "a\"\n\xc3\xa9\xf0\x9f\x98\x80");
    cr_assert_eq(len_bytes, 9);
    cr_assert_not(ms_json_accept(&in, '}'));
    cr_assert(ms_json_accept(&in, ','));
    cr_assert_eq(ms_json_peek(&in), 0);
}

Test(json, a_syntax_error_is_reported_at_its_position)
{
    static const struct {
        const char *text;
        ptrdiff_t position;
    } cases[] = {{" 1", 1}, {"\"ab", 3}, {"\"a\\", 3}, {"\"a\nb\"", 2}, {"\"a\xff\"", 1}};

    for (size_t i = 0; i < sizeof(cases) / sizeof(cases[0]); i++) {
        struct ms_json_scanner in = scanner_of(cases[i].text);
        struct ms_json_string string;

        cr_assert_not_null(ms_json_scan_string(&in, &string), "case %zu", i);
        cr_assert_eq((const char *)in.at - cases[i].text, cases[i].position, "case %zu", i);
    }
}

Test(json, invalid_escapes_are_rejected)
{
    static const char *const cases[] = {"\"\\x\"", "\"\\u12\"", "\"\\ud83d\"", "\"\\ude00\"",
                                        "\"\\ud83d\\u0041\""};

    for (size_t i = 0; i < sizeof(cases) / sizeof(cases[0]); i++) {
        struct ms_json_scanner in = scanner_of(cases[i]);
        struct ms_json_string string;
        uint8_t decoded[32];
        size_t len_bytes;

        cr_assert_null(ms_json_scan_string(&in, &string));
        cr_assert_not(ms_json_unescape(&string, decoded, &len_bytes), "%s", cases[i]);
    }
}
