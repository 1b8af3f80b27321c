#include "common/base/base64.h"

static const char digits[] = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/";

/* Maps each character to its base64 value plus one. Invalid characters map to 0. */
static const uint8_t values[256] = {
    ['A'] = 1,  ['B'] = 2,  ['C'] = 3,  ['D'] = 4,  ['E'] = 5,  ['F'] = 6,  ['G'] = 7,  ['H'] = 8,
    ['I'] = 9,  ['J'] = 10, ['K'] = 11, ['L'] = 12, ['M'] = 13, ['N'] = 14, ['O'] = 15, ['P'] = 16,
    ['Q'] = 17, ['R'] = 18, ['S'] = 19, ['T'] = 20, ['U'] = 21, ['V'] = 22, ['W'] = 23, ['X'] = 24,
    ['Y'] = 25, ['Z'] = 26, ['a'] = 27, ['b'] = 28, ['c'] = 29, ['d'] = 30, ['e'] = 31, ['f'] = 32,
    ['g'] = 33, ['h'] = 34, ['i'] = 35, ['j'] = 36, ['k'] = 37, ['l'] = 38, ['m'] = 39, ['n'] = 40,
    ['o'] = 41, ['p'] = 42, ['q'] = 43, ['r'] = 44, ['s'] = 45, ['t'] = 46, ['u'] = 47, ['v'] = 48,
    ['w'] = 49, ['x'] = 50, ['y'] = 51, ['z'] = 52, ['0'] = 53, ['1'] = 54, ['2'] = 55, ['3'] = 56,
    ['4'] = 57, ['5'] = 58, ['6'] = 59, ['7'] = 60, ['8'] = 61, ['9'] = 62, ['+'] = 63, ['-'] = 63,
    ['/'] = 64, ['_'] = 64,
};

size_t ms_base64_encode(const uint8_t *data, size_t len_bytes, char *dst)
{
    char *at = dst;
    size_t i;

    for (i = 0; i + 2 < len_bytes; i += 3) {
        uint32_t bits = (uint32_t)data[i] << 16 | (uint32_t)data[i + 1] << 8 | data[i + 2];

        *at++ = digits[bits >> 18];
        *at++ = digits[bits >> 12 & 63];
        *at++ = digits[bits >> 6 & 63];
        *at++ = digits[bits & 63];
    }
    if (i < len_bytes) {
        bool two = i + 1 < len_bytes;
        uint32_t bits = (uint32_t)data[i] << 16 | (two ? (uint32_t)data[i + 1] << 8 : 0);

        *at++ = digits[bits >> 18];
        *at++ = digits[bits >> 12 & 63];
        *at++ = two ? digits[bits >> 6 & 63] : '=';
        *at++ = '=';
    }
    return (size_t)(at - dst);
}

/*
 * Decodes groups of four base64 characters into dst. Stops at the first group that contains padding
 * or another character outside the base64 alphabet. Returns the number of characters consumed.
 */
static size_t decode_groups(const char *text, size_t len_bytes, uint8_t *dst)
{
    size_t at;

    for (at = 0; at + 4 <= len_bytes; at += 4) {
        uint8_t a = values[(uint8_t)text[at]];
        uint8_t b = values[(uint8_t)text[at + 1]];
        uint8_t c = values[(uint8_t)text[at + 2]];
        uint8_t d = values[(uint8_t)text[at + 3]];
        uint32_t bits;

        if (a == 0 || b == 0 || c == 0 || d == 0) {
            break;
        }
        bits = (uint32_t)(a - 1) << 18 | (uint32_t)(b - 1) << 12 | (uint32_t)(c - 1) << 6 |
               (uint32_t)(d - 1);
        *dst++ = (uint8_t)(bits >> 16);
        *dst++ = (uint8_t)(bits >> 8);
        *dst++ = (uint8_t)bits;
    }
    return at;
}

bool ms_base64_decode(const char *text, size_t len_bytes, uint8_t *dst, size_t *out_bytes)
{
    size_t at = decode_groups(text, len_bytes, dst);
    uint8_t *end = dst + at / 4 * 3;
    uint32_t bits = 0;
    size_t group_digits = 0; /* base64 characters seen in the current, incomplete group of four */
    size_t pads = 0;

    for (; at < len_bytes; at++) {
        uint8_t value = values[(uint8_t)text[at]];

        if (text[at] == '\r' || text[at] == '\n') {
            continue;
        }
        if (text[at] == '=') {
            pads++;
            continue;
        }
        if (value == 0 || pads > 0) {
            return false;
        }
        bits = bits << 6 | (uint32_t)(value - 1);
        if (++group_digits == 4) {
            *end++ = (uint8_t)(bits >> 16);
            *end++ = (uint8_t)(bits >> 8);
            *end++ = (uint8_t)bits;
            group_digits = 0;
        }
    }
    if (group_digits == 1 || (pads > 0 && (group_digits == 0 || group_digits + pads != 4))) {
        return false;
    }
    if (group_digits > 1) {
        bits <<= 6 * (4 - group_digits);
        *end++ = (uint8_t)(bits >> 16);
        if (group_digits == 3) {
            *end++ = (uint8_t)(bits >> 8);
        }
    }
    *out_bytes = (size_t)(end - dst);
    return true;
}
