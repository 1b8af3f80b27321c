/*
 * Tests hex decoding of every byte value and every invalid character.
 */
#include "common/base/hex.h"

#include <criterion/criterion.h>
#include <stdio.h>
#include <string.h>

Test(hex, every_byte_is_decoded_in_either_case)
{
    for (unsigned byte = 0; byte < 256; byte++) {
        char digits[5];
        uint8_t out[2] = {0};

        (void)snprintf(digits, sizeof(digits), "%02x%02X", byte, byte);
        cr_assert(ms_hex_decode(digits, out, 2), "%s", digits);
        cr_assert(out[0] == byte && out[1] == byte, "%s", digits);
    }
}

Test(hex, rejects_invalid_digit_in_either_position)
{
    for (int c = 0; c < 256; c++) {
        const char high[] = {(char)c, '1'};
        const char low[] = {'1', (char)c};
        bool is_digit = c != 0 && strchr("0123456789abcdefABCDEF", c) != NULL;
        uint8_t out;

        cr_assert_eq(ms_hex_decode(high, &out, 1), is_digit, "%d", c);
        cr_assert_eq(ms_hex_decode(low, &out, 1), is_digit, "%d", c);
    }
}
