/*
 * Checks the events that were delivered to watches. Some watches cover all keys, and their events
 * form the reference history. The events of every watch are compared with that history.
 */
#include "tests/crash/event_history.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <xxhash.h>

#include "tests/crash/watchers.h"
#include "tests/support/check.h"

#define FIRST_WRITE 2 /* Revision of the first write to a new store. */

struct event_history_revision {
    /*
     * The events at this revision, as seen by a watch that covers all keys. NULL if no such watch
     * has seen this revision.
     */
    struct watcher_event *events;
    size_t count;
};

/*
 * Compact form of a watch event. The size matters because a test run produces millions of events.
 */
struct seen_event {
    uint64_t revision;
    uint64_t digest;
};

struct event_history_watch {
    struct event_history_watch *next;
    /* Shallow copy of the watcher. The pointers in this copy must not be used. */
    struct watcher watcher;
    /* The events that the watch saw. The array has watcher.count elements. */
    struct seen_event seen[];
};

enum result {
    MATCH,
    MISMATCH,
    UNKNOWN,
    RESULTS
};

static bool sees_all(const struct watcher *watcher)
{
    return strcmp(watcher->key, "/") == 0;
}

static uint64_t digest_of(const struct watcher_event *event)
{
    return XXH3_64bits(event, sizeof(*event));
}

static struct event_history_revision *revision_of(struct event_history *event_history,
                                                  uint64_t number)
{
    const size_t had = event_history->revision_capacity;

    if (number >= had) {
        event_history->revision_capacity = 2 * number + 1;
        event_history->revisions =
            reallocarray(event_history->revisions, event_history->revision_capacity,
                         sizeof(*event_history->revisions));
        check_that(event_history->revisions != NULL, "no memory for the event history");
        memset(event_history->revisions + had, 0,
               (event_history->revision_capacity - had) * sizeof(*event_history->revisions));
    }
    return &event_history->revisions[number];
}

/*
 * Adds the watcher's events to the reference history, for the revisions that the history does not
 * contain yet.
 */
static void record_reference_events(struct event_history *event_history,
                                    const struct watcher *watcher)
{
    uint64_t begun = 0;

    for (size_t i = 0; i < watcher->count; i++) {
        const struct watcher_event *event = &watcher->events[i];
        struct event_history_revision *revision = revision_of(event_history, event->revision);

        if (revision->events == NULL || event->revision == begun) {
            begun = event->revision;
            revision->events = reallocarray(revision->events, revision->count + 1, sizeof(*event));
            check_that(revision->events != NULL, "no memory for the event history");
            revision->events[revision->count++] = *event;
        }
    }
}

void event_history_add(struct event_history *event_history, const struct watcher *watcher)
{
    struct event_history_watch *watch;

    if (watcher->from == 0 || watcher->through < watcher->from) {
        return;
    }
    watch = malloc(sizeof(*watch) + watcher->count * sizeof(watch->seen[0]));
    check_that(watch != NULL, "no memory for the event history");
    *watch = (struct event_history_watch){.next = event_history->watches, .watcher = *watcher};
    event_history->watches = watch;
    for (size_t i = 0; i < watcher->count; i++) {
        watch->seen[i] =
            (struct seen_event){watcher->events[i].revision, digest_of(&watcher->events[i])};
    }
    if (sees_all(watcher)) {
        record_reference_events(event_history, watcher);
    }
}

/*
 * Prints a message that event number `position` of the watch should have been a change to `key` at
 * `revision`. Returns MISMATCH.
 */
static enum result report_mismatch(const struct event_history_watch *watch, size_t position,
                                   const char *key, uint64_t revision)
{
    const struct watcher *watcher = &watch->watcher;

    (void)printf("watch of %s from revision %" PRIu64 " to %" PRIu64 " (%s): event %zu of %zu "
                 "has revision %" PRIu64 ", but expected %s at revision %" PRIu64 "\n",
                 watcher->key, watcher->from, watcher->through,
                 watcher->is_v3 ? "etcd's API" : "events", position + 1, watcher->count,
                 position < watcher->count ? watch->seen[position].revision : 0, key, revision);
    return MISMATCH;
}

static enum result verify_one(struct event_history *event_history,
                              const struct event_history_watch *watch, uint64_t unwatched)
{
    const struct watcher *watcher = &watch->watcher;
    size_t position = 0;

    for (uint64_t at = watcher->from; at <= watcher->through; at++) {
        const struct event_history_revision *revision = revision_of(event_history, at);

        if (revision->events == NULL && at >= FIRST_WRITE &&
            (!sees_all(watcher) || unwatched-- == 0)) {
            return sees_all(watcher) ? report_mismatch(watch, position, "an event", at) : UNKNOWN;
        }
        for (size_t i = 0; i < revision->count; i++) {
            const struct watcher_event *event = &revision->events[i];

            if (!watcher_matches(watcher, event)) {
                continue;
            }
            if (position == watcher->count || watch->seen[position].digest != digest_of(event)) {
                return report_mismatch(watch, position, event->key, at);
            }
            position++;
        }
    }
    return position == watcher->count
               ? MATCH
               : report_mismatch(watch, position, "no further event", watcher->through);
}

bool event_history_verify(struct event_history *event_history)
{
    const uint64_t unwatched =
        event_history->count_unwatched != NULL ? event_history->count_unwatched() : 0;
    size_t results[RESULTS] = {0};
    size_t events = 0;

    while (event_history->watches != NULL) {
        struct event_history_watch *watch = event_history->watches;
        const enum result result = verify_one(event_history, watch, unwatched);

        results[result]++;
        events += result == MATCH ? watch->watcher.count : 0;
        event_history->watches = watch->next;
        free(watch);
    }
    for (size_t i = 0; i < event_history->revision_capacity; i++) {
        free(event_history->revisions[i].events);
    }
    free(event_history->revisions);
    (void)printf(
        "all watches: %zu were correct (%zu events), %zu were wrong, %zu could not be verified\n",
        results[MATCH], events, results[MISMATCH], results[UNKNOWN]);
    return results[MISMATCH] == 0;
}
