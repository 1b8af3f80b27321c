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

struct chronicle_watch {
    struct chronicle_watch *next;
    struct watcher watcher; /* without what it points to */
    uint64_t sum;           /* of its events, in their order */
};

enum verdict {
    RIGHT,
    WRONG,
    UNKNOWN,
    VERDICTS
};

static bool sees_all(const struct watcher *watcher)
{
    return strcmp(watcher->key, "/") == 0;
}

static uint64_t add_to_sum(uint64_t sum, const struct watcher_event *event)
{
    return XXH3_64bits_withSeed(event, sizeof(*event), sum);
}

static struct chronicle_revision *revision_of(struct chronicle *chronicle, uint64_t number)
{
    const size_t had = chronicle->revision_room;

    if (number >= had) {
        chronicle->revision_room = 2 * number + 1;
        chronicle->revisions = reallocarray(chronicle->revisions, chronicle->revision_room,
                                            sizeof(*chronicle->revisions));
        check_that(chronicle->revisions != NULL, "no memory for the chronicle");
        memset(chronicle->revisions + had, 0,
               (chronicle->revision_room - had) * sizeof(*chronicle->revisions));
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
    watch = malloc(sizeof(*watch));
    check_that(watch != NULL, "no memory for the chronicle");
    *watch = (struct chronicle_watch){.next = chronicle->watches, .watcher = *watcher};
    chronicle->watches = watch;
    for (size_t i = 0; i < watcher->count; i++) {
        watch->sum = add_to_sum(watch->sum, &watcher->events[i]);
    }
    if (sees_all(watcher)) {
        write_down(chronicle, watcher);
    }
}

static enum verdict judge_one(struct chronicle *chronicle, const struct chronicle_watch *watch)
{
    const struct watcher *watcher = &watch->watcher;
    uint64_t sum = 0;

    for (uint64_t at = watcher->from; at <= watcher->through; at++) {
        const struct chronicle_revision *revision = revision_of(chronicle, at);

        if (revision->events == NULL && at >= FIRST_WRITE) {
            return sees_all(watcher) ? WRONG : UNKNOWN;
        }
        for (size_t i = 0; i < revision->count; i++) {
            if (watcher_wants(watcher, &revision->events[i])) {
                sum = add_to_sum(sum, &revision->events[i]);
            }
        }
    }
    return sum == watch->sum ? RIGHT : WRONG;
}

bool chronicle_judge(struct chronicle *chronicle)
{
    size_t verdicts[VERDICTS] = {0};
    size_t events = 0;

    while (chronicle->watches != NULL) {
        struct chronicle_watch *watch = chronicle->watches;
        const enum verdict verdict = judge_one(chronicle, watch);

        if (verdict == WRONG) {
            (void)printf("a watcher of %s did not see what happened from %" PRIu64 " to %" PRIu64
                         "\n",
                         watch->watcher.key, watch->watcher.from, watch->watcher.through);
        }
        verdicts[verdict]++;
        events += verdict == RIGHT ? watch->watcher.count : 0;
        chronicle->watches = watch->next;
        free(watch);
    }
    for (size_t i = 0; i < chronicle->revision_room; i++) {
        free(chronicle->revisions[i].events);
    }
    free(chronicle->revisions);
    (void)printf(
        "of all watches %zu saw exactly their %zu events, %zu did not, %zu had no witness\n",
        verdicts[RIGHT], events, verdicts[WRONG], verdicts[UNKNOWN]);
    return verdicts[WRONG] == 0;
}
