/*
 * Read-ahead: brings separated values into the page cache before a list needs them.
 *
 * Separated values are stored in revision order, so a list in key order needs one disk read for
 * each. Background threads issue several of these reads at once, and discard the results.
 * Read-ahead is only a hint: it skips values if its queue is full, if its threads cannot start, or
 * if the values turn out to be in memory.
 */
#ifndef METASTORE_STORAGED_ENGINE_ROCKS_READ_AHEAD_H
#define METASTORE_STORAGED_ENGINE_ROCKS_READ_AHEAD_H

#include <pthread.h>
#include <stddef.h>

#include "common/os/work_thread.h"
#include "storaged/engine/engine.h"

#define ROCKS_READ_AHEAD_THREADS   4
#define ROCKS_READ_AHEAD_QUEUE_MAX 1024

/* The queue is dropped after this many consecutive values were already in memory. */
#define ROCKS_READ_AHEAD_HITS_MAX 16

/* Reads the value of `rev`, on any thread. Returns true if it had to wait for the disk. */
typedef bool rocks_read_ahead_reader(void *ctx, const struct engine_rev *rev);

struct rocks_read_ahead {
    rocks_read_ahead_reader *read;
    void *ctx;

    pthread_mutex_t mutex;                                   /* Protects the remaining fields. */
    struct ms_work_thread threads[ROCKS_READ_AHEAD_THREADS]; /* Created when first needed. */
    size_t thread_count;
    bool has_added; /* True if values were added since the threads were last started. */
    size_t hits;
    size_t first;
    size_t count;
    struct engine_rev queue[ROCKS_READ_AHEAD_QUEUE_MAX];
};

/* Initializes an empty queue. Any thread may then add values and start reading them. */
void rocks_read_ahead_init(struct rocks_read_ahead *ahead, rocks_read_ahead_reader *read,
                           void *ctx);

/* Drops the queue, and waits for the reads that are in progress. */
void rocks_read_ahead_fini(struct rocks_read_ahead *ahead);

/* Queues the value of `rev`, unless the queue is full. */
void rocks_read_ahead_add(struct rocks_read_ahead *ahead, struct engine_rev rev);

/* Starts reading the values that were added since the last call, oldest first. Does not block. */
void rocks_read_ahead_start(struct rocks_read_ahead *ahead);

#endif
