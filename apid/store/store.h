/*
 * store: the replicated key-value store, as every dialect of the API sees it.
 *
 * Four calls: propose a command, read (keys, history, or leases), change the membership, back up.
 * What they take and give back is the language of common/kv/; neither HTTP nor any dialect is known
 * here. The store talks to raftd and storaged, waits, asks again when one of them dies, and keeps
 * the deadline.
 *
 * A call is a struct in the caller's memory, so thousands that wait cost no allocation here. The
 * caller fills in the fields above the line and zeroes the rest. From then on the struct, and all
 * it points to, must stay where it is until
 *
 *   - call.done is called, exactly once, perhaps before the function returns; or
 *   - store_cancel takes the call back, for a client that left. done is not called then.
 *
 * The store does not touch the struct once it calls done, which may free it, use it for the next
 * call, and start others. What a result points to is borrowed until done returns: values lie in the
 * engine's own pages, or in the ring, and the dialect makes the only copy.
 */
#ifndef METASTORE_APID_STORE_STORE_H
#define METASTORE_APID_STORE_STORE_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "apid/store/barrier.h"
#include "apid/store/inflight.h"
#include "common/clock.h"
#include "common/config/config.h"
#include "common/ipc/link.h"
#include "common/ipc/metrics.h"
#include "common/ipc/status_page.h"
#include "common/ipc/worker.h"
#include "common/kv/command.h"
#include "common/kv/events.h"
#include "common/kv/op.h"
#include "common/kv/result.h"
#include "common/queue.h"

struct store;

/* Calls that wait; more are refused with STORE_BUSY. */
#define STORE_CALLS_MAX 16384

/* Changes of the membership among them. */
#define STORE_MEMBER_CHANGES_MAX 32

enum store_status {
    STORE_OK, /* there is an answer: see store_result.code */
    /* Nothing was done. */
    STORE_BUSY, /* too much is under way */
    STORE_TOO_LARGE,
    STORE_NO_LEADER,
    STORE_REMOVED, /* this node is no member any more */
    STORE_LOG_FULL,
    STORE_MEMORY_FULL,
    STORE_LAGGING_NO_SPACE, /* this member cannot keep up, for its disk is full: others can be read */
    STORE_CLOSED,    /* there is no store to read */
    STORE_FAILED,
    STORE_READ_TIMEOUT,
    /* What was asked for may have been done, or may yet be. */
    STORE_TIMEOUT,
    STORE_REMOVED_IN_FLIGHT,
    STORE_RAFTD_REPLACED,
};

/* Fields that a kind of call does not name are 0. */
struct store_result {
    enum store_status status;      /* other than STORE_OK: the rest is 0 */
    uint32_t code;                 /* enum ms_result_code; of member changes enum ms_member_code */
    uint64_t revision;             /* of the store; of MS_COMMAND_PUT the key's mod revision */
    const struct ms_op_result *op; /* of an operation that was carried out */
    const uint8_t *body;           /* ms_lease_result; why a member change was refused, in words */
    size_t body_bytes;
    const struct ms_lease_info *leases;  /* of a lease read; body is its tail (lease_info.h) */
    const struct ms_events_page *events; /* of a page of history, also if that was compacted */
    uint64_t left_bytes;                 /* of a backup, behind this piece */
};

typedef void store_done(void *ctx, const struct store_result *result);

struct store_call_kind;

/* What all calls have in common. */
struct store_call {
    store_done *done;
    void *ctx;
    struct ms_instant deadline;
    /* ---- the store's ---- */
    struct store *store; /* NULL: not under way */
    const struct store_call_kind *kind;
    size_t heap_index; /* among the deadlines */
    size_t bytes; /* that it holds */
};

/* ---- proposals --------------------------------------------------------------------------------*/

/* A command for the log: everything that changes keys, history or leases. */
struct store_proposal {
    struct store_call call;
    struct ms_command command; /* id, ack_seq and body are the store's */
    const struct ms_op *op;    /* of MS_COMMAND_OP; it passed ms_op_check */
    size_t held_bytes;         /* that the caller holds for op, if it is much */
    /* ---- the store's ---- */
    struct inflight_op inflight;
};

/* Carried out once, however often the store has to propose it. */
void store_propose(struct store *store, struct store_proposal *proposal);

/* ---- reads ------------------------------------------------------------------------------------*/

/*
 * Takes the keys of a range one by one, for answers that are written as the keys are found, and
 * need not fit into one result.
 */
struct store_visitor {
    /* Before the first key; and again if the reading begins anew: what was shown is void. */
    void (*begin)(void *ctx);
    /* Borrows kv during the call, and must not call the store. False: that was enough. */
    bool (*visit)(void *ctx, const struct ms_kv *kv);
};

/* A page of what happened to a range of keys. */
struct store_history {
    struct ms_events_request request; /* its wants, if any, gets call.ctx */
    raft_index index;                 /* not before the store has applied this entry */
    /*
     * Gets call.ctx and each event of the page, which it may borrow during the call; it must not
     * call the store. Anything but MS_OK ends the reading with STORE_FAILED. One that begins anew
     * has not called it yet.
     */
    ms_event_emit *emit;
};

/* The pages of a reading that storaged serves piece by piece. */
struct store_pages;

/* How far one has come that this process carries out in steps. */
struct store_steps;

struct store_read_request {
    struct store_call call;
    const struct ms_op *op; /* without puts and deletes (ms_op_is_read); it passed ms_op_check */
    /*
     * Instead of op: what is to be said of leases. One answer has as much as fits a message, and
     * result.leases says where to go on. Its request and index are the store's.
     */
    const struct ms_lease_read *leases;
    const struct store_history *history; /* likewise instead of op: what happened, a page of it */
    bool serializable;   /* what this node has is enough; else the reading is linearizable */
    bool wants_revision; /* a lone key is found without the store's revision, unless this is set */
    /*
     * Of a range, or NULL: result.op has the keys. When take ended the reading, result.op says
     * MS_OP_RESULT_MORE, and nobody counted the keys.
     */
    const struct store_visitor *visitor;
    uint32_t keys_max; /* that take will take; 0: unknown. Spares looking for more */
    /* ---- the store's ---- */
    struct barrier_read gate;
    struct inflight_op inflight;
    struct ms_queue_node node;
    struct store_pages *pages;
    struct store_steps *steps;
};

void store_read(struct store *store, struct store_read_request *req);

/*
 * The same, if it can be answered at once: true, and done was called. False: nothing happened. For
 * those who would have to allocate the memory of a call that waits: reading may be on the stack.
 */
bool store_read_now(struct store *store, const struct store_read_request *req);

/* The newest revision that anybody was told here; 0: none yet. */
uint64_t store_known_revision(struct store *store);

/* ---- members ----------------------------------------------------------------------------------*/

/*
 * Goes to raftd once: if that dies, nobody knows whether it had passed the request on, and a second
 * copy could undo what somebody else did in between.
 */
struct store_member_change {
    struct store_call call;
    enum ms_member_operation operation;
    node_id id;
    const char *peer_url;
    size_t peer_url_bytes;
    /* ---- the store's ---- */
    struct ms_queue_node node;
    uint64_t request_id; /* of the request to raftd; 0 until it was sent */
};

void store_change_member(struct store *store, struct store_member_change *change);

/* ---- backups ----------------------------------------------------------------------------------*/

/* That are begun and not ended; further ones are refused with STORE_BUSY. */
#define STORE_BACKUPS_MAX 4

/*
 * A snapshot of all that this node has, read piece by piece, so that nobody has to keep it. The
 * same struct asks for one piece after the other. If storaged is replaced in between, the rest is
 * lost, and the next call fails with STORE_CLOSED.
 */
struct store_backup {
    struct store_call call;
    /* ---- the store's ---- */
    struct ms_queue_node node;
    uint64_t request_id; /* for storaged; 0: not begun */
    uint64_t offset; /* of the next piece */
};

/*
 * Asks for the next piece, which becomes result.body; result.left_bytes follow it. The first one is
 * there when the snapshot is made, which may take long.
 */
void store_read_backup(struct store *store, struct store_backup *backup);

/* To be called when no more of it is wanted, also after the last piece, and not during a call. */
void store_end_backup(struct store *store, struct store_backup *backup);

/* ---- any call ---------------------------------------------------------------------------------*/

/* Takes a call back that is under way. A proposal may still be carried out. */
void store_cancel(struct store_call *call);

/* ---- the process around it --------------------------------------------------------------------*/

/* The event loop that wakes the store. */
struct store_loop {
    /* Calls on_readable(ctx) whenever fd (borrowed) is readable. NULL: it cannot. */
    void *(*watch)(void *loop, int fd, void (*on_readable)(void *ctx), void *ctx,
                   struct ms_err *err);
    void (*unwatch)(void *watch); /* NULL is allowed; may be called from within on_readable */
    void *loop;
};

struct store_options {
    struct ms_worker *worker; /* hears of neighbours that break the protocol */
    struct ms_metrics *metrics;
    struct ms_status_page *status_page;
    struct store_loop loop;
    uint64_t client_id; /* of the operation ids */
    uint64_t election_timeout_ms;
    uint64_t index_timeout_ms; /* for raftd to find out from when on reads are safe */
    size_t calls_bytes_max;    /* of all that waits to be carried out */
    /*
     * What is read from the memory engine in one turn of the loop. Clients that all ask for much at
     * once must not make apid deaf for as long as a hang.
     */
    size_t iteration_bytes_max;
    enum ms_storage_kind storage;
    enum ms_read_mode read_mode;
};

/* MS_ENOMEM. The status and metrics pages are borrowed. */
int store_create(const struct store_options *options, struct store **out, struct ms_err *err);

/* Closes the engine and the links. Calls under way are forgotten. */
void store_destroy(struct store *store);

/* Handlers of the control channel: a new link (owned from now on), and the death of a neighbour. */
void store_take_link(struct store *store, struct ms_link *link);
void store_on_peer_down(struct store *store, const struct ms_control_peer_down *down);

/* True when nothing waits in any link and each neighbour knows that we sleep. */
bool store_prepare_sleep(struct store *store);

/* Handles what waits in the links, a bounded batch of each. */
void store_receive(struct store *store);

/*
 * Once per turn of the loop: ends the calls whose deadline has come, sends what waits to be sent,
 * as far as there is room, and wakes the neighbours if something was.
 */
void store_pump(struct store *store, struct ms_instant now);

/* Milliseconds until store_pump has something to do; -1: nothing waits. */
int store_next_due_ms(const struct store *store, struct ms_instant now);

/* What the node can say of its store and its neighbours. */
struct store_health {
    bool has_raft; /* raft is a consistent copy */
    struct ms_raft_status raft;
    bool is_full;    /* the engine lacks room: memory, or disk if it lives there */
    uint32_t alarms; /* that clients have activated, MS_ALARM_BIT each */
    bool is_open;    /* the store can be read, and applied is where it stands */
    raft_index applied;
    uint64_t raftd_down_ms;      /* for how long raftd has not been there; 0: it is */
    uint64_t storaged_down_ms;   /* the same of storaged */
    uint64_t storaged_silent_ms; /* the same, but one that starts is not there yet */
};

void store_get_health(struct store *store, struct ms_instant now, struct store_health *out);

#endif
