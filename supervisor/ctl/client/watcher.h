/*
 * A watch that survives node failures. It delivers each change of a key range exactly once and in
 * order.
 *
 * If the connection breaks, the watch resumes after the last delivered revision. A hung node keeps
 * the connection open but sends nothing. To detect such a node, the watcher periodically sends it a
 * read. That read uses another connection, and succeeds on a machine that has restarted and
 * forgotten the watch's. Frequent TCP keepalive probes reveal that case.
 *
 * etcd sends a watch that has fallen behind only one batch of revisions every 100 ms, which is less
 * than it can write. It reads the whole backlog each time, but only once for all watches. So the
 * watcher reads ahead: it opens one more watch at the start of each of the next batches.
 */
#ifndef METASTORE_SUPERVISOR_CTL_CLIENT_WATCHER_H
#define METASTORE_SUPERVISOR_CTL_CLIENT_WATCHER_H

#include "supervisor/ctl/client/client.h"
#include "supervisor/ctl/client/query.h"
#include "supervisor/ctl/client/record.h"

#define CLIENT_WATCHER_CALLS_MAX 10

struct client_watcher {
    /*
     * Result of the last client_watcher_next(). The changes of one revision are never split across
     * results.
     */
    struct records changes;
    uint64_t next_revision;    /* All changes before this revision have been delivered. */
    uint64_t compact_revision; /* After MS_ECOMPACTED, the oldest available revision. */
    /*
     * If the caller sets this flag, client_watcher_next() returns a result with no changes once the
     * watch has caught up with the node.
     */
    bool request_progress;
    bool omits_puts; /* The caller sets this to receive only deletions. */
    /*
     * The caller sets this to watch on the client's connection, and saves the lookup and the round
     * trips of a second one. It suits only rare changes, which pile up during the client's calls.
     */
    bool shares_connection;

    struct client *client;
    struct query keys;
    struct grpc_channel *channel;
    /* The watch that delivers the next changes, followed by those that read ahead. */
    struct {
        struct grpc_call *call;
        uint64_t start_revision;
    } watches[CLIENT_WATCHER_CALLS_MAX];
    size_t watch_count;  /* 0 while no watch is open. */
    size_t wanted_count; /* How many watches the backlog calls for. */
    uint64_t failovers;  /* The value of client->failovers when the watch was opened. */
    struct ms_instant check_at;
    /* Number of watch failures since the server last confirmed the creation of a watch. */
    unsigned failures;
};

/*
 * Initializes a watcher. It borrows the strings of `keys` until client_watcher_fini(). The watch
 * starts at the given revision, or at the next change if the revision is 0.
 */
void client_watcher_init(struct client_watcher *watcher, struct client *client, struct query keys,
                         uint64_t revision);

/* Frees the watcher. A zeroed struct is also accepted. */
void client_watcher_fini(struct client_watcher *watcher);

/*
 * Waits for the next changes and stores them in watcher->changes. MS_OK with no changes means that
 * the watch has caught up with the node.
 *
 * Returns MS_EAGAIN if the time `until` has passed. The caller can call again after MS_EAGAIN,
 * MS_EINTR or MS_EUNAVAILABLE. MS_ECOMPACTED ends the watch.
 */
int client_watcher_next(struct client_watcher *watcher, struct ms_instant until,
                        struct ms_err *err);

#endif
