/*
 * State of one etcd v3 call, from its request to its response. Services use only this interface,
 * which hides the transport, the encoding and restarts of raftd and storaged.
 *
 * A handler (services.h) serves each request. The handler responds (requests.h) or rejects the
 * call, either immediately or from the completion callback of a store operation. When the call
 * ends, its struct rpc is freed.
 */
#ifndef METASTORE_APID_V3_RPC_RPC_H
#define METASTORE_APID_V3_RPC_RPC_H

#include <stdint.h>

#include "apid/http/http.h"
#include "apid/store/store.h"
#include "apid/v3/rpc/context.h"
#include "apid/v3/rpc/error.h"
#include "apid/v3/rpc/reply.h"
#include "common/v3/arena.h"
#include "common/v3/codec.h"

struct rpc;

/* Handler that serves rpc->request. */
typedef void rpc_handler(struct rpc *rpc);

/*
 * Callback that receives the result of a store operation and continues the RPC. `result` is
 * borrowed.
 */
typedef void rpc_next(struct rpc *rpc, const struct store_result *result);

struct rpc {
    struct v3 *v3;
    struct reply reply;  /* The call's HTTP exchange, method and encoding. */
    const void *request; /* The decoded request message, which points into the request body. */
    struct v3_arena arena;
    uint32_t user;               /* The user who sent the request; see access.h. */
    struct audit_origin *origin; /* NULL without --audit-log. */
    enum v3_error denial; /* Why a request to create a watch must be rejected, or V3_ERROR_NONE. */
    struct ms_op op; /* The operation that rpc_operate() executes. The service sets this field. */
    /* The lease query that rpc_read_leases() executes. The service sets this field. */
    struct ms_lease_read lease_read;
    /*
     * An error result code that the service handles itself, or 0 for none. A store result with this
     * code is passed to the rpc_next callback instead of failing the RPC.
     */
    uint32_t tolerated_code;
    void *state; /* Private state of the service. */
    /*
     * The following callbacks are optional. on_request_end applies to any RPC, and the others apply
     * only to long-lived RPCs.
     */
    /* Called when store_gate_state() has changed. */
    void (*on_health_change)(struct rpc *rpc);
    /* Called when all output has been sent and no store call is pending. */
    void (*on_sent)(struct rpc *rpc);
    /* Called when the current request completes or the call ends. */
    void (*on_request_end)(struct rpc *rpc);
    void (*on_call_end)(struct rpc *rpc); /* Called when the call ends for any reason. */
    /* If true, the stream stays open after the client has finished sending requests. */
    bool stays_open;
    /*
     * True while the service waits for a store call that it started without the rpc_*() functions.
     * Such a store call is not recorded in pending_call.
     */
    bool awaits_store;
    /* The call's write has taken effect or still might, so the client must not send it again. */
    bool may_have_written;
    struct v3_response_header header;
    /* Start of the request timeout. Store calls time out timeout_ms after this time. */
    struct ms_instant started;
    /* Start time of the call. For a unary call, this is when its request is decoded. */
    struct ms_instant opened;
    struct store_trace trace; /* Used only by calls that are not long-lived. */
    uint64_t timeout_ms;
    /* The client sent `hasleader: true`, so the call fails whenever the member has no leader. */
    bool requires_leader;
    bool waits_for_leader; /* See struct store_call. */
    /*
     * Extended deadline for range scans, or 0 for none. It is set to the client's deadline if the
     * client is willing to wait longer than the node's request timeout.
     */
    struct ms_instant scan_deadline;
    /* ---- private to rpc.c, requests.c and streams.c ---- */
    rpc_handler *handler;
    struct ms_bytes requests; /* Encoded requests that have not been processed yet. */
    /*
     * Owned buffer that holds the unprocessed requests of a long-lived call. The `requests` field
     * points into this buffer.
     */
    uint8_t *inbox;
    size_t inbox_spare_bytes; /* Free space in `inbox` after the requests. */
    /*
     * Owned buffer that holds the current request, if the request is not in `inbox`. It is either
     * the output of decompression or a previous inbox buffer.
     */
    uint8_t *request_buffer;
    /* Size of request_buffer if it holds a decompressed message, or 0. */
    size_t decompressed_bytes;
    bool is_counted;      /* The current request is valid, and counts as activity when it ends. */
    size_t message_bytes; /* Size of the current request and of its unary response. */
    size_t charged_bytes; /* What the current request has passed to http_add_decoded_bytes(). */
    size_t held_bytes;    /* The call's part of v3->held_bytes. */
    uint32_t held_for;    /* The ID of the tenant that held_bytes count for, or 0. */
    struct ms_queue_node stream; /* Node in v3->streams, the queue of long-lived calls. */
    /* Node in v3->decompress_waiters, the queue of RPCs that wait to decompress a request. */
    struct ms_queue_node decompress_wait;
    /* Node in v3->yielded, the queue of RPCs that were paused so that other RPCs can run. */
    struct ms_queue_node yielded;
    bool is_last;       /* The client has finished sending requests. */
    bool has_processed; /* At least one request has been processed. */
    bool has_sent;      /* Part of the response has been sent. */
    bool is_busy;       /* A request is in progress. */
    /* True if the client's timeout is shorter than the node's request timeout. */
    bool has_client_deadline;
    struct ms_instant deadline; /* Client deadline of a long-lived call, or 0 for none. */
    rpc_next *next;
    struct store_call *pending_call; /* The store call in progress, or NULL. */
    /* This request's latest call into the authentication module (apid/auth/), or NULL. */
    struct auth_call *auth_call;
    union {
        struct store_proposal proposal;
        struct store_read_request read_request;
        struct store_lease_time lease_time;
        struct store_member_change change;
        struct store_backup backup;
    };
};

/*
 * Allocates zeroed memory that lives as long as the current request, and stores it in rpc->state.
 * On failure, ends the call with an error and returns NULL.
 */
void *rpc_alloc_state(struct rpc *rpc, size_t size_bytes);

/*
 * Counts the call's arena toward the memory of all waiting calls, which is limited to
 * v3->responses_max. One call at a time is exempt, so that a lone call always succeeds. Returns
 * false if there is no space, and the caller must then reject the call as busy.
 *
 * The store operations below do this. A service needs it only before it waits in another way.
 */
bool rpc_hold_memory(struct rpc *rpc);

/* ---- store operations (each calls `next` on success, or ends the call with an error) ---- */

/* Proposes a command of any kind other than MS_COMMAND_OP. */
void rpc_propose(struct rpc *rpc, const struct ms_command *command, rpc_next *next);

/*
 * Validates and executes the operation in rpc->op. A read-only operation runs as a read, and any
 * other operation is proposed to Raft.
 */
void rpc_operate(struct rpc *rpc, bool serializable, rpc_next *next);

/*
 * Repeats the read of the last rpc_operate() call, and passes an outline of the result
 * (common/read/outline.h) to `next`.
 */
void rpc_read_outline(struct rpc *rpc, rpc_next *next);

/*
 * Runs the `next` callback once this member has applied every entry that was committed when this
 * function was called.
 */
void rpc_read_barrier(struct rpc *rpc, rpc_next *next);

/* Reads a page. `page` is borrowed. Each page has a timeout of its own. */
void rpc_read_page(struct rpc *rpc, const struct store_page_query *page, bool serializable,
                   rpc_next *next);

/* Executes the lease query in rpc->lease_read. */
void rpc_read_leases(struct rpc *rpc, rpc_next *next);

/*
 * Asks the leader for the remaining time of a lease. `info` describes the lease, and must come from
 * an earlier call of rpc_read_leases().
 */
void rpc_read_lease_time(struct rpc *rpc, const struct ms_lease_info *info, rpc_next *next);

/*
 * Requests a membership change. peer_url is borrowed until `next` is called. `next` receives an
 * enum ms_member_code in result->code, even if the change was rejected.
 */
void rpc_change_member(struct rpc *rpc, enum ms_member_operation operation, node_id id,
                       struct ms_bytes peer_url, rpc_next *next);

/*
 * Reads the next chunk of a backup. The service must call store_end_backup() from on_request_end.
 */
void rpc_read_backup(struct rpc *rpc, rpc_next *next);

/*
 * Prepares a call into the authentication module (apid/auth/). The call's result is handled like
 * the result of a store operation. If memory is exhausted, ends the RPC with an error and returns
 * NULL.
 */
struct auth_call *rpc_begin_auth_call(struct rpc *rpc, rpc_next *next);

/* ---- errors and streaming responses ---- */

/* Ends the call with the status code and message of `error`. */
void rpc_reject(struct rpc *rpc, enum v3_error error);

/* Ends the call with an arbitrary status code and message. V3_OK ends a stream successfully. */
void rpc_end(struct rpc *rpc, enum v3_code code, const char *text);

/* Sends one message on a response stream without completing the current request. */
void rpc_send(struct rpc *rpc, const void *response);

/*
 * Like rpc_send(), but appends fields that are already encoded to the message. Only for gRPC.
 * `fields` is borrowed.
 */
void rpc_send_with_fields(struct rpc *rpc, const void *response, struct ms_bytes fields);

/* ---- response headers ---- */

/*
 * Returns the current Raft status without the member list, or the last known status if the status
 * page cannot be read. The returned term never decreases.
 */
const struct ms_raft_status *rpc_raft_status(struct v3 *v3);

/*
 * Returns a response header for this member with the given revision, which is 0 if none applies.
 * The header is stored in `rpc` and is overwritten by the next call of this function.
 */
struct v3_response_header *rpc_header(struct rpc *rpc, uint64_t revision);

/* ---- for requests.c only ---- */

/*
 * Records that rpc_process_requests() is running for an RPC. That function keeps this struct on its
 * stack, and uses it to avoid recursion and to detect that the RPC has ended.
 */
struct rpc_frame {
    struct rpc *rpc; /* The RPC being processed. Set to NULL when the RPC ends. */
    struct rpc_frame *outer;
};

/*
 * If a call to rpc_process_requests() is currently processing this RPC, returns that call's struct
 * rpc_frame. Otherwise returns NULL.
 */
struct rpc_frame *rpc_frame_of(const struct rpc *rpc);

/* Returns true if calls of this method may stay open indefinitely: streams, Lock and Campaign. */
bool rpc_is_long_lived(const struct v3_call *call);

/* Calls the service's on_request_end callback, and frees the memory of the current request. */
void rpc_release_request(struct rpc *rpc);

/*
 * Cancels the RPC's pending work and frees all its memory, except memory that belongs to the HTTP
 * exchange.
 */
void rpc_release(struct rpc *rpc);

/*
 * Counts the end of the call in the gRPC metrics, and reports it if it was slow. Returns the call's
 * duration in nanoseconds.
 */
uint64_t rpc_count_end(const struct rpc *rpc, enum v3_code code);

/*
 * Ends the RPC with `response`, records its metrics and releases its resources. If response
 * messages have already been sent, only the trailers of `response` are used.
 */
void rpc_finish(struct rpc *rpc, enum v3_code code, const struct response *response);

#endif
