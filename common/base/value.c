#include "common/base/value.h"

#include <stdckdint.h>
#include <strings.h>

#include "common/base/decimal.h"
#include "common/base/text.h"

#define SECOND_NS UINT64_C(1000000000)

/* A table of units ends with a row without names. */
struct unit {
    const char *names; /* in the form "first|second" */
    uint64_t factor;
};

static const struct unit size_units[] = {
    {"b", 1},
    {"k|kb|ki|kib", UINT64_C(1) << 10},
    {"m|mb|mi|mib", UINT64_C(1) << 20},
    {"g|gb|gi|gib", UINT64_C(1) << 30},
    {"t|tb|ti|tib", UINT64_C(1) << 40},
    {NULL, 0},
};

static const struct unit time_units[] = {
    {"ns", 1},
    {"us|\u00b5s|\u03bcs", 1000},
    {"ms", 1000000},
    {"s|sec|secs|second|seconds", SECOND_NS},
    {"m|min|mins|minute|minutes", 60 * SECOND_NS},
    {"h|hr|hrs|hour|hours", 3600 * SECOND_NS},
    {"d|day|days", 86400 * SECOND_NS},
    {"w|week|weeks", 604800 * SECOND_NS},
    {NULL, 0},
};

static struct ms_bytes trimmed(const char *text)
{
    return ms_text_trim(ms_bytes_of_text(text));
}

static bool find_word(struct ms_bytes word, const char *choices, uint64_t *out_position)
{
    struct ms_bytes rest = ms_bytes_of_text(choices);

    for (uint64_t position = 0; rest.len_bytes > 0; position++) {
        const struct ms_bytes choice = ms_bytes_split(&rest, '|');

        if (choice.len_bytes == word.len_bytes &&
            strncasecmp(ms_bytes_chars(choice), ms_bytes_chars(word), word.len_bytes) == 0) {
            *out_position = position;
            return true;
        }
    }
    return false;
}

bool ms_value_parse_choice(const char *text, const char *choices, uint64_t *out_position)
{
    return find_word(trimmed(text), choices, out_position);
}

bool ms_value_parse_bool(const char *text, bool *out)
{
    uint64_t position;

    if (!ms_value_parse_choice(text, "false|true|no|yes|off|on|f|t|n|y|0|1", &position)) {
        return false;
    }
    *out = position % 2 == 1;
    return true;
}

bool ms_value_parse_number(const char *text, uint64_t *out)
{
    const struct ms_bytes digits = trimmed(text);

    return ms_decimal_parse(ms_bytes_chars(digits), digits.len_bytes, out);
}

/* Takes the leading bytes of *text that are in `set` or, if is_member is false, that are not. */
static struct ms_bytes take_span(struct ms_bytes *text, const char *set, bool is_member)
{
    struct ms_bytes span = ms_bytes_of(text->data, 0);

    for (; text->len_bytes > 0 && (strchr(set, *text->data) != NULL) == is_member; text->data++) {
        text->len_bytes--;
        span.len_bytes++;
    }
    return span;
}

/* Takes one number and its unit, such as 1.5h, from *text, and adds their product to *sum. */
static bool add_term(struct ms_bytes *text, const struct unit *unit, uint64_t *sum)
{
    const struct ms_bytes whole = take_span(text, "0123456789", true);
    const struct ms_bytes fraction =
        take_span(text, ms_bytes_skip(text, ".") ? "0123456789" : "", true);
    const struct ms_bytes name = ms_text_trim(take_span(text, "0123456789.", false));
    uint64_t number = 0;
    uint64_t part = 0;
    uint64_t position;

    if (unit == time_units && ms_bytes_equal_text(name, "M")) {
        return false;
    }
    while (unit->names != NULL && !find_word(name, unit->names, &position)) {
        unit++;
    }
    if (unit->names == NULL ||
        (whole.len_bytes > 0 ? !ms_decimal_parse(ms_bytes_chars(whole), whole.len_bytes, &number)
                             : fraction.len_bytes == 0)) {
        return false;
    }
    for (size_t i = fraction.len_bytes; i > 0; i--) {
        part = (part + (uint64_t)(fraction.data[i - 1] - '0') * unit->factor) / 10;
    }
    return !ckd_mul(&number, number, unit->factor) && !ckd_add(&number, number, part) &&
           !ckd_add(sum, *sum, number);
}

bool ms_value_parse_size(const char *text, uint64_t *out_bytes)
{
    struct ms_bytes rest = trimmed(text);
    uint64_t size_bytes = 0;

    if (!ms_value_parse_number(text, &size_bytes) &&
        (!add_term(&rest, size_units, &size_bytes) || rest.len_bytes > 0)) {
        return false;
    }
    *out_bytes = size_bytes;
    return true;
}

bool ms_value_parse_duration(const char *text, uint64_t *out_ns)
{
    struct ms_bytes rest = trimmed(text);
    uint64_t sum_ns = 0;

    if (!ms_bytes_equal_text(rest, "0")) {
        do {
            if (!add_term(&rest, time_units, &sum_ns)) {
                return false;
            }
        } while (rest.len_bytes > 0);
    }
    *out_ns = sum_ns;
    return true;
}
