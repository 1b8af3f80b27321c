/*
 * Read barrier: decides when a read may run, so that it sees every write that completed before the
 * read began.
 *
 * A linearizable read is safe in these cases, from cheapest to most expensive:
 *
 *   - This node is the only member.
 *   - This node is the only voter or holds the leader lease, and has applied its commit index.
 *   - This node has applied a read index obtained from raftd (Raft thesis 6.4). One
 *     ReadIndex request serves all waiting reads.
 *
 * A read that is not yet safe is queued here until a message from raftd or storaged makes it safe.
 * The barrier does no I/O and performs no reads itself. It uses the callbacks in struct
 * barrier_port.
 */
#ifndef METASTORE_APID_STORE_BARRIER_H
#define METASTORE_APID_STORE_BARRIER_H

#include <stdint.h>

#include "common/base/err.h"
#include "common/base/queue.h"
#include "common/base/types.h"
#include "common/config/config.h"
#include "common/status/status_page.h"

/* Maximum number of READ_INDEX requests that are outstanding at a time. */
#define BARRIER_REQUESTS_MAX 32

/*
 * A read that is queued until the store is ready to serve it. This struct is embedded in the
 * caller's request, and must be removed from the queue before it is freed.
 */
struct barrier_read {
    struct ms_queue_node node;
    /* the read can run once this Raft index has been applied; set as soon as the index is known */
    raft_index index;
    /*
     * if not 0, a Raft index that the caller supplied: the read waits until that index is applied,
     * instead of sending a ReadIndex request; see barrier_check_from()
     */
    raft_index from;
    uint64_t request; /* id of the READ_INDEX that covers this read */
    bool serializable;
};

struct barrier_port {
    void *ctx;
    /*
     * True if storaged performs the reads. The barrier then does not wait until a read's log index
     * is applied, because storaged waits for that itself.
     */
    bool store_waits;
    /* Returns raftd's status, or NULL if no consistent copy is available right now. */
    const struct ms_raft_status *(*status)(void *ctx);
    struct ms_instant (*now)(void *ctx);
    /*
     * Gets the applied index. Returns false if the store cannot be read. If storaged performs
     * the reads (store_waits is true), the index may lag, and is only compared with stale_floor.
     */
    bool (*applied)(void *ctx, raft_index *out);
    /*
     * request_index() sends READ_INDEX to raftd, and wait_applied() sends WAIT_APPLIED to storaged.
     * Each callback returns false if its message cannot be sent now. The next barrier_pump() then
     * tries again.
     */
    bool (*request_index)(void *ctx, uint64_t request);
    bool (*wait_applied)(void *ctx, uint64_t request, raft_index index);
    /*
     * Returns false if this event loop iteration has reached its limit on bytes read. The remaining
     * reads then wait for the next barrier_pump().
     */
    bool (*has_budget)(void *ctx);
    /*
     * Performs the read `op`. If store_waits is true, serve() must pass op->index to storaged,
     * which delays the read until that log index is applied. The barrier removes a read from its
     * queues before it calls serve() or reject().
     */
    void (*serve)(void *ctx, struct barrier_read *op);
    /* Optional. Reports that the read index of a read has arrived. */
    void (*on_index)(void *ctx, struct barrier_read *op);
    /* Fails the read `op`. `reason` is an enum ms_reject_reason. */
    void (*reject)(void *ctx, struct barrier_read *op, uint32_t reason);
};

/* An outstanding READ_INDEX. */
struct barrier_request {
    uint64_t id;
    struct ms_instant sent_at;
};

struct barrier {
    struct barrier_port port;
    enum ms_read_mode mode;
    bool store_open;
    bool floor_passed;
    /*
     * lowest applied index at which linearizable reads are allowed; it comes from the read_floor
     * field of storaged's STORE_OPENED message
     */
    raft_index floor;

    struct ms_queue for_store;         /* reads waiting for the store to open */
    struct ms_queue for_index_request; /* reads waiting for the next READ_INDEX to be sent */
    /* reads waiting for the response to a READ_INDEX, in the order of the requests */
    struct ms_queue for_index_response;
    struct ms_queue for_applied; /* reads waiting until their index is applied */
    struct barrier_request requests[BARRIER_REQUESTS_MAX]; /* oldest first */
    size_t request_count;
    uint64_t response_ns;     /* estimated READ_INDEX latency; rises slowly and falls at once */
    uint64_t applied_request; /* id of the outstanding WAIT_APPLIED, or 0 */
    uint64_t last_request;
    raft_index stale_floor; /* see ms_store_opened */
};

enum barrier_wait {
    BARRIER_NOW,         /* the read can run immediately */
    BARRIER_FOR_STORE,   /* the store is not open */
    BARRIER_FOR_INDEX,   /* a read index is needed */
    BARRIER_FOR_APPLIED, /* the read must wait until the store has applied a given Raft index */
};

/*
 * Initializes the barrier with a copy of port. The barrier must not be moved in memory afterwards.
 */
void barrier_init(struct barrier *barrier, const struct barrier_port *port, enum ms_read_mode mode);

/*
 * Returns what a new read must wait for, or BARRIER_NOW if the read is safe now. For BARRIER_NOW
 * and BARRIER_FOR_APPLIED, sets *index to the applied index that the read requires.
 *
 * This function does not check the limit on bytes read per event loop iteration. If that limit has
 * been reached, the caller must queue even a BARRIER_NOW read, as if the result were
 * BARRIER_FOR_APPLIED.
 */
enum barrier_wait barrier_check(struct barrier *barrier, bool serializable, raft_index *index);

/*
 * Like barrier_check(), for a read that needs no ReadIndex request. The read must wait until the
 * applied index reaches both `from` and barrier->floor. The floor is a minimum index that storaged
 * set when it opened the store. It keeps a rebuilt store from returning older data than earlier
 * reads did.
 */
enum barrier_wait barrier_check_from(struct barrier *barrier, raft_index from, raft_index *index);

/*
 * Queues a read to wait for the condition `gate`, which must not be BARRIER_NOW. op->serializable
 * and op->from must be set.
 */
void barrier_add(struct barrier *barrier, struct barrier_read *op, enum barrier_wait gate,
                 raft_index index);

/* Removes op from the queue that it is waiting in. */
void barrier_remove(struct barrier_read *op);

/*
 * Serves the reads that are ready, and sends READ_INDEX and WAIT_APPLIED as needed. Call it once
 * per event loop iteration, before flushing the IPC links to raftd and storaged.
 */
void barrier_pump(struct barrier *barrier);

/*
 * Handles READ_READY, raftd's response to a READ_INDEX request. The response also applies to all
 * earlier requests. Responses to outdated requests are ignored.
 */
void barrier_on_ready(struct barrier *barrier, uint64_t request, raft_index index, uint32_t reason);

/*
 * Handles WAIT_DONE, storaged's response to a WAIT_APPLIED request. Responses to outdated requests
 * are ignored.
 */
void barrier_on_wait_done(struct barrier *barrier, uint64_t request, raft_index applied);

/* Handles a raftd restart. The next barrier_pump() repeats the outstanding READ_INDEX requests. */
void barrier_on_raft_replaced(struct barrier *barrier);

/* Handles a storaged restart. The next barrier_pump() repeats the outstanding WAIT_APPLIED. */
void barrier_on_store_replaced(struct barrier *barrier);

/*
 * Marks the store as readable, and releases the reads that were waiting for the store to open. Set
 * is_new if the store has been replaced. Reads then keep waiting until the new store has applied
 * the log up to index `floor`.
 */
void barrier_on_store_opened(struct barrier *barrier, raft_index floor, bool is_new);

/* Marks the store as unreadable. Reads wait until barrier_on_store_opened(). */
void barrier_on_store_closed(struct barrier *barrier);

/* Returns true if barrier->stale_floor has been applied. */
bool barrier_allows_stale(struct barrier *barrier);

#endif
