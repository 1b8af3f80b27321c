#include "common/v3/json_number.h"

#include <stdckdint.h>
#include <stddef.h>

/*
 * The parser caps the magnitude of an exponent at this value. The cap does not change the outcome:
 * with such an exponent, a nonzero number is either too large or not an integer.
 */
#define EXPONENT_MAX 1000000

struct number {
    bool is_negative;
    bool is_too_long;   /* True if the significant digits do not fit into 64 bits. */
    uint64_t magnitude; /* The absolute value is magnitude * 10^exponent. */
    long exponent;
};

static bool is_digit(uint8_t byte)
{
    return byte >= '0' && byte <= '9';
}

/*
 * Appends a decimal digit to number->magnitude. A zero is not appended at once, but only counted in
 * *zeros. The counted zeros are appended when a nonzero digit follows. Trailing zeros therefore
 * cannot overflow the magnitude, and the caller adds their count to the exponent.
 */
static void add_digit(struct number *number, long *zeros, unsigned digit)
{
    if (digit == 0) {
        *zeros += number->magnitude > 0;
        return;
    }
    for (; *zeros >= 0; (*zeros)--) {
        unsigned last = *zeros == 0 ? digit : 0;

        if (ckd_mul(&number->magnitude, number->magnitude, 10) ||
            ckd_add(&number->magnitude, number->magnitude, last)) {
            number->is_too_long = true;
        }
    }
    *zeros = 0;
}

static const uint8_t *parse_exponent(const uint8_t *at, const uint8_t *end, long *out)
{
    bool is_negative = at < end && *at == '-';
    long exponent = 0;

    if (at < end && (*at == '-' || *at == '+')) {
        at++;
    }
    if (at == end || !is_digit(*at)) {
        return NULL;
    }
    for (; at < end && is_digit(*at); at++) {
        exponent = exponent < EXPONENT_MAX ? exponent * 10 + (*at - '0') : exponent;
    }
    *out = is_negative ? -exponent : exponent;
    return at;
}

static bool parse(struct ms_bytes text, struct number *out)
{
    const uint8_t *at = text.data;
    const uint8_t *end = at + text.len_bytes;
    struct number number = {.is_negative = at < end && *at == '-'};
    long exponent = 0;
    long zeros = 0;

    at += number.is_negative;
    if (at == end || !is_digit(*at) || (*at == '0' && at + 1 < end && is_digit(at[1]))) {
        return false;
    }
    for (; at < end && is_digit(*at); at++) {
        add_digit(&number, &zeros, *at - '0');
    }
    if (at < end && *at == '.') {
        at++;
        if (at == end || !is_digit(*at)) {
            return false;
        }
        for (; at < end && is_digit(*at); at++) {
            add_digit(&number, &zeros, *at - '0');
            number.exponent--;
        }
    }
    if (at < end && (*at == 'e' || *at == 'E')) {
        at = parse_exponent(at + 1, end, &exponent);
    }
    number.exponent += exponent + zeros;
    *out = number;
    return at == end;
}

bool v3_json_is_number(struct ms_bytes text)
{
    struct number number;

    return parse(text, &number);
}

static uint64_t max_magnitude(enum v3_kind kind, bool is_negative)
{
    switch (kind) {
    case V3_INT64:
        return (uint64_t)INT64_MAX + is_negative;
    case V3_ENUM:
        return (uint64_t)INT32_MAX + is_negative;
    case V3_UINT64:
        return is_negative ? 0 : UINT64_MAX;
    case V3_UINT32:
        return is_negative ? 0 : UINT32_MAX;
    case V3_BOOL:
    case V3_BYTES:
    case V3_STRING:
    case V3_SUB:
        break;
    }
    return 0;
}

bool v3_json_integer(struct ms_bytes text, enum v3_kind kind, uint64_t *out)
{
    struct number number;

    if (!parse(text, &number) || number.is_too_long) {
        return false;
    }
    for (; number.magnitude > 0 && number.exponent != 0; number.exponent--) {
        if (number.exponent < 0 || ckd_mul(&number.magnitude, number.magnitude, 10)) {
            return false;
        }
    }
    if (number.magnitude > max_magnitude(kind, number.is_negative)) {
        return false;
    }
    *out = number.is_negative ? 0 - number.magnitude : number.magnitude;
    return true;
}
