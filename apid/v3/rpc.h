/*
 * rpc: one call of a client, from its request to its answer. A service sees nothing else: neither
 * the transport nor the encoding, nor what the store does when its neighbours die.
 *
 * A call is taken up by its handler (services.h). That answers (requests.h) or refuses it, at once
 * or from the continuation of what it has asked of the store: then the call is over, and its memory
 * gone.
 */
#ifndef METASTORE_APID_V3_RPC_H
#define METASTORE_APID_V3_RPC_H

#include <stdbool.h>
#include <stdint.h>

#include "apid/http/http.h"
#include "apid/store/store.h"
#include "apid/v3/arena.h"
#include "apid/v3/codec.h"
#include "apid/v3/error.h"
#include "apid/v3/reply.h"
#include "apid/v3/v3.h"

struct rpc;

/* Serves rpc->request. */
typedef void rpc_handler(struct rpc *rpc);

/* Goes on with a call whose question the store has answered. result is borrowed. */
typedef void rpc_next(struct rpc *rpc, const struct store_result *result);

struct rpc {
    struct v3 *v3;
    struct reply reply;  /* to whom, which call, in which encoding */
    const void *request; /* the struct of the call's request; it points into the body */
    struct v3_arena arena;
    struct ms_op op;                 /* to be filled in for rpc_operate */
    struct ms_lease_read lease_read; /* for rpc_read_leases */
    uint32_t tolerated_code;              /* a result code that is no error to the service; 0: none */
    void *state;                     /* the service's own, in the arena */
    /* Any of these may be NULL; all but on_end are for streams. */
    void (*on_leader)(struct rpc *rpc); /* there is one now, or none any more */
    void (*on_sent)(struct rpc *rpc);   /* all answers have left, and the store is asked nothing */
    void (*on_request_end)(struct rpc *rpc);    /* the request is answered, or the call over */
    void (*on_call_end)(struct rpc *rpc);   /* the call is over, whoever ended it */
    bool stays_open;                         /* a stream does not end with its last request */
    bool awaits_store;                  /* the service has asked it something by itself */
    struct v3_response_header header;
    struct ms_instant started; /* from then on the store has timeout_ms for its answers */
    uint64_t timeout_ms;
    /* ---- of rpc.c, requests.c and streams.c ---- */
    rpc_handler *handler;    /* NULL: the call is known, but not served */
    struct v3_span requests; /* that are yet to be taken: of a call one, of a stream any number */
    uint8_t *inbox;          /* owned; where those of a call that may last lie */
    uint8_t *request_buffer;          /* owned; what the request that is being answered points into, if not
                              * the inbox: the one before, or what a message was unpacked to */
    size_t decompressed_bytes;   /* of spent, if it is the latter */
    struct ms_queue_node stream;  /* in v3->streams, if it may last */
    struct ms_queue_node decompress_wait;  /* in v3->packed */
    struct ms_queue_node yielded; /* in v3->yielded */
    bool is_last;                 /* no more come than are there */
    bool has_processed;               /* one at least */
    bool has_sent;                /* a piece of the answer */
    bool is_busy;                 /* a request is being answered */
    bool has_client_deadline;                 /* the client waits for less than the node would */
    bool requires_leader;            /* of a call that may last */
    struct ms_instant deadline;   /* likewise: when its client gives up; 0: never */
    rpc_next *next;
    struct store_call *pending_call; /* under way; NULL: nothing */
    union {
        struct store_proposal proposal;
        struct store_read_request read_request;
        struct store_member_change change;
        struct store_backup backup;
    };
};

/* ---- asking the store: next is called unless it refuses ---------------------------------------*/

/* Proposes a command without an operation. */
void rpc_propose(struct rpc *rpc, const struct ms_command *command, rpc_next *next);

/* Checks rpc->op, and proposes or reads it, whichever it needs. */
void rpc_operate(struct rpc *rpc, bool serializable, rpc_next *next);

/* Goes on when this member knows all that was decided until now. */
void rpc_read_barrier(struct rpc *rpc, rpc_next *next);

/* Shows the keys of rpc->op, a range, as this member has them. The visitor's ctx is the call. */
void rpc_visit(struct rpc *rpc, const struct store_visitor *visitor, rpc_next *next);

/* Asks rpc->lease_read. */
void rpc_read_leases(struct rpc *rpc, rpc_next *next);

/* peer_url is borrowed until next; result->code is an enum ms_member_code, whatever it says. */
void rpc_change_member(struct rpc *rpc, enum ms_member_operation operation, node_id id,
                       struct v3_span peer_url, rpc_next *next);

/* The next piece of a backup, which the service ends in on_end (store_end_backup). */
void rpc_read_backup(struct rpc *rpc, rpc_next *next);

/* ---- errors, and pieces of an answer --------------------------------------------------------- */

/* Ends the call with the code and text of this error. */
void rpc_reject(struct rpc *rpc, enum v3_error error);

/* Ends the call with any code and text; V3_OK is for streams that have said all. */
void rpc_end(struct rpc *rpc, enum v3_code code, const char *text);

/* Sends one of several answers to the same request. */
void rpc_send(struct rpc *rpc, const void *response);

/*
 * Whether the client wants an error rather than to wait for a leader, or to listen to a member that
 * may be cut off (the metadata `hasleader: true`). Every request and every stream is seen to.
 */
bool rpc_requires_leader(const struct rpc *rpc);

/* ---- what every answer has --------------------------------------------------------------------*/

/*
 * The state of Raft as of now, or as last seen while it cannot be read. Its term never goes back.
 */
const struct ms_raft_status *rpc_raft_status(struct v3 *v3);

/* This member, and the store at that revision; 0: without one. Lives as long as the call. */
struct v3_response_header *rpc_header(struct rpc *rpc, uint64_t revision);

/* ---- for requests.c, not for services -------------------------------------------------------- */

/* The call's requests are being taken, further up on the stack: see rpc_go_on. */
struct rpc_frame {
    struct rpc *rpc; /* NULL: it is over */
    struct rpc_frame *outer;
};

/* NULL: they are not being taken. */
struct rpc_frame *rpc_frame_of(const struct rpc *rpc);

/* Whether such a call may take as long as its client likes. */
bool rpc_is_long_lived(const struct v3_call *call);

/* Reads the metadata that rpc_wants_leader goes by. */
bool rpc_has_require_leader_header(struct http_exchange exchange);

/* Frees what was held for the request at hand. */
void rpc_release_request(struct rpc *rpc);

/* Frees all but the exchange's memory, and cancels whatever would call back. */
void rpc_release(struct rpc *rpc);

/* Ends the call with answer: the whole of it, or what follows the pieces that were sent. */
void rpc_finish(struct rpc *rpc, enum v3_code code, const struct response *response);

#endif
