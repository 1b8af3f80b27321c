/*
 * The wait queue of a lock or an election, and the state of an RPC that monitors the queue.
 *
 * etcd's client library uses the same algorithm, so programs that use that library can share a lock
 * with clients of the Lock and Election services. Each candidate creates the key NAME/LEASE,
 * attached to its lease. The key with the lowest create revision holds the lock. These keys are the
 * only shared state.
 *
 * An RPC reads the queue and then watches it from the revision of that read. The RPC reads the
 * queue again after a relevant event, or when compaction has removed a revision that the watch
 * needs.
 */
#ifndef METASTORE_APID_V3_SERVICES_WAIT_QUEUE_H
#define METASTORE_APID_V3_SERVICES_WAIT_QUEUE_H

#include "apid/v3/rpc/rpc.h"
#include "apid/watch/watch.h"

struct wait_queue {
    struct rpc *rpc;
    struct ms_key_range keys;
    /*
     * Callback that reads the wait queue's keys from the store. It then either starts a watch or
     * responds to the client.
     */
    void (*read)(struct rpc *rpc);
    /*
     * Handles a watch event, and returns false if the wait queue must be read again. This callback
     * must not end the RPC. If it is NULL, every event causes a new read.
     */
    bool (*on_event)(struct rpc *rpc, const struct ms_event *event);
    /* ---- private to wait_queue.c ---- */
    struct watch_stream stream;
    int64_t watch_count; /* Number of active watches, whose IDs are 1 to watch_count. */
};

/*
 * Builds the range of all keys with the prefix NAME/. The range is allocated in the call's arena.
 * On failure, ends the call with an error and returns false.
 */
bool wait_queue_key_range(struct rpc *rpc, struct ms_bytes name, struct ms_key_range *out);

/* Returns an operation that reads the key with the lowest create revision in `keys`. */
struct ms_op wait_queue_first_op(const struct ms_key_range *keys);

/*
 * Initializes a wait queue. The caller must have set the queue's public fields. The RPC's
 * on_call_end callback must call wait_queue_fini().
 */
void wait_queue_init(struct wait_queue *queue);

/* Cancels the queue's watches and releases its watch stream. */
void wait_queue_fini(struct wait_queue *queue);

/*
 * Cancels the queue's watches and schedules its `read` callback, which runs in this or the next
 * event loop iteration.
 */
void wait_queue_refresh(struct wait_queue *queue);

/*
 * Starts a watch on a wait queue. Call this function right after reading the queue's keys. On
 * failure, ends the RPC with an error and returns false.
 */
bool wait_queue_watch(struct wait_queue *queue, const struct watch_request *request);

#endif
