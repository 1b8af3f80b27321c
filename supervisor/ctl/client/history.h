/*
 * Reads the MVCC history: the changes between two revisions, old versions, and the times of
 * revisions. It also keeps the history from being compacted. The functions return the errors of
 * client_invoke().
 */
#ifndef METASTORE_SUPERVISOR_CTL_CLIENT_HISTORY_H
#define METASTORE_SUPERVISOR_CTL_CLIENT_HISTORY_H

#include "supervisor/ctl/cli/progress.h"
#include "supervisor/ctl/client/scan.h"

/* The changes of some keys, from the revision `first` to the revision `last`. */
struct client_history {
    struct client *client;
    struct query keys;
    uint64_t first; /* After MS_ECOMPACTED, the oldest revision that is available. */
    uint64_t last;
    bool omits_puts;
    struct progress *progress; /* May be NULL. */
};

/* Advances history->last to the cluster's revision, with a linearizable read. */
int client_history_extend(struct client_history *history, struct ms_err *err);

/* Receives a change, which is valid during the call. An error ends the replay. */
typedef int client_history_fn(void *ctx, const struct record *change, struct ms_err *err);

/* Passes the changes to `visit` in order, and advances history->first past them. */
int client_history_replay(struct client_history *history, client_history_fn *visit, void *ctx,
                          struct ms_err *err);

/* Adds a record's memory to *size_bytes. Returns MS_ERANGE if that is too much for one list. */
int client_history_charge(size_t *size_bytes, const struct record *record, struct ms_err *err);

/*
 * Like client_history_replay(), but replaces *out with the last change of each key, in key order.
 * Call records_fini() even after an error.
 */
int client_history_latest(struct client_history *history, bool with_values, struct records *out,
                          struct ms_err *err);

#define CLIENT_VERSIONS_MAX 128

/*
 * Replaces up to CLIENT_VERSIONS_MAX records with the versions that their keys have at `revision`,
 * or now if that is 0. A key that does not exist becomes a deletion without a revision.
 */
int client_history_read(struct client *client, struct record *records, size_t count,
                        uint64_t revision, struct ms_err *err);

/* Keeps automatic compaction from removing a revision. Set `revision`, and zero the rest. */
struct client_hold {
    uint64_t revision;
    uint64_t seconds;     /* How long the hold outlasts its last renewal, or 0 if there is none. */
    uint64_t spare_bytes; /* How much can be written before a lack of space ends it. */
    struct ms_instant renew_at;
    /* If not 0, the next request announces an undo, for the event history. */
    uint64_t reverted_keys;
    uint64_t reverted_to;
};

/*
 * Begins or renews the hold if that is due, so frequent calls are cheap. Succeeds without a hold if
 * the revision has been compacted, or if the server does not have the call.
 */
int client_hold_renew(struct client *client, struct client_hold *hold, struct ms_err *err);

/* A cursor over the times of revisions. Set `client`, zero the rest, and free `page` at the end. */
struct client_times {
    struct client *client;
    struct message page;
    size_t position;
    bool is_at_end;
    int64_t skew_ms; /* How far the server's clock is known to be ahead of this machine's. */
};

/*
 * Sets *out to the first span that ends at or after `revision`, or to NULL if the server knows
 * none. `revision` must not decrease between calls. The span is valid until the next call.
 */
int client_times_seek(struct client_times *times, uint64_t revision,
                      const struct v3_time_span **out, struct ms_err *err);

/*
 * Sets *out to the revision that the store had just before a Unix time. `current` is its revision
 * now, and the cursor must be unused. Returns MS_ECOMPACTED if the times are unknown, and MS_ERANGE
 * if a clock jumped, or if the clocks of the server and of this machine give different revisions.
 */
int client_times_find(struct client_times *times, uint64_t time_s, uint64_t current, uint64_t *out,
                      struct ms_err *err);

#endif
