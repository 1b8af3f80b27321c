/*
 * Definitions shared by the log thread's main loop and its mailboxes.
 */
#ifndef METASTORE_STORAGED_LOG_THREAD_PRIVATE_H
#define METASTORE_STORAGED_LOG_THREAD_PRIVATE_H

#include <pthread.h>

#include "storaged/log/thread.h"

struct log_thread_requests {
    bool stop;
    bool drop_link;
    /* Sequence number of the latest request to close the link to raftd. */
    uint64_t drop_number;
    struct log_thread_link *link; /* New link (owned), or NULL. */
    bool has_snapshot;
    struct log_thread_snapshot_done snapshot;
    /*
     * Conditions under which raftd must pause writes. log_thread_take_requests() does not clear
     * this field.
     */
    struct log_thread_write_stall write_stall;
};

struct log_thread {
    struct log_store *store;
    struct ms_storaged_status *status;
    struct ms_metrics *metrics;
    pthread_t thread;
    int request_fd;
    int event_fd;
    pthread_mutex_t lock; /* Protects `requests` and `events`. */
    /*
     * Number of log_thread_drop_link() calls so far. Only the thread that started the log thread
     * uses this field.
     */
    uint64_t drops;
    struct log_thread_requests requests;
    struct log_thread_events events;

    /* The IPC link to raftd. Only the log thread uses this field and the following ones. */
    struct ms_link link;
    bool draining; /* True while the remaining messages of a dead raftd are processed. */
    struct log_thread_requests pending;
    struct append_staging staging;
    size_t staged_bytes;
    /* Sequence number of the last message that was completely passed to the log store. */
    uint64_t staged_seq;
    /* Sequence number of the last message from raftd whose contents are durable. */
    uint64_t durable_seq;
    uint64_t acked_seq;
    enum ms_log_space_level space_level;
    /*
     * The disk space status to send to raftd in a LOG_SPACE message. It depends on space_level and
     * on whether writes must be paused.
     */
    struct ms_log_space space;
    struct ms_log_space reported_space; /* The last LOG_SPACE message sent on the current link. */
    struct log_store_stats last_stats;
};

/* Reports a failure to the owner. Any thread may call this function. */
void log_thread_fail(struct log_thread *thread, const struct ms_err *cause, bool is_corrupt);

/* Closes and frees a link that the log thread never used. `link` may be NULL. */
void log_thread_free_link(struct log_thread_link *link);

/* Moves the requests from the mailbox to thread->pending. Runs on the log thread. */
void log_thread_take_requests(struct log_thread *thread);

#endif
