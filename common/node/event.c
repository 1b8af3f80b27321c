#include "common/node/event.h"

#include <stdarg.h>
#include <stdio.h>
#include <string.h>

#include "common/base/ascii.h"

#define NAME(id, name, workers, weight, burst) name,
static const char *const kind_names[] = {MS_EVENT_KINDS(NAME)};
#undef NAME

static const char *const severity_names[] = {"info", "warning", "error"};

/* The sink is global, so that any code in the process can record an event without a handle. */
static ms_event_sink *current_sink;
static void *sink_ctx;

void ms_event_set_sink(ms_event_sink *sink, void *ctx)
{
    current_sink = sink;
    sink_ctx = ctx;
}

void ms_event_record(const struct ms_node_event *event, const char *format, ...)
{
    struct ms_node_event copy = *event;
    va_list args;

    if (current_sink == NULL) {
        return;
    }
    va_start(args, format);
    (void)vsnprintf(copy.message, sizeof(copy.message), format, args);
    va_end(args);
    ms_ascii_sanitize(copy.message);
    current_sink(sink_ctx, &copy);
}

static bool is_valid_text(const char *text, size_t capacity)
{
    size_t len = 0;

    while (len < capacity && ms_ascii_is_printable(text[len])) {
        len++;
    }
    return len < capacity && text[len] == '\0';
}

bool ms_event_is_valid(const struct ms_node_event *event)
{
    return event->kind < MS_EVENT_KIND_COUNT && event->severity <= MS_EVENT_ERROR &&
           is_valid_text(event->cause, sizeof(event->cause)) &&
           is_valid_text(event->worker, sizeof(event->worker)) &&
           is_valid_text(event->message, sizeof(event->message));
}

const char *ms_event_kind_name(uint32_t kind)
{
    return kind_names[kind];
}

const char *ms_event_severity_name(uint32_t severity)
{
    return severity_names[severity];
}

int ms_event_filter_add_kind(struct ms_event_filter *filter, const char *name, size_t name_bytes,
                             struct ms_err *err)
{
#define LISTED(id, name, workers, weight, burst) ", " name
    static const char list[] = MS_EVENT_KINDS(LISTED);
#undef LISTED

    for (uint32_t kind = 0; kind < MS_EVENT_KIND_COUNT; kind++) {
        if (strlen(kind_names[kind]) == name_bytes &&
            memcmp(kind_names[kind], name, name_bytes) == 0) {
            filter->kinds |= 1u << kind;
            return MS_OK;
        }
    }
    return ms_err_set(err, MS_EINVAL, 0, "unknown kind of event; the kinds are %s",
                      list + strlen(", "));
}

bool ms_event_filter_matches(const struct ms_event_filter *filter,
                             const struct ms_node_event *event)
{
    return (filter->kinds == 0 || (filter->kinds & (1u << event->kind)) != 0) &&
           (filter->hidden & (1u << event->kind)) == 0 && event->last_time_ms >= filter->since_ms &&
           (filter->until_ms == 0 || event->time_ms <= filter->until_ms);
}
