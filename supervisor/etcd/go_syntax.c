#include "supervisor/etcd/go_syntax.h"

#include <ctype.h>
#include <stdckdint.h>
#include <string.h>

#include "common/base/decimal.h"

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

/* Returns the length of a unit in nanoseconds, or 0 if the unit is unknown. */
static int64_t unit_ns(const char *name, size_t name_bytes)
{
    static const struct {
        const char *name;
        int64_t ns;
    } units[] = {{"ns", 1},       {"us", 1000},      {"\u00b5s", 1000},  {"\u03bcs", 1000},
                 {"ms", 1000000}, {"s", 1000000000}, {"m", 60000000000}, {"h", 3600000000000}};

    for (size_t i = 0; i < sizeof(units) / sizeof(units[0]); i++) {
        if (strlen(units[i].name) == name_bytes && memcmp(units[i].name, name, name_bytes) == 0) {
            return units[i].ns;
        }
    }
    return 0;
}

/* Parses one number and its unit at *text, such as 1.5h, and advances *text. */
static bool take_term(const char **text, int64_t *out_ns)
{
    const size_t whole_digits = strspn(*text, DIGITS);
    const char *fraction = *text + whole_digits + ((*text)[whole_digits] == '.');
    const size_t fraction_digits = strspn(fraction, DIGITS);
    const char *unit = fraction + fraction_digits;
    const size_t unit_bytes = strcspn(unit, DIGITS ".");
    const int64_t scale_ns = unit_ns(unit, unit_bytes);
    uint64_t whole = 0;
    int64_t fraction_ns = 0;

    if (scale_ns == 0 || whole_digits + fraction_digits == 0 ||
        (whole_digits > 0 && !ms_decimal_parse(*text, whole_digits, &whole))) {
        return false;
    }
    for (size_t i = fraction_digits; i > 0; i--) {
        fraction_ns = (fraction_ns + (fraction[i - 1] - '0') * scale_ns) / 10;
    }
    *text = unit + unit_bytes;
    return !ckd_mul(out_ns, whole, scale_ns) && !ckd_add(out_ns, *out_ns, fraction_ns);
}

bool go_parse_duration(const char *text, int64_t *out_ns)
{
    const int sign = take_sign(&text);
    int64_t total_ns = 0;

    if (strcmp(text, "0") != 0) {
        do {
            int64_t term_ns;

            if (!take_term(&text, &term_ns) || ckd_add(&total_ns, total_ns, term_ns)) {
                return false;
            }
        } while (*text != '\0');
    }
    *out_ns = sign * total_ns;
    return true;
}
