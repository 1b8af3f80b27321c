/*
 * chronicle: see chronicle.h.
 */
#include "tests/crash/chronicle.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <xxhash.h>

#include "tests/crash/watchers.h"
#include "tests/support/check.h"

#define FIRST_WRITE 2 /* the revision of it */

struct chronicle_revision {
    struct watcher_event *events; /* NULL: no watch of all keys has seen it */
    size_t count;
};

/* What is kept of each of millions of events. */
struct sighting {
    uint64_t revision;
    uint64_t digest;
};

struct chronicle_watch {
    struct chronicle_watch *next;
    struct watcher watcher; /* without what it points to */
    struct sighting seen[]; /* watcher.count of them */
};

enum result {
    RIGHT,
    WRONG,
    UNKNOWN,
    VERDICTS
};

static bool sees_all(const struct watcher *watcher)
{
    return strcmp(watcher->key, "/") == 0;
}

static uint64_t digest_of(const struct watcher_event *event)
{
    return XXH3_64bits(event, sizeof(*event));
}

static struct chronicle_revision *revision_of(struct chronicle *chronicle, uint64_t number)
{
    const size_t had = chronicle->revision_capacity;

    if (number >= had) {
        chronicle->revision_capacity = 2 * number + 1;
        chronicle->revisions = reallocarray(chronicle->revisions, chronicle->revision_capacity,
                                            sizeof(*chronicle->revisions));
        check_that(chronicle->revisions != NULL, "no memory for the chronicle");
        memset(chronicle->revisions + had, 0,
               (chronicle->revision_capacity - had) * sizeof(*chronicle->revisions));
    }
    return &chronicle->revisions[number];
}

/* The revisions that nobody has told before. */
static void write_down(struct chronicle *chronicle, const struct watcher *watcher)
{
    uint64_t begun = 0;

    for (size_t i = 0; i < watcher->count; i++) {
        const struct watcher_event *event = &watcher->events[i];
        struct chronicle_revision *revision = revision_of(chronicle, event->revision);

        if (revision->events == NULL || event->revision == begun) {
            begun = event->revision;
            revision->events = reallocarray(revision->events, revision->count + 1, sizeof(*event));
            check_that(revision->events != NULL, "no memory for the chronicle");
            revision->events[revision->count++] = *event;
        }
    }
}

void chronicle_add(struct chronicle *chronicle, const struct watcher *watcher)
{
    struct chronicle_watch *watch;

    if (watcher->from == 0 || watcher->through < watcher->from) {
        return;
    }
    watch = malloc(sizeof(*watch) + watcher->count * sizeof(watch->seen[0]));
    check_that(watch != NULL, "no memory for the chronicle");
    *watch = (struct chronicle_watch){.next = chronicle->watches, .watcher = *watcher};
    chronicle->watches = watch;
    for (size_t i = 0; i < watcher->count; i++) {
        watch->seen[i] =
            (struct sighting){watcher->events[i].revision, digest_of(&watcher->events[i])};
    }
    if (sees_all(watcher)) {
        write_down(chronicle, watcher);
    }
}

/* The watch's event at that place should have been a change of key at the revision. */
static enum result object(const struct chronicle_watch *watch, size_t position, const char *key,
                           uint64_t revision)
{
    const struct watcher *watcher = &watch->watcher;

    (void)printf("a watcher of %s from %" PRIu64 " to %" PRIu64
                 " (%s): event %zu of %zu is of revision %" PRIu64 ", where %s changed at %" PRIu64
                 "\n",
                 watcher->key, watcher->from, watcher->through,
                 watcher->is_v3 ? "etcd's API" : "events", position + 1, watcher->count,
                 position < watcher->count ? watch->seen[position].revision : 0, key, revision);
    return WRONG;
}

static enum result verify_one(struct chronicle *chronicle, const struct chronicle_watch *watch)
{
    const struct watcher *watcher = &watch->watcher;
    size_t position = 0;

    for (uint64_t at = watcher->from; at <= watcher->through; at++) {
        const struct chronicle_revision *revision = revision_of(chronicle, at);

        if (revision->events == NULL && at >= FIRST_WRITE) {
            return sees_all(watcher) ? object(watch, position, "something", at) : UNKNOWN;
        }
        for (size_t i = 0; i < revision->count; i++) {
            const struct watcher_event *event = &revision->events[i];

            if (!watcher_wants(watcher, event)) {
                continue;
            }
            if (position == watcher->count || watch->seen[position].digest != digest_of(event)) {
                return object(watch, position, event->key, at);
            }
            position++;
        }
    }
    return position == watcher->count ? RIGHT : object(watch, position, "nothing more", watcher->through);
}

bool chronicle_judge(struct chronicle *chronicle)
{
    size_t verdicts[VERDICTS] = {0};
    size_t events = 0;

    while (chronicle->watches != NULL) {
        struct chronicle_watch *watch = chronicle->watches;
        const enum result result = verify_one(chronicle, watch);

        verdicts[result]++;
        events += result == RIGHT ? watch->watcher.count : 0;
        chronicle->watches = watch->next;
        free(watch);
    }
    for (size_t i = 0; i < chronicle->revision_capacity; i++) {
        free(chronicle->revisions[i].events);
    }
    free(chronicle->revisions);
    (void)printf(
        "of all watches %zu saw exactly their %zu events, %zu did not, %zu had no witness\n",
        verdicts[RIGHT], events, verdicts[WRONG], verdicts[UNKNOWN]);
    return verdicts[WRONG] == 0;
}
