#include "common/base/utf8.h"

size_t ms_utf8_sequence(const uint8_t *data, size_t len_bytes)
{
    uint8_t lead = data[0];
    uint8_t low = 0x80;
    uint8_t high = 0xbf;
    size_t length;

    if (lead < 0x80) {
        return 1;
    }
    if (lead < 0xc2 || lead > 0xf4) {
        return 0;
    }
    length = lead < 0xe0 ? 2 : lead < 0xf0 ? 3 : 4;
    if (length > len_bytes) {
        return 0;
    }
    /*
     * Restrict the range of the second byte, to reject overlong forms, surrogates and values above
     * U+10FFFF.
     */
    if (lead == 0xe0) {
        low = 0xa0;
    } else if (lead == 0xed) {
        high = 0x9f;
    } else if (lead == 0xf0) {
        low = 0x90;
    } else if (lead == 0xf4) {
        high = 0x8f;
    }
    if (data[1] < low || data[1] > high) {
        return 0;
    }
    for (size_t i = 2; i < length; i++) {
        if (data[i] < 0x80 || data[i] > 0xbf) {
            return 0;
        }
    }
    return length;
}

uint32_t ms_utf8_decode(const uint8_t *data, size_t len_bytes)
{
    uint32_t point = len_bytes == 1 ? data[0] : data[0] & (0x7fU >> len_bytes);

    for (size_t i = 1; i < len_bytes; i++) {
        point = point << 6 | (data[i] & 0x3fU);
    }
    return point;
}

size_t ms_utf8_printable(const uint8_t *data, size_t len_bytes)
{
    /* The general categories Cc, Zl and Zp, and the property Bidi_Control. */
    static const struct {
        uint32_t first;
        uint32_t last;
    } unsafe[] = {{0x00, 0x1f},     {0x7f, 0x9f},     {0x061c, 0x061c},
                  {0x200e, 0x200f}, {0x2028, 0x202e}, {0x2066, 0x2069}};
    const size_t length = ms_utf8_sequence(data, len_bytes);
    const uint32_t point = length > 0 ? ms_utf8_decode(data, length) : 0;

    for (size_t i = 0; i < sizeof(unsafe) / sizeof(unsafe[0]) && point >= unsafe[i].first; i++) {
        if (point <= unsafe[i].last) {
            return 0;
        }
    }
    return length;
}

bool ms_utf8_is_valid(const uint8_t *data, size_t len_bytes)
{
    for (size_t at = 0; at < len_bytes;) {
        size_t length = ms_utf8_sequence(data + at, len_bytes - at);

        if (length == 0) {
            return false;
        }
        at += length;
    }
    return true;
}

size_t ms_utf8_encode(uint32_t point, uint8_t *dst)
{
    size_t length = point < 0x80 ? 1 : point < 0x800 ? 2 : point < 0x10000 ? 3 : 4;

    if (length == 1) {
        dst[0] = (uint8_t)point;
        return 1;
    }
    for (size_t i = length - 1; i > 0; i--) {
        dst[i] = (uint8_t)(0x80 | (point & 0x3f));
        point >>= 6;
    }
    dst[0] = (uint8_t)(0xf00 >> length | point);
    return length;
}
