#include "common/base/hex.h"

static int value_of(char digit)
{
    if (digit >= '0' && digit <= '9') {
        return digit - '0';
    }
    if (digit >= 'a' && digit <= 'f') {
        return digit - 'a' + 10;
    }
    if (digit >= 'A' && digit <= 'F') {
        return digit - 'A' + 10;
    }
    return -1;
}

bool ms_hex_decode(const char *digits, uint8_t *dst, size_t count)
{
    for (size_t i = 0; i < count; i++) {
        int high = value_of(digits[2 * i]);
        int low = value_of(digits[2 * i + 1]);

        if (high < 0 || low < 0) {
            return false;
        }
        dst[i] = (uint8_t)(high << 4 | low);
    }
    return true;
}
