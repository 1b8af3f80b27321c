/*
 * Tests base64 round trips at every length, and the variants that other encoders produce.
 */
#include "common/base/base64.h"

#include <criterion/criterion.h>
#include <string.h>

Test(base64, round_trip_decodes_in_place)
{
    for (size_t length = 0; length < 300; length++) {
        uint8_t data[300];
        char text[MS_BASE64_ENCODED_BYTES(300)];
        size_t decoded = 0;
        size_t text_bytes;

        for (size_t i = 0; i < length; i++) {
            data[i] = (uint8_t)(i * 167 + length);
        }
        text_bytes = ms_base64_encode(data, length, text);
        cr_assert_eq(text_bytes, MS_BASE64_ENCODED_BYTES(length));
        cr_assert(ms_base64_decode(text, text_bytes, (uint8_t *)text, &decoded));
        cr_assert(decoded == length && memcmp(text, data, length) == 0);
    }
}

static bool decodes_to(const char *text, const char *expected)
{
    uint8_t data[64];
    size_t length;

    cr_assert_geq(sizeof(data), MS_BASE64_DECODED_BYTES(strlen(text)));
    return ms_base64_decode(text, strlen(text), data, &length) && length == strlen(expected) &&
           memcmp(data, expected, length) == 0;
}

Test(base64, accepts_both_alphabets_optional_padding_and_newlines)
{
    cr_assert(decodes_to("Zm9vYg==", "foob"));
    cr_assert(decodes_to("Zm9vYg", "foob"));
    cr_assert(decodes_to("Zm9vYmE", "fooba"));
    cr_assert(decodes_to("//+/", "\xff\xff\xbf"));
    cr_assert(decodes_to("__-_", "\xff\xff\xbf"));
    cr_assert(decodes_to("Zm\n9vYg=\r\n=\n", "foob"));
}

Test(base64, rejects_invalid_input)
{
    static const char *const texts[] = {"Z",     "Zm9vY",    "Zm9vYg=", "Zm9vYg===", "Zg==Zg==",
                                        "Zm9v=", "Zm9v====", "=",       "Zm 9v",     "Zm9\xff"};

    for (size_t i = 0; i < sizeof(texts) / sizeof(texts[0]); i++) {
        uint8_t data[64];
        size_t length;

        cr_assert_not(ms_base64_decode(texts[i], strlen(texts[i]), data, &length), "%s", texts[i]);
    }
}
