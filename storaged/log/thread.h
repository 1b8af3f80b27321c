/*
 * Log thread: makes log entries durable, using group commit.
 *
 * The thread owns the log link to raftd and the write side of the log store. It stages all messages
 * that are waiting on the link, writes them with a single sync, and sends a single acknowledgment.
 * Other threads continue to apply entries and read the log meanwhile.
 *
 * The log thread has two mailboxes for talking to the thread that started it (the owner). One
 * carries the owner's requests, and the other carries events back. A new request or event replaces
 * an older one of the same kind, so the mailboxes cannot overflow.
 */
#ifndef METASTORE_STORAGED_LOG_THREAD_H
#define METASTORE_STORAGED_LOG_THREAD_H

#include <stddef.h>
#include <stdint.h>

#include "common/base/err.h"
#include "common/ipc/link.h"
#include "common/node/conf_state.h"
#include "common/status/metrics.h"
#include "common/status/status_page.h"
#include "storaged/log/append_staging.h"
#include "storaged/log/store.h"

struct log_thread;

/* The log thread syncs once this many bytes are buffered, even if more messages are waiting. */
#define LOG_THREAD_BATCH_BYTES (1u << 20)

struct log_thread_options {
    /* Borrowed. Only the log thread may write to the store until the thread is stopped. */
    struct log_store *store;
    struct log_mark *mark; /* Borrowed in the same way. */
    node_id self;
    struct ms_storaged_status *status; /* Borrowed. */
    struct ms_metrics *metrics;        /* Borrowed. May be NULL. */
    /*
     * Callback that protects a received snapshot from removal. It is called on the log thread, with
     * `ctx` as its first argument.
     */
    append_staging_claim *claim;
    void *ctx;
    const char *node_dir; /* Borrowed. The data directory that contains the log. */
};

/*
 * A new IPC link between raftd and the log thread, and the cluster configuration to send in the
 * link's initial LOG_STATE message.
 */
struct log_thread_link {
    struct ms_link link;
    size_t conf_bytes;
    uint8_t conf[MS_CONF_STATE_BYTES_MAX];
};

/*
 * Tells the log thread that a snapshot has become durable. The thread then writes a snapshot record
 * to the Raft log and compacts the log. The thread ignores this request if the log already has a
 * record of a newer snapshot.
 */
struct log_thread_snapshot_done {
    raft_index snapshot_index;
    raft_term snapshot_term;
    raft_index compact_index; /* Last index to remove, or 0 for no log compaction. */
};

/* Conditions under which raftd must pause writes until disk space has been freed. */
struct log_thread_write_stall {
    /* If true, pause writes. Ignored while the log is low on disk space; see waits_for_space. */
    bool stalls;
    /* If true, pause writes instead of rejecting them when the log is low on disk space. */
    bool waits_for_space;
};

/*
 * Events that the log thread reports to the thread that started it. Each field holds the most
 * recent value. If an event's flag is false, the fields that describe that event are zero.
 */
struct log_thread_events {
    bool failed; /* True if the log thread has failed and exited. The process must then exit too. */
    struct ms_err failure;
    bool is_corrupt;     /* True if the failure shows that the log must be rebuilt. */
    bool protocol_error; /* True if raftd violated the IPC protocol and its link was closed. */
    struct ms_link_info peer;
    const char *protocol_error_text; /* Static string that describes the violation. */
    bool space_changed;
    bool full;
    struct ms_err full_reason;
    bool is_repaired;       /* True if a leader has just refilled a log that had lost entries. */
    bool snapshot_recorded; /* True if a log_thread_snapshot_done() request has completed. */
    uint64_t dropped;       /* Number of the last completed log_thread_drop_link() request. */
};

/*
 * Starts the log thread, initially without an IPC link to raftd. The caller must free *out with
 * log_thread_stop(). Returns MS_ENOMEM or MS_EIO on failure.
 */
int log_thread_start(const struct log_thread_options *options, struct log_thread **out,
                     struct ms_err *err);

/*
 * Passes a new IPC link from raftd to the log thread, which takes ownership of the link's resources
 * even on failure. The thread first makes all messages on the old link durable, and then sends
 * LOG_STATE as the first message on the new link. Returns MS_OK or MS_ENOMEM. Call this function
 * only from the thread that started the log thread.
 */
int log_thread_take_link(struct log_thread *thread, const struct log_thread_link *link);

/*
 * Asks the log thread to close its IPC link because raftd has died. Before it closes the link, the
 * thread makes all messages from raftd durable. Returns a request number, which appears in
 * log_thread_events.dropped once the link is closed. Call this function only from the thread that
 * started the log thread.
 */
uint64_t log_thread_drop_link(struct log_thread *thread);

/*
 * Asks the log thread to record a durable snapshot and compact the log. Completion is reported in
 * log_thread_events.snapshot_recorded. Call this function only from the thread that started the log
 * thread.
 */
void log_thread_snapshot_done(struct log_thread *thread,
                              const struct log_thread_snapshot_done *snapshot);

/*
 * Reports that a read has found the log corrupt. The owner gets this as a failure of the log
 * thread. Any thread can call this function.
 */
void log_thread_report_corruption(struct log_thread *thread, const struct ms_err *cause);

/*
 * Sets the conditions under which raftd must pause writes. They stay in effect until the next call,
 * even if the link to raftd is replaced. Call this function only from the thread that started the
 * log thread.
 */
void log_thread_set_write_stall(struct log_thread *thread,
                                struct log_thread_write_stall write_stall);

/* Returns a borrowed descriptor that is readable while events are pending. */
int log_thread_fd(const struct log_thread *thread);

/* Moves the pending events to *out and resets the descriptor returned by log_thread_fd(). */
void log_thread_collect(struct log_thread *thread, struct log_thread_events *out);

/*
 * Stops and frees the log thread. First, everything that raftd has already sent is made durable,
 * unless the disk is full. Accepts NULL.
 */
void log_thread_stop(struct log_thread *thread);

#endif
