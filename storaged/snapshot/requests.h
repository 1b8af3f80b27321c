/*
 * snapshot_orders: snapshots that an administrator waits for.
 *
 * An order names the lowest index that its snapshot may be of; the state must have come so far
 * before its deadline. It is answered once. The checkpointer makes the snapshot that an order
 * lacks, and says what became of it. Owner thread.
 */
#ifndef METASTORE_STORAGED_SNAPSHOT_REQUESTS_H
#define METASTORE_STORAGED_SNAPSHOT_REQUESTS_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "common/clock.h"
#include "common/err.h"
#include "common/ipc/control.h"
#include "storaged/snapshot/files.h"

/* Orders that may wait at a time. */
#define SNAPSHOT_REQUESTS_MAX 16

struct snapshot_outcome;

/* Receives the answers. */
struct snapshot_requests_events {
    /* fd (borrowed) reads the snapshot. */
    void (*taken)(void *ctx, const struct ms_control_snapshot_taken *taken, int fd);
    void (*failed)(void *ctx, uint64_t request, const struct ms_err *err);
    void *ctx;
};

struct snapshot_request {
    uint64_t id;
    raft_index min_index;
    uint64_t deadline_ns;
    bool with_log; /* it gets a backup of its own */
    bool begun;    /* ... which is being written */
};

struct snapshot_requests {
    struct snapshot_requests_events events;
    bool has_new; /* one has come since snapshot_orders_run */
    size_t count;
    struct snapshot_request list[SNAPSHOT_REQUESTS_MAX];
};

void snapshot_requests_init(struct snapshot_requests *requests,
                          const struct snapshot_requests_events *events);

/* Whether an order has come that a snapshot up to index may answer. */
bool snapshot_requests_has_new(const struct snapshot_requests *requests, raft_index index);

/*
 * Takes an order, or answers at once that it cannot be carried out. applied: where the state
 * stands; its snapshot will not be of less.
 */
void snapshot_requests_add(struct snapshot_requests *requests,
                         const struct ms_control_take_snapshot *req, raft_index applied);

/*
 * Answers what newest (index 0: there is none) can answer, and what waited for too long for the
 * state to come so far. True: for the rest a snapshot should be made now.
 */
bool snapshot_requests_run(struct snapshot_requests *requests, const struct snapshot_files *files,
                         const struct snapshot_file *newest, raft_index applied,
                         struct ms_instant now);

/*
 * Orders for the state and the log behind it: true if one is there. It is to be begun now, and
 * snapshot_orders_lend gets what comes of it (and closes lent_fd), or snapshot_orders_fail.
 */
bool snapshot_requests_begin_backup(struct snapshot_requests *requests);
void snapshot_requests_complete_backup(struct snapshot_requests *requests, const struct snapshot_outcome *outcome);

/* A snapshot up to index could not be made: fails the orders that it would have answered. */
void snapshot_requests_fail(struct snapshot_requests *requests, raft_index index,
                          const struct ms_err *err);

#endif
