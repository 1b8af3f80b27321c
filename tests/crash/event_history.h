/*
 * Records the events seen by finished watches, so that those events can be verified after the store
 * has compacted its history.
 *
 * A watch on all keys must see every revision, so the events of such watches serve as the reference
 * history. Every watch must have seen exactly the part of that history that matches its keys and
 * revisions.
 */
#ifndef METASTORE_TESTS_CRASH_EVENT_HISTORY_H
#define METASTORE_TESTS_CRASH_EVENT_HISTORY_H

#include <stddef.h>
#include <stdint.h>

struct watcher;

/* The recorded history. A zeroed struct is empty. */
struct event_history {
    struct event_history_revision *revisions; /* The reference events, indexed by revision. */
    size_t revision_capacity;
    struct event_history_watch *watches; /* Linked list of the recorded watches, newest first. */
    /* If set, returns how many revisions have changed only keys that do not start with "/". */
    uint64_t (*count_unwatched)(void);
};

/* Records the events that the watcher has seen up to revision watcher->through. */
void event_history_add(struct event_history *event_history, const struct watcher *watcher);

/*
 * Verifies every recorded watch, prints mismatches to standard output, and frees the history.
 * Returns true if there are no mismatches.
 */
bool event_history_verify(struct event_history *event_history);

#endif
