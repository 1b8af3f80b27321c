#include "supervisor/events/history.h"

#include <string.h>

static const struct {
    unsigned workers;
    size_t weight;
    size_t burst;
} kinds[] = {
#define ROW(id, name, workers, weight, burst) {workers, weight, burst},
    MS_EVENT_KINDS(ROW)
#undef ROW
};

void event_history_init(struct event_history *history, struct ms_event_page *page, node_id node)
{
    history->page = page;
    history->node = node;
    history->last_sequence = 0;
    for (size_t i = 0; i < MS_EVENT_SLOTS; i++) {
        struct ms_node_event *event = &history->events[i];

        if (ms_event_slot_decode(page->slots[i], event) != MS_OK) {
            event->sequence = 0;
        } else if (event->sequence > history->last_sequence) {
            history->last_sequence = event->sequence;
        }
    }
}

/* Compares the start of two messages, "client NAME@HOST", so that no client can hide another. */
static bool names_same_client(const char *one, const char *other)
{
    const char *host = strchr(one, '@');
    const char *end = strchrnul(host != NULL ? host : one + strnlen(one, strlen("client ")), ' ');

    return strncmp(one, other, (size_t)(end - one) + 1) == 0;
}

static bool is_similar(const struct ms_node_event *stored, const struct ms_node_event *event)
{
    return stored->sequence != 0 && stored->kind == event->kind &&
           stored->member == event->member && strcmp(stored->cause, event->cause) == 0 &&
           strcmp(stored->worker, event->worker) == 0 &&
           ((MS_EVENT_KINDS_FOR_ROOT & 1u << event->kind) == 0 ||
            names_same_client(stored->message, event->message));
}

/* Returns an unused slot, or else the slot of the event that must be discarded. */
static size_t choose_slot(const struct event_history *history)
{
    size_t counts[MS_EVENT_KIND_COUNT] = {0};
    size_t oldest[MS_EVENT_KIND_COUNT] = {0};
    size_t largest = 0;

    for (size_t i = 0; i < MS_EVENT_SLOTS; i++) {
        const struct ms_node_event *event = &history->events[i];

        if (event->sequence == 0) {
            return i;
        }
        if (counts[event->kind]++ == 0 ||
            event->sequence < history->events[oldest[event->kind]].sequence) {
            oldest[event->kind] = i;
        }
    }
    for (size_t kind = 1; kind < MS_EVENT_KIND_COUNT; kind++) {
        if (counts[kind] * kinds[largest].weight > counts[largest] * kinds[kind].weight) {
            largest = kind;
        }
    }
    return oldest[largest];
}

/*
 * Merges `event` into *stored. The result keeps the details of the longest occurrence, or of the
 * latest one if the durations are equal.
 */
static void merge(struct ms_node_event *stored, const struct ms_node_event *event, uint64_t now_ms)
{
    stored->count++;
    stored->last_time_ms = now_ms;
    if (event->duration_ms >= stored->duration_ms) {
        stored->severity = event->severity;
        stored->term = event->term;
        stored->index = event->index;
        stored->duration_ms = event->duration_ms;
        memcpy(stored->message, event->message, sizeof(stored->message));
    }
}

enum event_history_outcome event_history_add(struct event_history *history,
                                             const struct ms_node_event *event, uint64_t now_ms,
                                             size_t *slot)
{
    const size_t burst = kinds[event->kind].burst;
    struct ms_node_event *stored;
    size_t recent = 0;
    size_t newest = 0;
    bool is_merged;

    for (size_t i = 0; i < MS_EVENT_SLOTS; i++) {
        stored = &history->events[i];
        if (!is_similar(stored, event)) {
            continue;
        }
        if (event->index != 0 && stored->index == event->index && stored->term == event->term &&
            strcmp(stored->message, event->message) == 0) {
            *slot = i;
            return EVENT_HISTORY_DUPLICATE;
        }
        /*
         * If the clock was set back, the unsigned difference wraps around, and the stored event
         * does not count as recent.
         */
        if (now_ms - stored->time_ms < EVENT_HISTORY_BURST_MS &&
            (recent++ == 0 || stored->sequence > history->events[newest].sequence)) {
            newest = i;
        }
    }
    is_merged = burst != 0 && recent >= burst;
    *slot = is_merged ? newest : choose_slot(history);
    stored = &history->events[*slot];
    if (is_merged) {
        merge(stored, event, now_ms);
    } else {
        *stored = *event;
        stored->sequence = ++history->last_sequence;
        stored->node = history->node;
        stored->time_ms = now_ms;
        stored->last_time_ms = now_ms;
        stored->count = 1;
    }
    ms_event_slot_encode(stored, history->page->slots[*slot]);
    return is_merged ? EVENT_HISTORY_MERGED : EVENT_HISTORY_ADDED;
}

const struct ms_node_event *event_history_newest(const struct event_history *history,
                                                 enum ms_event_kind kind)
{
    const struct ms_node_event *newest = NULL;

    for (size_t i = 0; i < MS_EVENT_SLOTS; i++) {
        const struct ms_node_event *event = &history->events[i];

        if (event->sequence != 0 && event->kind == kind &&
            (newest == NULL || event->sequence > newest->sequence)) {
            newest = event;
        }
    }
    return newest;
}

bool event_history_permits(enum ms_role role, const struct ms_node_event *event)
{
    return ms_event_is_valid(event) && (kinds[event->kind].workers & (1u << role)) != 0;
}
