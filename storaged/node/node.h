/*
 * Store node: all of storaged except the event loop. The store node ties together the Raft log, the
 * engine and the IPC links.
 *
 * All functions run on the main thread, and each call does a bounded amount of work. Call
 * store_node_run() whenever store_node_fd() is readable, and call store_node_tick() at the interval
 * that store_node_tick_ms() returns.
 */
#ifndef METASTORE_STORAGED_NODE_NODE_H
#define METASTORE_STORAGED_NODE_NODE_H

#include "common/base/clock.h"
#include "common/base/err.h"
#include "common/base/exit_codes.h"
#include "common/config/config.h"
#include "common/ipc/control.h"
#include "common/ipc/link.h"
#include "common/status/metrics.h"
#include "common/status/status_page.h"
#include "storaged/snapshot/requests.h"
#include "storaged/state_machine/apply_times.h"

struct store_node;

struct store_node_options {
    /*
     * The node's configuration, which may change at run time. All pointers in this struct are
     * borrowed.
     */
    const struct ms_config *config;
    enum ms_worker_end previous_end;
    /* true if the data directory has been used before; see struct recovery_options */
    bool data_was_used;
    uint64_t data_id;
    uint64_t run_id;
    struct ms_status_page *page;
    struct ms_metrics *metrics; /* may be NULL */
    /* shared memory inherited from the previous storaged process; may be NULL */
    struct apply_times *apply_times;
    /*
     * Called when another worker process of this node has violated the IPC protocol. The link to
     * that worker is already closed.
     */
    void (*report_peer)(void *ctx, const struct ms_link_info *peer, const char *text);
    /*
     * Optional callback that aborts the replay of the Raft log at startup by returning true. After
     * an aborted replay, the caller must stop the node without calling store_node_run().
     */
    bool (*is_stopped)(void *ctx);
    /*
     * Callbacks that receive the results of store_node_take_snapshot(). They may be NULL if that
     * function is never called.
     */
    struct snapshot_requests_events snapshot_events;
    void *ctx;
};

/*
 * Amount of physical compaction work done between two batches of applied entries. This value is the
 * budget argument of engine_compact_step().
 */
#define STORE_NODE_COMPACT_BUDGET 128

/*
 * The normal tick interval, and a shorter one. The shorter interval is used while writes are paused
 * for RocksDB's background work. The end of that work is detected only on a tick, so frequent ticks
 * end the pause sooner. The same holds while a compaction waits for watches.
 */
#define STORE_NODE_TICK_MS       500
#define STORE_NODE_STALL_TICK_MS 10

/*
 * Recovers the log and the state from disk and creates the node. Returns the errors of
 * recovery_open().
 */
int store_node_create(const struct store_node_options *options, struct store_node **out,
                      struct ms_err *err);

/*
 * Frees the node and leaves its files in place, so that the next storaged process can reuse those
 * files. Accepts NULL.
 */
void store_node_destroy(struct store_node *node);

/*
 * Shuts down gracefully and frees the node. The log entries that are still in the IPC rings are
 * first made durable and applied. The shutdown also removes the memory engine's file.
 */
void store_node_stop(struct store_node *node);

/* Returns a borrowed descriptor that is readable when store_node_run() has work to do. */
int store_node_fd(const struct store_node *node);

/*
 * Runs one iteration of storaged's main loop. Returns MS_OK if the node is idle until its
 * descriptor becomes readable, or MS_EAGAIN if more work is pending. After any other status, the
 * process must exit with the code returned by store_node_exit().
 */
int store_node_run(struct store_node *node, struct ms_instant now, struct ms_err *err);

/*
 * Performs periodic engine maintenance and then runs one iteration of storaged's main loop. Returns
 * the same statuses as store_node_run().
 */
int store_node_tick(struct store_node *node, struct ms_instant now, struct ms_err *err);

/*
 * Returns the interval at which store_node_tick() should be called. The interval can change after
 * any call to store_node_run() or store_node_tick().
 */
uint64_t store_node_tick_ms(const struct store_node *node);

/*
 * Applies changed configuration options to the engine. After an error the node keeps running,
 * possibly with only some of the new options.
 */
int store_node_reload(struct store_node *node, struct ms_err *err);

/*
 * Requests a snapshot for a backup. Exactly one of the options.snapshot_events callbacks is called,
 * either immediately or later.
 */
void store_node_take_snapshot(struct store_node *node,
                              const struct ms_control_take_snapshot *request);

/* Returns the exit code to use after a store_node function has failed. */
enum ms_exit store_node_exit(const struct store_node *node);

/*
 * Attaches a new IPC link that connects storaged to raftd or to an apid. Takes ownership of the
 * link, even on failure.
 */
int store_node_take_link(struct store_node *node, const struct ms_link *link, struct ms_err *err);

/*
 * Handles the exit of another worker process of this node. Each link to that worker is either
 * closed at once or kept until its remaining messages have been processed.
 */
void store_node_peer_down(struct store_node *node, const struct ms_control_peer_down *down);

#endif
