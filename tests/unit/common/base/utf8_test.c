/*
 * Tests every code point, and the byte sequences that RFC 3629 forbids.
 */
#include "common/base/utf8.h"

#include <criterion/criterion.h>
#include <string.h>

Test(utf8, all_code_points_except_surrogates_are_valid)
{
    for (uint32_t point = 0; point < 0x110000; point++) {
        uint8_t bytes[4];
        size_t length = ms_utf8_encode(point, bytes);
        bool is_surrogate = point >= 0xd800 && point < 0xe000;

        if (ms_utf8_sequence(bytes, length) != (is_surrogate ? 0 : length)) {
            cr_assert_fail("U+%04X", (unsigned)point);
        }
    }
}

Test(utf8, controls_line_ends_and_changes_of_direction_are_not_printable)
{
    size_t count = 0;

    for (uint32_t point = 0; point < 0x110000; point = point == 0xd7ff ? 0xe000 : point + 1) {
        uint8_t bytes[4];
        const size_t length = ms_utf8_encode(point, bytes);

        if (ms_utf8_decode(bytes, length) != point) {
            cr_assert_fail("U+%04X", (unsigned)point);
        }
        count += ms_utf8_printable(bytes, length) == 0;
    }
    cr_assert_eq(count, 65 + 2 + 12); /* The sizes of Cc, of Zl and Zp, and of Bidi_Control. */
    cr_assert_eq(ms_utf8_printable((const uint8_t *)"\xe2\x80\x8f", 3), 0);
    cr_assert_eq(ms_utf8_printable((const uint8_t *)"\xe2\x80\x8d", 3), 3); /* It joins emoji. */
}

Test(utf8, rejects_invalid_sequences)
{
    static const char *const texts[] = {
        "a\x80",
        "\xc0\x80",
        "\xc1\xbf",
        "\xe0\x9f\xbf",
        "\xf0\x8f\xbf\xbf",
        "\xf4\x90\x80\x80",
        "\xff",
        "\xc3",
        "\xe2\x82",
        "\xf0\x9f\x98",
        "\xc3(",
        "\xe2\x82(",
    };

    cr_assert(ms_utf8_is_valid((const uint8_t *)"a\xc3\xa9\xf0\x9f\x98\x80", 7));
    for (size_t i = 0; i < sizeof(texts) / sizeof(texts[0]); i++) {
        cr_assert_not(ms_utf8_is_valid((const uint8_t *)texts[i], strlen(texts[i])), "%zu", i);
    }
}
