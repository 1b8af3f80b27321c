#include "common/base/decimal.h"

#include <stdio.h>
#include <string.h>

bool ms_decimal_parse(const char *text, size_t len_bytes, uint64_t *out)
{
    uint64_t value = 0;

    if (len_bytes == 0) {
        return false;
    }
    for (size_t i = 0; i < len_bytes; i++) {
        unsigned digit = (unsigned)(text[i] - '0');

        if (digit > 9 || value > (UINT64_MAX - digit) / 10) {
            return false;
        }
        value = value * 10 + digit;
    }
    *out = value;
    return true;
}

size_t ms_decimal_format(uint64_t value, char *dst)
{
    char digits[20];
    size_t first = sizeof(digits);

    do {
        digits[--first] = (char)('0' + value % 10);
        value /= 10;
    } while (value > 0);
    memcpy(dst, digits + first, sizeof(digits) - first);
    return sizeof(digits) - first;
}

const char *ms_decimal_format_size(uint64_t size_bytes, char dst[static MS_DECIMAL_SIZE_BYTES])
{
    static const char *const units[] = {"B", "KiB", "MiB", "GiB", "TiB"};
    double size = (double)size_bytes;
    size_t unit = 0;

    for (; size >= 1024 && unit + 1 < sizeof(units) / sizeof(units[0]); unit++) {
        size /= 1024;
    }
    (void)snprintf(dst, MS_DECIMAL_SIZE_BYTES, "%.*f%s", unit > 0 ? 1 : 0, size, units[unit]);
    return dst;
}
