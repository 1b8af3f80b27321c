/*
 * Queue of linearizable reads that are waiting for a read index (Raft thesis 6.4).
 *
 * Reads that arrive together share one ReadIndex request to the Raft core. Requests are resent when
 * the leader changes, because their responses might have been lost.
 *
 * The response to one ReadIndex request also completes the reads that are still waiting for earlier
 * ReadIndex requests. This is safe because read indexes never decrease, so the later index covers
 * every write that those reads must see.
 */
#ifndef METASTORE_RAFTD_API_READ_QUEUE_H
#define METASTORE_RAFTD_API_READ_QUEUE_H

#include <stddef.h>
#include <stdint.h>

#include "common/base/types.h"
#include "common/ipc/catalog.h"
#include "raftd/api/client.h"
#include "raftd/core/raft.h"

/*
 * Queue capacity. Each apid sends one request for all of its waiting reads, so few requests are
 * outstanding at a time.
 */
#define READ_QUEUE_MAX 1024u

#define READ_QUEUE_UNKNOWN UINT64_MAX

struct read_waiter {
    /* The apid that sent the request. Set only for a request from an apid. */
    struct api_client_ref from;
    bool admin;
    /* True if raftd requested this read index for its own use; see read_queue_add_local(). */
    bool local;
    uint64_t request;
    uint64_t deadline_ns;
    /* Sequence number of the ReadIndex request that covers this read, or 0 if none was sent yet. */
    uint64_t sent_seq;
};

struct read_queue {
    struct read_waiter waiters[READ_QUEUE_MAX];
    size_t count;
    /*
     * Id that distinguishes this raftd's ReadIndex requests from those of other raftd processes in
     * the cluster.
     */
    uint64_t requester_id;
    uint64_t last_seq;
    struct ms_instant sent_at;
    /*
     * The cluster's commit index, as returned by raftd's own ReadIndex request
     * (read_queue_add_local()). READ_QUEUE_UNKNOWN until that request has completed.
     */
    raft_index local_index;
    bool local_pending;
    bool holds_clients; /* While the owner sets this, the requests of the apids stay unsent. */
    /* Callback that delivers the response to a read index request from an admin command. */
    void (*on_admin_response)(void *ctx, const struct ms_read_ready *response);
    void *ctx;
};

/* Initializes an empty queue. requester_id is the random id of this run of raftd. */
void read_queue_init(struct read_queue *queue, uint64_t requester_id);

/* Returns true if no more requests can be added. */
bool read_queue_is_full(const struct read_queue *queue);
/* Adds a request from an apid. The queue must not be full. */
void read_queue_add(struct read_queue *queue, struct api_client_ref from,
                    const struct ms_read_index *request);
/*
 * Adds a request from an administrator. The queue must not be full, and queue->on_admin_response
 * must be set.
 */
void read_queue_add_admin(struct read_queue *queue, const struct ms_read_index *request);

/*
 * Requests a read index for raftd's own use. The result is stored in queue->local_index. Does
 * nothing if that index is already known or has already been requested. A rejected request is not
 * retried automatically.
 */
void read_queue_add_local(struct read_queue *queue);
/* Resets local_index to READ_QUEUE_UNKNOWN. */
void read_queue_reset_local(struct read_queue *queue);

/*
 * Sends one ReadIndex request to the Raft core for all queued reads that have no request yet. If
 * there is no leader, the reads stay queued. Returns MS_OK or MS_ENOMEM.
 */
int read_queue_submit(struct read_queue *queue, struct raft *raft, struct ms_instant now);

/*
 * Marks all queued reads to be sent again. Call this function when responses might have been lost,
 * such as after a leader change.
 */
void read_queue_retry(struct read_queue *queue);
/* Calls read_queue_retry if the latest ReadIndex request is older than limit_ms. */
void read_queue_retry_after(struct read_queue *queue, struct ms_instant now, uint64_t limit_ms);

/*
 * Completes the reads that were waiting for this ReadIndex result. If this node cannot catch up to
 * the read index, the caller passes a nonzero `reason`, and the reads are rejected with that
 * reason.
 */
void read_queue_complete(struct read_queue *queue, const struct raft_read_state *state,
                         uint32_t reason, struct api_clients *clients);

/*
 * Rejects reads with MS_REJECTED_NO_LEADER: every read if `all` is true, and otherwise only the
 * reads whose deadline has passed.
 */
void read_queue_reject(struct read_queue *queue, struct ms_instant now, bool all,
                       struct api_clients *clients);

#endif
