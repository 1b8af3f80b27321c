#include "supervisor/admin/events.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <time.h>

#include "common/base/ascii.h"
#include "common/base/decimal.h"
#include "common/base/time_text.h"
#include "common/status/member_names.h"
#include "supervisor/admin/response.h"

#define MS_PER_S UINT64_C(1000)
/* The last millisecond of the year 9999. */
#define TIME_MS_MAX UINT64_C(253402300799999)
#define TIME_BYTES  sizeof("9999-12-31T23:59:59.999Z")

/* ---- parsing ---- */

static int parse_kinds(const char *text, struct ms_event_filter *out, struct ms_err *err)
{
    do {
        const size_t name_bytes = strcspn(text, ",");

        if (ms_event_filter_add_kind(out, text, name_bytes, err) != MS_OK) {
            return MS_EUSAGE;
        }
        text += name_bytes;
    } while (*text++ == ',');
    return MS_OK;
}

static int parse_option(const char *name, const char *value, uint64_t now_ms,
                        struct ms_event_filter *out, struct ms_err *err)
{
    const bool is_until = strcmp(name, "--until") == 0;

    if (is_until || strcmp(name, "--since") == 0) {
        MS_TRY(ms_time_text_parse(name, value, now_ms, is_until ? &out->until_ms : &out->since_ms,
                                  err));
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
