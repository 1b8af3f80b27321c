/*
 * Watch clients of the cluster test, which follow keys while faults are injected.
 *
 * The clients watch single keys or prefixes, from the current or an earlier revision. They use
 * server-sent events or the etcd API. Watches start and end at random, and resume on another member
 * if their member fails. At the end, each watch must have seen exactly the history of its keys.
 *
 * An extra writer thread produces multi-key revisions and lease expirations, which the test's other
 * clients do not.
 */
#ifndef METASTORE_TESTS_CRASH_WATCHERS_H
#define METASTORE_TESTS_CRASH_WATCHERS_H

#include <pthread.h>
#include <stdatomic.h>
#include <stddef.h>
#include <stdint.h>

#include "common/base/types.h"
#include "tests/crash/cluster_client.h"
#include "tests/crash/event_history.h"

enum {
    WATCHERS_MAX = 200,
    WATCHER_KEY_BYTES = 32
};

/* A change to a key. The `hash` field covers the value and version, and is 0 for a delete. */
struct watcher_event {
    uint64_t revision;
    uint64_t hash;
    char key[WATCHER_KEY_BYTES];
};

struct watcher {
    char key[WATCHER_KEY_BYTES];
    bool is_prefix;
    bool is_v3;    /* True if the watch uses the etcd API instead of server-sent events. */
    uint64_t from; /* First revision to watch, or 0 to start at the next revision. */
    /* Last revision that was fully delivered, or 0 if the watch has not started. */
    uint64_t through;
    struct watcher_event *events;
    size_t count;
    size_t capacity;
    int fd; /* The socket, or -1 if not connected. */
    bool has_header;
    char *text; /* Received data that has not been parsed yet. */
    size_t text_bytes;
    struct ms_instant retry_at;
};

struct watchers {
    struct cluster_clients *clients;
    uint64_t random;
    pthread_t thread;
    pthread_t writer;
    _Atomic bool stopping;
    struct watcher watchers[WATCHERS_MAX];
    size_t count;
    struct event_history event_history;
    uint64_t newest; /* Highest revision seen by any watcher. */
    size_t begun;    /* Total number of watches started. */
    size_t resumed;
    size_t compacted;
};

/*
 * Returns true if the event's key is in the watcher's range and its revision is not before the
 * watcher's start revision.
 */
bool watcher_matches(const struct watcher *watcher, const struct watcher_event *event);

/*
 * Starts a thread with `count` watches, and the extra writer thread that produces multi-key
 * revisions and lease expirations.
 */
void watchers_start(struct watchers *watchers, struct cluster_clients *clients, size_t count,
                    uint64_t seed);

/*
 * Stops the watchers and compares their events with the store's history. Returns true if they
 * match, and prints any mismatches to standard output. `position` is the array index of the member
 * that is used to write a final marker key. Call this function after all faults are healed and all
 * other writers have stopped.
 */
bool watchers_verify(struct watchers *watchers, size_t position);

#endif
