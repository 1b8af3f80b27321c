/*
 * watchers: clients of the cluster test that follow keys while everything breaks.
 *
 * They watch single keys and whole prefixes, from now on or from the past, by server-sent events
 * and by etcd's API, come and go, and go on at another member when theirs dies. In the end each
 * must have seen exactly what the history of its keys says. A writer beside them makes revisions
 * that the other clients do not: of several keys, of leases that run out.
 */
#ifndef METASTORE_TESTS_CRASH_WATCHERS_H
#define METASTORE_TESTS_CRASH_WATCHERS_H

#include <pthread.h>
#include <stdatomic.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "common/types.h"
#include "tests/crash/event_history.h"
#include "tests/crash/cluster_client.h"

enum {
    WATCHERS = 200,
    WATCHER_KEY_BYTES = 32
};

/* What happened to a key; the rest of it in one number. */
struct watcher_event {
    uint64_t revision;
    uint64_t hash;
    char key[WATCHER_KEY_BYTES];
};

struct watcher {
    char key[WATCHER_KEY_BYTES];
    bool is_prefix;
    bool is_v3;       /* etcd's API */
    uint64_t from;    /* the first revision that it is to see; 0: the next one, whichever that is */
    uint64_t through; /* it was told everything up to this one; 0: it has not begun */
    struct watcher_event *events;
    size_t count;
    size_t capacity;
    int fd; /* -1: not connected */
    bool has_header;
    char *text; /* what has come and is not understood yet */
    size_t text_bytes;
    struct ms_instant retry_at;
};

struct watchers {
    struct cluster_clients *clients;
    uint64_t random;
    pthread_t thread;
    pthread_t writer;
    _Atomic bool stopping;
    struct watcher watchers[WATCHERS];
    struct event_history event_history;
    uint64_t newest; /* revision that any has seen */
    size_t begun;    /* watches, in all */
    size_t resumed;
    size_t compacted;
};

bool watcher_matches(const struct watcher *watcher, const struct watcher_event *event);

void watchers_start(struct watchers *watchers, struct cluster_clients *clients, uint64_t seed);

/*
 * Ends them, when everything is mended and nobody else writes, and compares what they have seen
 * with what the member at position has in its history. Says on standard output what is wrong. True:
 * nothing.
 */
bool watchers_verify(struct watchers *watchers, size_t position);

#endif
