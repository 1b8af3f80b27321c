#include "supervisor/admin/events.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <time.h>

#include "common/base/ascii.h"
#include "common/base/decimal.h"
#include "common/status/member_names.h"
#include "supervisor/admin/response.h"

#define MS_PER_S      UINT64_C(1000)
#define MS_PER_MINUTE (60 * MS_PER_S)
#define MS_PER_HOUR   (60 * MS_PER_MINUTE)
#define MS_PER_DAY    (24 * MS_PER_HOUR)
/* The last millisecond of the year 9999. */
#define TIME_MS_MAX UINT64_C(253402300799999)
#define TIME_BYTES  sizeof("9999-12-31T23:59:59.999Z")

/* ---- parsing ---- */

/* Consumes exactly `digits` digits whose value is at most `max`. */
static bool read_number(const char **at, size_t digits, uint64_t max, uint64_t *out)
{
    if (strnlen(*at, digits) < digits || !ms_decimal_parse(*at, digits, out) || *out > max) {
        return false;
    }
    *at += digits;
    return true;
}

/* Consumes one character if it is one of `choices`. */
static bool accept_one_of(const char **at, const char *choices)
{
    const bool is_found = **at != '\0' && strchr(choices, **at) != NULL;

    *at += is_found;
    return is_found;
}

/* Consumes YYYY-MM-DD, and sets *out_ms to the start of that day. */
static bool read_date(const char **at, uint64_t *out_ms)
{
    uint64_t year;
    uint64_t month;
    uint64_t day;
    struct tm date;

    if (!read_number(at, 4, 9999, &year) || year < 1970 || !accept_one_of(at, "-") ||
        !read_number(at, 2, 12, &month) || !accept_one_of(at, "-") ||
        !read_number(at, 2, 31, &day)) {
        return false;
    }
    date = (struct tm){.tm_year = (int)year - 1900, .tm_mon = (int)month - 1, .tm_mday = (int)day};
    *out_ms = (uint64_t)timegm(&date) * MS_PER_S;
    /*
     * Reject a day that does not exist, such as February 30. timegm() moves such a day to another
     * month.
     */
    return date.tm_mon == (int)month - 1;
}

/* Consumes H:MM or HH:MM. */
static bool read_hours_and_minutes(const char **at, uint64_t *out_ms)
{
    uint64_t hours;
    uint64_t minutes;

    if (!read_number(at, strcspn(*at, ":") == 1 ? 1 : 2, 23, &hours) || !accept_one_of(at, ":") ||
        !read_number(at, 2, 59, &minutes)) {
        return false;
    }
    *out_ms = hours * MS_PER_HOUR + minutes * MS_PER_MINUTE;
    return true;
}

/* Consumes a time of day and its zone, and adds it to *ms. */
static bool add_time_of_day(const char **at, uint64_t *ms)
{
    uint64_t number;

    if (!read_hours_and_minutes(at, &number)) {
        return false;
    }
    *ms += number;
    if (accept_one_of(at, ":")) {
        if (!read_number(at, 2, 60, &number)) {
            return false;
        }
        *ms += number * MS_PER_S;
        for (uint64_t unit = accept_one_of(at, ".") ? MS_PER_S : 0;
             unit > 0 && read_number(at, 1, 9, &number);) {
            *ms += number * (unit / 10);
            unit = MAX(unit / 10, 1);
        }
    }
    if (accept_one_of(at, "+-")) {
        const bool is_east = (*at)[-1] == '+';

        if (!read_hours_and_minutes(at, &number)) {
            return false;
        }
        *ms = is_east ? *ms - MIN(number, *ms) : *ms + number;
    } else {
        (void)accept_one_of(at, "Zz");
    }
    return true;
}

/* Parses one or more numbers with units, such as 1h30m. */
static bool parse_duration(const char *text, uint64_t *out_ms)
{
    static const char units[] = "smhd";
    static const uint64_t unit_ms[] = {MS_PER_S, MS_PER_MINUTE, MS_PER_HOUR, MS_PER_DAY};

    *out_ms = 0;
    do {
        uint64_t number;

        if (!read_number(&text, strspn(text, "0123456789"), UINT32_MAX, &number) ||
            !accept_one_of(&text, units)) {
            return false;
        }
        *out_ms = MIN(*out_ms + number * unit_ms[strchr(units, text[-1]) - units], TIME_MS_MAX);
    } while (*text != '\0');
    return true;
}

int admin_events_parse_time(const char *text, uint64_t now_ms, uint64_t *out_ms)
{
    const bool has_date = strcspn(text, "-") == strlen("YYYY") && strcspn(text, ":") > 4;
    uint64_t ms = now_ms - now_ms % MS_PER_DAY;
    uint64_t ago_ms;
    bool is_valid;

    if (parse_duration(text, &ago_ms)) {
        *out_ms = now_ms - MIN(ago_ms, now_ms);
        return MS_OK;
    }
    if (has_date) {
        is_valid = read_date(&text, &ms) &&
                   (*text == '\0' || (accept_one_of(&text, "Tt ") && add_time_of_day(&text, &ms)));
    } else {
        is_valid = add_time_of_day(&text, &ms);
    }
    if (!is_valid || *text != '\0') {
        return MS_EINVAL;
    }
    *out_ms = ms;
    return MS_OK;
}

static int parse_kinds(const char *text, struct ms_event_filter *out, struct ms_err *err)
{
    do {
        const size_t name_bytes = strcspn(text, ",");

        if (ms_event_filter_add_kind(out, text, name_bytes, err) != MS_OK) {
            return MS_EUSAGE;
        }
        text += name_bytes;
    } while (accept_one_of(&text, ","));
    return MS_OK;
}

static int parse_option(const char *name, const char *value, uint64_t now_ms,
                        struct ms_event_filter *out, struct ms_err *err)
{
    const bool is_until = strcmp(name, "--until") == 0;

    if (is_until || strcmp(name, "--since") == 0) {
        if (admin_events_parse_time(value, now_ms, is_until ? &out->until_ms : &out->since_ms) !=
            MS_OK) {
            return ms_err_set(err, MS_EUSAGE, 0,
                              "%s must be a duration such as 10m, or a time such as 10:04 or "
                              "2026-11-21T10:04:00Z, not \"%.64s\"",
                              name, value);
        }
        out->until_ms += is_until && out->until_ms == 0; /* 0 would mean no limit. */
        return MS_OK;
    }
    if (strcmp(name, "--kind") == 0) {
        return parse_kinds(value, out, err);
    }
    if (strcmp(name, "--limit") == 0 && ms_decimal_parse(value, strlen(value), &out->limit) &&
        out->limit > 0) {
        return MS_OK;
    }
    return ms_err_set(err, MS_EUSAGE, 0, "usage: " ADMIN_EVENTS_USAGE);
}

int admin_events_parse(const char *const *words, size_t count, uint64_t now_ms,
                       struct ms_event_filter *out, struct ms_err *err)
{
    *out = (struct ms_event_filter){0};
    for (size_t i = 0; i < count; i += 2) {
        MS_TRY(parse_option(words[i], i + 1 < count ? words[i + 1] : "", now_ms, out, err));
    }
    if (out->until_ms != 0 && out->until_ms < out->since_ms) {
        return ms_err_set(err, MS_EUSAGE, 0, "--until is earlier than --since");
    }
    return MS_OK;
}

/* ---- output ---- */

/* Writes a Unix time in the format of the log, and returns dst. */
static const char *format_time(uint64_t time_ms, char dst[static TIME_BYTES])
{
    const time_t seconds = (time_t)(MIN(time_ms, TIME_MS_MAX) / MS_PER_S);
    struct tm utc;
    const size_t used = strftime(dst, TIME_BYTES, "%FT%T", gmtime_r(&seconds, &utc));

    (void)snprintf(dst + used, TIME_BYTES - used, ".%03uZ", (unsigned)(time_ms % MS_PER_S));
    return dst;
}

static void print_row(const struct v3_node_event *event, int node_width, FILE *out)
{
    char text[MS_EVENT_MESSAGE_BYTES];
    char when[TIME_BYTES];

    (void)fprintf(out, "%s  %-*s", format_time(event->time_ms, when), node_width,
                  MS_MEMBER(event->node));
    (void)fprintf(out, "  %-8s", ms_ascii_copy(text, sizeof(text), event->severity, '?'));
    (void)fprintf(out, "  %-15s", ms_ascii_copy(text, sizeof(text), event->kind, '?'));
    (void)fprintf(out, "  %s", ms_ascii_copy(text, sizeof(text), event->message, '?'));
    if (event->count > 1) {
        (void)fprintf(out, " (%" PRIu64 " similar events until %s)", event->count,
                      format_time(event->last_time_ms, when));
    }
    (void)fputc('\n', out);
}

/* Returns the event as JSON without its empty fields, or NULL if memory runs out. */
static json_t *event_to_json(const struct v3_node_event *event)
{
    const struct {
        const char *name;
        struct ms_bytes value;
    } texts[] = {{"kind", event->kind},
                 {"severity", event->severity},
                 {"cause", event->cause},
                 {"message", event->message},
                 {"worker", event->worker}};
    const struct {
        const char *name;
        uint64_t value;
    } numbers[] = {{"node", event->node},
                   {"member", event->member},
                   {"term", event->term},
                   {"index", event->index},
                   {"duration_ms", event->duration_ms},
                   {"count", event->count},
                   {"time_ms", event->time_ms},
                   {"last_time_ms", event->last_time_ms},
                   {"sequence", event->sequence}};
    char text[MS_EVENT_MESSAGE_BYTES];
    json_t *object = json_pack("{ss}", "time", format_time(event->time_ms, text));
    int failed = object == NULL;

    for (size_t i = 0; !failed && i < sizeof(texts) / sizeof(texts[0]); i++) {
        failed = texts[i].value.len_bytes > 0 &&
                 json_object_set_new(
                     object, texts[i].name,
                     json_string(ms_ascii_copy(text, sizeof(text), texts[i].value, '?'))) != 0;
    }
    for (size_t i = 0; !failed && i < sizeof(numbers) / sizeof(numbers[0]); i++) {
        const uint64_t value = numbers[i].value;

        failed = value != 0 &&
                 json_object_set_new(object, numbers[i].name, admin_response_number(value)) != 0;
    }
    if (failed) {
        json_decref(object);
        return NULL;
    }
    return object;
}

static int print_json(const struct v3_events_response *events, json_t *unreachable, FILE *out)
{
    json_t *root =
        json_pack("{s[]sbsO*}", "events", "more", events->more, "unreachable", unreachable);
    int failed = root == NULL;

    for (size_t i = 0; !failed && i < events->events.count; i++) {
        failed = json_array_append_new(json_object_get(root, "events"),
                                       event_to_json(&events->events.items[i])) != 0;
    }
    failed = failed || json_dumpf(root, out, JSON_COMPACT) != 0;
    (void)fputc('\n', out);
    json_decref(root);
    return failed ? MS_ENOMEM : MS_OK;
}

int admin_events_render(const struct v3_events_response *events, json_t *unreachable, bool json,
                        FILE *out)
{
    int node_width = (int)strlen("NODE");

    if (json) {
        return print_json(events, unreachable, out);
    }
    for (size_t i = 0; i < events->events.count; i++) {
        const int width = (int)strlen(MS_MEMBER(events->events.items[i].node));

        node_width = MAX(node_width, width);
    }
    (void)fprintf(out, "%-24s  %-*s  SEVERITY  %-15s  MESSAGE\n", "TIME", node_width, "NODE",
                  "KIND");
    for (size_t i = 0; i < events->events.count; i++) {
        print_row(&events->events.items[i], node_width, out);
    }
    return MS_OK;
}

int admin_events_show(const struct ms_event_page *page, const struct ms_event_filter *filter,
                      bool json, FILE *out)
{
    struct ms_event_list *list = malloc(sizeof(*list));
    struct v3_events_response events = {0};
    int rc = MS_ENOMEM;

    if (list != NULL) {
        ms_event_page_query(page, filter, list, &events);
        rc = admin_events_render(&events, NULL, json, out);
    }
    free(list);
    return rc;
}
