/*
 * chronicle: what watches that have ended have seen, to be judged when the store has long forgotten
 * it. Those of all keys must have seen every revision, and write the chronicle; each watch must
 * have seen exactly its part of that.
 */
#ifndef METASTORE_TESTS_CRASH_EVENT_HISTORY_H
#define METASTORE_TESTS_CRASH_EVENT_HISTORY_H

#include <stdbool.h>
#include <stddef.h>

struct watcher;

/* Zeroed: empty. */
struct event_history {
    struct event_history_revision *revisions; /* by their number */
    size_t revision_capacity;
    struct event_history_watch *watches; /* the newest first */
};

/* Notes what the watcher has seen up to watcher->through. */
void event_history_add(struct event_history *event_history, const struct watcher *watcher);

/* Says on standard output what is wrong, and frees everything. True: nothing. */
bool event_history_verify(struct event_history *event_history);

#endif
