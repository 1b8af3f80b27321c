/*
 * Queue of snapshot requests from administrators.
 *
 * Each request specifies a minimum index for its snapshot. The request fails if that index is not
 * applied before the request's deadline. Every request gets exactly one response. If no existing
 * snapshot is recent enough, the reclaimer creates one and reports the outcome to this module.
 * Call all functions on the owner thread.
 */
#ifndef METASTORE_STORAGED_SNAPSHOT_REQUESTS_H
#define METASTORE_STORAGED_SNAPSHOT_REQUESTS_H

#include <stddef.h>
#include <stdint.h>

#include "common/base/clock.h"
#include "common/base/err.h"
#include "common/ipc/control.h"
#include "storaged/snapshot/files.h"

/* Maximum number of pending requests. */
#define SNAPSHOT_REQUESTS_MAX 16

struct snapshot_outcome;

/* Callbacks that deliver the response to a request. */
struct snapshot_requests_events {
    /* Called on success. fd (borrowed) is the open snapshot file. */
    void (*taken)(void *ctx, const struct ms_control_snapshot_taken *taken, int fd);
    void (*failed)(void *ctx, uint64_t request, const struct ms_err *err);
    void *ctx;
};

struct snapshot_request {
    uint64_t id;
    raft_index min_index;
    uint64_t deadline_ns;
    /*
     * True if the request needs a backup that also includes the log entries after the applied index
     * (the log suffix).
     */
    bool with_log;
    bool begun; /* True while the backup for this request is being written. */
};

struct snapshot_requests {
    struct snapshot_requests_events events;
    /* True if a request has arrived since the last call of snapshot_requests_run(). */
    bool has_new;
    size_t count;
    struct snapshot_request list[SNAPSHOT_REQUESTS_MAX];
};

/* Initializes an empty queue. *events is copied. */
void snapshot_requests_init(struct snapshot_requests *requests,
                            const struct snapshot_requests_events *events);

/*
 * Returns true if a new request has arrived since the last snapshot_requests_run(), and a snapshot
 * at `index` would satisfy at least one pending request.
 */
bool snapshot_requests_has_new(const struct snapshot_requests *requests, raft_index index);

/*
 * Queues a snapshot request, or fails the request immediately if the queue is full. `applied` is
 * the current applied index. If the request's minimum index is lower, it is raised to `applied`.
 */
void snapshot_requests_add(struct snapshot_requests *requests,
                           const struct ms_control_take_snapshot *req, raft_index applied);

/*
 * Completes the requests that the newest snapshot satisfies. newest->index is 0 if there is no
 * snapshot. A request fails if its deadline passes before the log is applied up to its minimum
 * index. Returns true if a new snapshot should be created now for the remaining requests.
 */
bool snapshot_requests_run(struct snapshot_requests *requests, const struct snapshot_files *files,
                           const struct snapshot_file *newest, raft_index applied,
                           struct ms_instant now);

/*
 * Returns true if any request asks for a backup that includes unapplied log entries. Sets the
 * `begun` flag of every such request. If the result is true, the caller must start the backup. It
 * must later pass the backup's outcome to snapshot_requests_complete_backup() or
 * snapshot_requests_fail().
 */
bool snapshot_requests_begin_backup(struct snapshot_requests *requests);

/*
 * Delivers the finished backup to all requests marked by snapshot_requests_begin_backup(), then
 * closes outcome->backup_fd.
 */
void snapshot_requests_complete_backup(struct snapshot_requests *requests,
                                       const struct snapshot_outcome *outcome);

/*
 * Fails all requests that a snapshot at the given index would have satisfied. Call this when that
 * snapshot could not be created.
 */
void snapshot_requests_fail(struct snapshot_requests *requests, raft_index index,
                            const struct ms_err *err);

#endif
