/*
 * line: the keys that stand in line for a lock or an election, and a call that follows them.
 *
 * The recipe is that of etcd's clients, so they and the services here can share a lock: each
 * candidate has a key NAME/LEASE that goes with its lease, and the one that was created first has
 * won. No member knows more of it than these keys.
 *
 * A call looks at the line, and watches it from the revision that it saw. It looks anew when it
 * wants to, or when the watch has lost its place in history.
 */
#ifndef METASTORE_APID_V3_WAIT_QUEUE_H
#define METASTORE_APID_V3_WAIT_QUEUE_H

#include "apid/v3/rpc.h"
#include "apid/watch/watch.h"

struct wait_queue {
    struct rpc *rpc;
    struct ms_key_range keys;
    void (*read)(struct rpc *rpc); /* asks the store; then watches or answers */
    /* False: look anew. It must not end the call. NULL: every event is a reason to. */
    bool (*on_event)(struct rpc *rpc, const struct ms_event *event);
    /* ---- line.c's ---- */
    struct watch_stream stream;
    int64_t watch_count; /* their ids count from 1 */
};

/* The keys below NAME/, in the call's arena. False: the call was refused, and is over. */
bool wait_queue_key_range(struct rpc *rpc, struct v3_span name, struct ms_key_range *out);

/* Reads the oldest of the keys. */
struct ms_op wait_queue_first_op(const struct ms_key_range *keys);

/* The fields above the line are the caller's to set; line_fini belongs into the call's on_over. */
void wait_queue_init(struct wait_queue *queue);
void wait_queue_fini(struct wait_queue *queue);

/* Ends the watches; look follows, in this turn of the loop or the next. */
void wait_queue_refresh(struct wait_queue *queue);

/* Behind a look. False: the call was refused, and is over. */
bool wait_queue_watch(struct wait_queue *queue, const struct watch_request *request);

#endif
