#include "supervisor/etcd/go_syntax.h"

#include <ctype.h>
#include <stdckdint.h>
#include <string.h>

#include "common/base/value.h"

#define DIGITS "0123456789"

bool go_parse_bool(const char *text, bool *out)
{
    static const char *const spellings[] = {"0",     "1",    "f",     "t",    "F",     "T",
                                            "false", "true", "False", "True", "FALSE", "TRUE"};

    for (size_t i = 0; i < sizeof(spellings) / sizeof(spellings[0]); i++) {
        if (strcmp(text, spellings[i]) == 0) {
            *out = i % 2 == 1;
            return true;
        }
    }
    return false;
}

/* Skips a sign at *text. Returns -1 for a minus sign, and otherwise 1. */
static int take_sign(const char **text)
{
    const char first = **text;

    *text += first == '-' || first == '+';
    return first == '-' ? -1 : 1;
}

/* Skips a prefix that selects the base, and returns the base. */
static int take_base(const char **text)
{
    const int letter = (*text)[0] == '0' ? tolower((unsigned char)(*text)[1]) : '\0';

    if (letter == '\0') {
        return 10;
    }
    *text += letter == 'x' || letter == 'b' || letter == 'o' ? 2 : 1;
    return letter == 'x' ? 16 : letter == 'b' ? 2 : 8;
}

bool go_parse_integer(const char *text, int64_t *out)
{
    static const char digits[] = DIGITS "abcdef";
    const int sign = take_sign(&text);
    const int base = take_base(&text);
    int64_t value = 0;

    if (base == 10 && *text == '_') {
        return false;
    }
    do {
        const char *digit;

        text += *text == '_';
        digit = memchr(digits, tolower((unsigned char)*text), (size_t)base);
        if (digit == NULL || ckd_mul(&value, value, base) ||
            ckd_add(&value, value, sign * (digit - digits))) {
            return false;
        }
    } while (*++text != '\0');
    *out = value;
    return true;
}

bool go_parse_duration(const char *text, int64_t *out_ns)
{
    const int sign = take_sign(&text);
    uint64_t total_ns;

    /* Without other characters, only the units and forms that Go knows are left. */
    if (text[strspn(text, DIGITS ".nu\u00b5\u03bcmsh")] != '\0' ||
        !ms_value_parse_duration(text, &total_ns) || total_ns > INT64_MAX) {
        return false;
    }
    *out_ns = sign * (int64_t)total_ns;
    return true;
}
