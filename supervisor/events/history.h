/*
 * The contents of the event history: decides which slot of the shared event page receives each
 * event. This module performs no I/O and reads no clock.
 *
 * Two rules keep a flood of one kind of event from displacing the other kinds. First, each kind has
 * a limit on similar events per minute, called its burst. Events beyond that limit are merged into
 * the newest similar event. Second, when all slots are in use, the kind that has the most slots
 * relative to its weight (MS_EVENT_KINDS) loses its oldest event.
 */
#ifndef METASTORE_SUPERVISOR_EVENTS_HISTORY_H
#define METASTORE_SUPERVISOR_EVENTS_HISTORY_H

#include "common/status/event_page.h"

/* Time window of the rate limit on similar events. */
#define EVENT_HISTORY_BURST_MS 60000

struct event_history {
    struct ms_event_page *page; /* borrowed */
    node_id node;
    uint64_t last_sequence;
    struct ms_node_event events[MS_EVENT_SLOTS]; /* the decoded slots; `sequence` is 0 if unused */
};

enum event_history_outcome {
    EVENT_HISTORY_ADDED,
    EVENT_HISTORY_MERGED,
    EVENT_HISTORY_DUPLICATE, /* The event was already stored, and the page is unchanged. */
};

/* Initializes the history from the events that `page` already holds. */
void event_history_init(struct event_history *history, struct ms_event_page *page, node_id node);

/* Stores a valid event that happened at the Unix time now_ms, and sets *slot to its position. */
enum event_history_outcome event_history_add(struct event_history *history,
                                             const struct ms_node_event *event, uint64_t now_ms,
                                             size_t *slot);

/* Returns the newest event of a kind, or NULL. The event is valid until the history changes. */
const struct ms_node_event *event_history_newest(const struct event_history *history,
                                                 enum ms_event_kind kind);

/* Returns true if `event` is valid, and a worker with the given role may record it. */
bool event_history_permits(enum ms_role role, const struct ms_node_event *event);

#endif
