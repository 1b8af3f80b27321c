/*
 * barrier: from when on a read may look at the store, so that it sees every write that was answered
 * before the read began.
 *
 * Ways to know, cheapest first: the node is the only member; it is the only voter, or its lease as
 * leader holds, and all that is committed is applied; raftd obtained a read index (Raft thesis
 * 6.4), one for all reads that wait. Reads that must wait queue
 * here until the neighbours' messages release them. What talks to neighbours, and the reading
 * itself, are the port's: this file only decides.
 */
#ifndef METASTORE_APID_STORE_BARRIER_H
#define METASTORE_APID_STORE_BARRIER_H

#include <stdbool.h>
#include <stdint.h>

#include "common/config/config.h"
#include "common/err.h"
#include "common/ipc/status_page.h"
#include "common/queue.h"
#include "common/types.h"

/* Part of whatever waits; owned by its embedder, who removes it before the memory goes. */
struct barrier_read {
    struct ms_queue_node node;
    raft_index index; /* safe once applied >= index; known when it waits for that, or is served */
    raft_index from;  /* not 0: see barrier_check_from */
    bool serializable;
};

struct barrier_port {
    void *ctx;
    /* The store itself waits until it has applied what a read needs: its op's index. */
    bool store_waits;
    /* A consistent copy of raftd's status; false: none to be had just now. */
    bool (*status)(void *ctx, struct ms_raft_status *out);
    struct ms_instant (*now)(void *ctx);
    /* Where the store stands; false: it cannot be read. Not asked of one that waits. */
    bool (*applied)(void *ctx, raft_index *out);
    /* Send READ_INDEX / WAIT_APPLIED. False: not now; asked again at the next barrier_pump. */
    bool (*request_index)(void *ctx, uint64_t request);
    bool (*wait_applied)(void *ctx, uint64_t request, raft_index index);
    /* False: enough was read in this turn of the loop; the rest waits for the next barrier_pump. */
    bool (*has_budget)(void *ctx);
    /*
     * Read and answer (from op->index on, if the store waits) / answer with a refusal (enum
     * ms_refusal). The op is out of all queues.
     */
    void (*serve)(void *ctx, struct barrier_read *op);
    void (*reject)(void *ctx, struct barrier_read *op, uint32_t reason);
};

struct barrier {
    struct barrier_port port;
    enum ms_read_mode mode;
    bool store_open;
    bool floor_passed;
    raft_index floor; /* of the store that is open */

    struct ms_queue for_store;    /* until a store is open */
    struct ms_queue for_index_request; /* until the next READ_INDEX goes out */
    struct ms_queue for_index_response;   /* until READ_READY answers question */
    struct ms_queue for_applied;  /* until applied >= their index */
    uint64_t index_request;            /* the READ_INDEX that is out; 0: none */
    uint64_t applied_request;    /* the WAIT_APPLIED that is out; 0: none */
    uint64_t last_request;
};

enum barrier_wait {
    BARRIER_NOW,         /* read at once */
    BARRIER_FOR_STORE,   /* no store is open */
    BARRIER_FOR_INDEX,   /* a read index is needed */
    BARRIER_FOR_APPLIED, /* the store must first reach an index */
};

/* port is copied. The struct must not move afterwards. */
void barrier_init(struct barrier *barrier, const struct barrier_port *port, enum ms_read_mode mode);

/*
 * What a read that arrives now must wait for; *index is set for BARRIER_FOR_APPLIED and
 * BARRIER_NOW. One that could be served now and finds no time is added with BARRIER_FOR_APPLIED.
 */
enum barrier_wait barrier_check(struct barrier *barrier, bool serializable, raft_index *index);

/*
 * The same for a read that asks nobody what is committed: it is of the state that the entry at
 * index from leads to, or a later one, and never of one that is behind what was read before.
 */
enum barrier_wait barrier_check_from(struct barrier *barrier, raft_index from, raft_index *index);

/* Queues op for what barrier_check said. op->serializable and op->from must be set. */
void barrier_add(struct barrier *barrier, struct barrier_read *op, enum barrier_wait gate,
                 raft_index index);

/* Takes op out of whichever queue it is in. */
void barrier_remove(struct barrier_read *op);

/*
 * Serves what had to wait for this turn, and sends the questions that are due. Call once per turn
 * of the loop, before flushing the links.
 */
void barrier_pump(struct barrier *barrier);

/* READ_READY and WAIT_DONE. Answers to questions that are no longer ours are ignored. */
void barrier_on_ready(struct barrier *barrier, uint64_t request, raft_index index, uint32_t reason);
void barrier_on_wait_done(struct barrier *barrier, uint64_t request, raft_index applied);

/* A neighbour was replaced: what it was asked is asked again. */
void barrier_on_raft_replaced(struct barrier *barrier);
void barrier_on_store_replaced(struct barrier *barrier);

/* The store can be read from now on; is_new: it is another one than before. */
void barrier_on_store_opened(struct barrier *barrier, raft_index floor, bool is_new);
void barrier_on_store_closed(struct barrier *barrier);

#endif
