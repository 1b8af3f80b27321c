/*
 * log_thread_private: what the thread and its boxes share.
 */
#ifndef METASTORE_STORAGED_LOG_THREAD_PRIVATE_H
#define METASTORE_STORAGED_LOG_THREAD_PRIVATE_H

#include <pthread.h>

#include "storaged/log/thread.h"

struct log_thread_requests {
    bool stop;
    bool drop_link;
    uint64_t drop_number;         /* of the last order to drop the link */
    struct log_thread_link *link; /* owned; NULL: none */
    bool rotate;
    bool has_snapshot;
    struct log_thread_snapshot_done snapshot;
    struct log_thread_write_stall write_stall; /* stays when the orders are taken */
};

struct log_thread {
    struct log_store *store;
    struct ms_metrics *metrics;
    pthread_t thread;
    int request_fd;
    int event_fd;
    pthread_mutex_t lock; /* of the two boxes */
    uint64_t drops;       /* orders to drop a link, so far; the owner's */
    struct log_thread_requests requests;
    struct log_thread_events events;

    /* The thread's own. */
    struct ms_link link;
    bool draining; /* the far end is dead */
    struct log_thread_requests pending;
    struct append_staging staging;
    size_t staged_bytes;
    uint64_t staged_seq;  /* of the last message staged whole */
    uint64_t durable_seq; /* of the last one that is durable */
    uint64_t acked_seq;
    enum ms_log_space_level space_level;
    struct ms_log_space space;      /* what that and the pace mean for raftd */
    struct ms_log_space reported_space; /* on the present link */
    struct log_store_stats last_stats;
};

/* Makes the descriptor of a box readable, and silent again. */
void log_thread_signal_fd(int fd);
void log_thread_reset_fd(int fd);

/* Closes and frees a link that the thread never took up. NULL is allowed. */
void log_thread_free_link(struct log_thread_link *link);

/* Moves orders into the thread's own hands. */
void log_thread_take_requests(struct log_thread *thread);

#endif
