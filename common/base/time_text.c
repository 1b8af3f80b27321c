#include "common/base/time_text.h"

#include <stdio.h>
#include <string.h>
#include <strings.h>
#include <sys/param.h>
#include <time.h>

#include "common/base/clock.h"
#include "common/base/decimal.h"
#include "common/base/text.h"
#include "common/base/value.h"

#define HOUR_S INT64_C(3600)
#define DAY_S  (24 * HOUR_S)

#define DIGITS  "0123456789"
#define LETTERS "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz"

/* A Unix time in seconds has this many digits from 2001 to 2286. */
#define UNIX_TIME_DIGITS 10

/* The strptime() formats of what precedes the time of day, and of what follows the zone. */
static const struct layout {
    const char *head;
    const char *tail;
} layouts[] = {{"", ""},           {"%Y-%m-%d", ""},    {"%a %b %d", "%Y"},
               {"%a %d %b", "%Y"}, {"%a %d %b %Y", ""}, {"%a, %d %b %Y", ""}};

/* A time as it was written. */
struct written {
    bool has_date;
    int64_t clock_s; /* The Unix time that it would be in UTC. Without a date, since midnight. */
    uint64_t fraction_ms;
    bool has_offset;
    int64_t offset_s;
    char zone[8]; /* The name of the zone, or "". */
};

/* Consumes one character if it is one of `choices`. */
static bool accept_one_of(const char **at, const char *choices)
{
    const bool is_found = **at != '\0' && strchr(choices, **at) != nullptr;

    *at += is_found;
    return is_found;
}

/* Consumes a word in any case, and the spaces before it. */
static bool accept_word(const char **at, const char *word)
{
    const char *start = *at + strspn(*at, " ");
    const bool is_found =
        strspn(start, LETTERS) == strlen(word) && strncasecmp(start, word, strlen(word)) == 0;

    *at = is_found ? start + strlen(word) : *at;
    return is_found;
}

/* Consumes exactly `digits` digits whose value is at most `max`. */
static bool read_number(const char **at, size_t digits, uint64_t max, uint64_t *out)
{
    if (strnlen(*at, digits) < digits || !ms_decimal_parse(*at, digits, out) || *out > max) {
        return false;
    }
    *at += digits;
    return true;
}

/* Consumes H:MM, with optional seconds, their fraction, and AM or PM. */
static bool read_time_of_day(const char **at, struct written *out)
{
    uint64_t hours;
    uint64_t minutes;
    uint64_t seconds = 0;

    if (!read_number(at, strspn(*at, DIGITS) == 1 ? 1 : 2, 23, &hours) || !accept_one_of(at, ":") ||
        !read_number(at, 2, 59, &minutes)) {
        return false;
    }
    if (accept_one_of(at, ":")) {
        if (!read_number(at, 2, 60, &seconds)) {
            return false;
        }
        if (accept_one_of(at, ".,")) {
            for (uint64_t digit, unit_ms = 100; read_number(at, 1, 9, &digit); unit_ms /= 10) {
                out->fraction_ms += digit * unit_ms;
            }
        }
    }
    if (hours >= 1 && hours <= 12) {
        hours = accept_word(at, "AM")   ? hours % 12
                : accept_word(at, "PM") ? hours % 12 + 12
                                        : hours;
    }
    out->clock_s = (int64_t)((hours * 60 + minutes) * 60 + seconds);
    return strspn(*at, DIGITS) == 0;
}

/* Consumes a zone, if there is one: +HH, +HHMM, +HH:MM or a name. */
static bool read_zone(const char **at, struct written *out)
{
    uint64_t hours;
    uint64_t minutes = 0;
    bool is_east;

    if (accept_word(at, "Z") || accept_word(at, "UTC") || accept_word(at, "GMT")) {
        out->has_offset = true;
        return true;
    }
    *at += strspn(*at, " ");
    is_east = **at == '+';
    if (!accept_one_of(at, "+-")) {
        const size_t len_bytes = strspn(*at, LETTERS);

        (void)snprintf(out->zone, sizeof(out->zone), "%.*s", (int)len_bytes, *at);
        *at += len_bytes;
        return len_bytes < sizeof(out->zone);
    }
    if (!read_number(at, 2, 23, &hours) || ((accept_one_of(at, ":") || strspn(*at, DIGITS) > 0) &&
                                            !read_number(at, 2, 59, &minutes))) {
        return false;
    }
    out->has_offset = true;
    out->offset_s = (is_east ? 60 : -60) * (int64_t)(hours * 60 + minutes);
    return strspn(*at, DIGITS) == 0;
}

/* Adds a date. Rejects February 30, which timegm() would move to March, and a wrong weekday. */
static bool add_date(const struct tm *date, struct written *out)
{
    struct tm normal = *date;

    out->has_date = true;
    out->clock_s += timegm(&normal);
    return date->tm_year >= 70 && normal.tm_mday == date->tm_mday &&
           normal.tm_wday == date->tm_wday;
}

static bool read_layout(const char *text, const struct layout *layout, struct written *out)
{
    const bool has_date = layout->head[0] != '\0';
    struct tm date = {};
    struct tm year = {};
    const char *at = strptime(text, layout->head, &date);

    *out = (struct written){};
    if (at == nullptr) {
        return false;
    }
    if (has_date && *at == '\0') {
        return add_date(&date, out);
    }
    if ((has_date && !accept_one_of(&at, "Tt ")) || !read_time_of_day(&at, out) ||
        !read_zone(&at, out)) {
        return false;
    }
    at = strptime(at, layout->tail, &year);
    date.tm_year = layout->tail[0] != '\0' ? year.tm_year : date.tm_year;
    return at != nullptr && *at == '\0' && (!has_date || add_date(&date, out));
}

static bool read_text(const char *text, struct written *out)
{
    const char *at = text + (text[0] == '@'); /* That is how `date -d` takes a Unix time. */
    struct tm date = {};
    uint64_t seconds;

    *out = (struct written){.has_date = true, .has_offset = true};
    if (read_number(&at, UNIX_TIME_DIGITS, UINT64_MAX, &seconds) && *at == '\0') {
        out->clock_s = (int64_t)seconds;
        return true;
    }
    if (strlen(text) == strlen("20261121T100430Z") && strspn(text, DIGITS "TZ") == strlen(text)) {
        at = strptime(text, "%Y%m%dT%H%M%SZ", &date);
        return at != nullptr && *at == '\0' && add_date(&date, out);
    }
    for (size_t i = 0; i < sizeof(layouts) / sizeof(layouts[0]); i++) {
        if (read_layout(text, &layouts[i], out)) {
            return true;
        }
    }
    return false;
}

static struct tm local_time(time_t time_s)
{
    struct tm local = {.tm_zone = ""};

    tzset();
    (void)localtime_r(&time_s, &local);
    return local;
}

/* Sets the offset of a time that has none. Returns false unless the writer can mean only one. */
static bool find_offset(struct written *time, int64_t now_s)
{
    const int64_t near_s = time->has_date ? time->clock_s : now_s;

    if (time->zone[0] == '\0') {
        /* When summer time ends, a local time also occurs an hour earlier. */
        return local_time(now_s).tm_gmtoff == 0 && local_time(near_s).tm_gmtoff == 0 &&
               local_time(near_s - (time->has_date ? HOUR_S : DAY_S / 2)).tm_gmtoff == 0;
    }
    /* Names are not unique in the world. On the day of a change, this machine's zone has two. */
    for (int64_t day = -1; day <= 1; day++) {
        const struct tm local = local_time(near_s + day * DAY_S);

        if (strcasecmp(local.tm_zone, time->zone) == 0) {
            time->offset_s = local.tm_gmtoff;
            return true;
        }
    }
    return false;
}

int ms_time_text_parse(const char *name, const char *text, uint64_t now_ms, uint64_t *out_ms,
                       struct ms_err *err)
{
    const struct ms_bytes trimmed = ms_text_trim(ms_bytes_of_text(text));
    const int64_t now_s = (int64_t)(now_ms / 1000);
    char copy[MS_TIME_TEXT_BYTES_MAX + 1];
    char shown[MS_CLOCK_TIME_BYTES];
    struct written time;
    uint64_t age_ns;
    int64_t time_s;

    if (ms_value_parse_duration(text, &age_ns)) {
        *out_ms = now_ms - MIN(age_ns / MS_CLOCK_NS_PER_MS, now_ms);
        return MS_OK;
    }
    (void)snprintf(copy, sizeof(copy), "%.*s", (int)trimmed.len_bytes, (const char *)trimmed.data);
    if (trimmed.len_bytes > MS_TIME_TEXT_BYTES_MAX || !read_text(copy, &time)) {
        return ms_err_set(err, MS_EUSAGE, 0,
                          "%s must be an age such as 10m, or a time such as 10:04Z or "
                          "2026-11-21T10:04:30+01:00, not \"%s\"",
                          name, copy);
    }
    if (!time.has_offset && !find_offset(&time, now_s)) {
        return ms_err_set(err, MS_EUSAGE, 0,
                          "%s %s %s; end the time of day with Z for UTC, or with its offset, as in "
                          "10:04+01:00",
                          name, copy,
                          time.zone[0] == '\0' ? "could be local time or UTC"
                                               : "names a zone that this machine is not in");
    }
    time_s = time.clock_s - time.offset_s;
    if (!time.has_date) {
        time_s = now_s - (now_s - time_s + 2 * DAY_S) % DAY_S;
        /* A time that is slightly in the future is a mistake, and must not undo a whole day. */
        if (now_s - time_s > DAY_S / 2) {
            return ms_err_set(err, MS_EUSAGE, 0,
                              "%s %s is not within the last 12 hours; check its zone, and add the "
                              "date (it is now %s)",
                              name, copy, ms_clock_format_time((uint64_t)now_s, shown));
        }
    }
    *out_ms = (uint64_t)MAX(time_s, 0) * 1000 + time.fraction_ms;
    return MS_OK;
}
