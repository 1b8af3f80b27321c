/*
 * Property tests of the value parsers: every spelling of a random value parses to that value, and
 * ambiguous or overflowing text is rejected.
 */
#include "common/base/value.h"

#include <criterion/criterion.h>
#include <ctype.h>
#include <string.h>

#include "tests/support/seed.h"

#define ROUNDS     5000
#define TEXT_BYTES 256

#define COUNT(array)      (sizeof(array) / sizeof((array)[0]))
#define PICK(seed, array) ((array)[test_random_below(seed, COUNT(array))])

static const char *const paddings[] = {"", "", " ", "\t", "\r\n", "\u00a0"};

/* Returns `clean` with random padding and random case. Only a lone m must stay as it is. */
static const char *typed(uint64_t *seed, const char *clean)
{
    static char text[TEXT_BYTES];
    char *end = stpcpy(text, PICK(seed, paddings));

    for (const char *c = clean; *c != '\0'; c++) {
        const bool keeps = (*c == 'm' && !isalpha(c[1])) || test_random_below(seed, 2) == 0;

        *end++ = (char)(keeps ? *c : toupper((unsigned char)*c));
    }
    (void)stpcpy(end, PICK(seed, paddings));
    return text;
}

static void check_rejected(bool parse(const char *, uint64_t *), const char *const texts[])
{
    for (; *texts != NULL; texts++) {
        uint64_t value = 42;

        cr_assert_not(parse(*texts, &value), "\"%s\"", *texts);
        cr_assert_eq(value, 42);
    }
}

Test(value, booleans_and_choices)
{
    static const char *const spellings[][2] = {{"false", "true"}, {"no", "yes"}, {"off", "on"},
                                               {"f", "t"},        {"n", "y"},    {"0", "1"}};
    static const char *const choices[] = {"wal", "walrus", "tls1.3"};
    static const char *const invalid[] = {"", "tru", "truee", "2", "true|no", "o n", "|"};
    uint64_t seed = test_seed("booleans");
    uint64_t position;
    bool value;

    for (int i = 0; i < ROUNDS; i++) {
        const bool is_true = test_random_below(&seed, 2) == 1;
        const uint64_t chosen = test_random_below(&seed, COUNT(choices));
        const char *text = typed(&seed, PICK(&seed, spellings)[is_true]);

        cr_assert(ms_value_parse_bool(text, &value) && value == is_true, "%s", text);
        text = typed(&seed, choices[chosen]);
        cr_assert(ms_value_parse_choice(text, "wal|walrus|TLS1.3", &position), "%s", text);
        cr_assert_eq(position, chosen);
    }
    for (size_t i = 0; i < COUNT(invalid); i++) {
        cr_assert_not(ms_value_parse_bool(invalid[i], &value), "%s", invalid[i]);
    }
}

Test(value, numbers)
{
    uint64_t seed = test_seed("numbers");

    for (int i = 0; i < ROUNDS; i++) {
        const int shift = (int)test_random_below(&seed, 64);
        const uint64_t number = test_random(&seed) >> shift;
        char clean[TEXT_BYTES];
        uint64_t value;

        (void)snprintf(clean, sizeof(clean), "%0*" PRIu64, shift % 5, number);
        cr_assert(ms_value_parse_number(typed(&seed, clean), &value) && value == number);
        cr_assert(ms_value_parse_size(typed(&seed, clean), &value) && value == number);
        cr_assert(number == 0 || !ms_value_parse_duration(clean, &value), "%s has no unit", clean);
    }
    check_rejected(ms_value_parse_number,
                   (const char *[]){"", " ", "-1", "1 000", "1,000", "1.000", "1k", "0x10",
                                    "18446744073709551616", NULL});
}

Test(value, sizes_are_exact_or_overflow)
{
    static const char *const suffixes[] = {"", "b", "i", "ib"};
    uint64_t seed = test_seed("sizes");

    for (int i = 0; i < ROUNDS; i++) {
        const int power = 1 + (int)test_random_below(&seed, 4);
        const int shift = 20 + (int)test_random_below(&seed, 44);
        const uint64_t whole = test_random(&seed) >> shift;
        const uint64_t eighths = test_random_below(&seed, 8);
        const bool fits = whole <= UINT64_MAX >> (10 * power);
        char clean[TEXT_BYTES];
        uint64_t value = 0;

        (void)snprintf(clean, sizeof(clean), "%" PRIu64 ".%03" PRIu64 "%s%c%s", whole,
                       eighths * 125, i % 2 == 0 ? "" : " ", "KMGT"[power - 1],
                       PICK(&seed, suffixes));
        cr_assert_eq(ms_value_parse_size(typed(&seed, clean), &value), fits, "%s", clean);
        cr_assert_eq(value, fits ? (whole * 8 + eighths) << (10 * power - 3) : 0, "%s", clean);
    }
    check_rejected(ms_value_parse_size, (const char *[]){"", "G", ".G", "1.000", "1,5G", "1G1M",
                                                         "1iB", "1Gx", "-1G", "1 000", NULL});
}

Test(value, durations_are_the_sum_of_their_terms)
{
    static const struct {
        const char *names[3];
        uint64_t ms;
    } units[] = {{{"w", "week", "weeks"}, 604800000}, {{"d", "day", "days"}, 86400000},
                 {{"h", "hr", "hours"}, 3600000},     {{"m", "min", "minutes"}, 60000},
                 {{"s", "sec", "seconds"}, 1000},     {{"ms", "ms", "ms"}, 1}};
    static const char *const fractions[] = {"", ".25", ".5", ".750"};
    uint64_t seed = test_seed("durations");

    for (int i = 0; i < ROUNDS; i++) {
        const uint64_t used = 1 + test_random_below(&seed, (1U << COUNT(units)) - 1);
        const char *space = i % 2 == 0 ? "" : " ";
        char clean[TEXT_BYTES];
        char *end = clean;
        uint64_t sum_ns = 0;
        uint64_t value;

        for (size_t unit = 0; unit < COUNT(units); unit++) {
            const uint64_t quarters = test_random_below(&seed, 4000);

            if ((used >> unit & 1) != 0) {
                end += sprintf(end, "%" PRIu64 "%s%s%s%s", quarters / 4, fractions[quarters % 4],
                               space, PICK(&seed, units[unit].names), space);
                sum_ns += quarters * units[unit].ms * 250000;
            }
        }
        cr_assert(ms_value_parse_duration(typed(&seed, clean), &value), "%s", clean);
        cr_assert_eq(value, sum_ns, "%s", clean);
    }
    check_rejected(ms_value_parse_duration,
                   (const char *[]){"", "h", "1h30", "1M", "1,5h", "-1s", "1:30", "1y", "1 000s",
                                    "1..5s", "99999999d", "200000d200000d", NULL});
}
