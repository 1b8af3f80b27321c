#include "apid/v3/rpc/requests.h"

#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "apid/v3/rpc/access.h"
#include "apid/v3/rpc/decompress.h"
#include "apid/v3/rpc/streams.h"
#include "common/v3/proto.h"

/*
 * Limit on the arena memory for decoding a request. A decoded request can be much larger than its
 * body. For example, each empty message in a list takes a few bytes in the body, but a whole struct
 * in memory.
 */
#define REQUEST_ARENA_BYTES(body_bytes) ((body_bytes) + ((size_t)1 << 20))
/* Arena limit for building a response. Even in base64, its content can then be exempt and sent. */
#define RESPONSE_ARENA_BYTES(responses_max) \
    MIN(MAX((HTTP_EXEMPT_FACTOR - 1) * (responses_max), MS_RESULT_BODY_MAX), MS_READ_BODY_MAX)
/*
 * A gRPC message that exceeds the request size limit by more than this many bytes is rejected
 * without being decoded.
 */
#define MESSAGE_SLACK_BYTES ((size_t)512 << 10)

/* A stream's requests are not processed while its unsent responses exceed this size, or while it
 * has any and the memory for streamed responses is used up. */
#define UNREAD_BYTES_MAX ((size_t)4 << 20)

/* After this many consecutive requests, a stream is paused so that other calls can run. */
#define BATCH_REQUESTS_MAX 64
/*
 * Maximum number of paused streams (see BATCH_REQUESTS_MAX) that are resumed per event loop
 * iteration.
 */
#define ITERATION_BATCHES_MAX 16

/*
 * Arena space that a transaction needs per operation. It covers one operation and one compare, both
 * as decoded messages and as store structs.
 */
#define TXN_OP_ARENA_BYTES ((size_t)1 << 10)

/* ---- one request ----------------------------------------------------------------------------- */

/*
 * Returns the extra arena space that a transaction needs when --max-txn-ops is above its default.
 */
static size_t txn_arena_bytes(const struct rpc *rpc)
{
    return rpc->reply.call->id == V3_CALL_TXN && rpc->v3->txn_ops_max > MS_TXN_OPS_DEFAULT
               ? MS_TXN_TREE_MAX * TXN_OP_ARENA_BYTES
               : 0;
}

/*
 * Returns true if the client requires a leader and there is none. Some calls first allow time for
 * an election. An etcd member takes about as long to notice that its leader is gone.
 */
static inline bool lacks_required_leader(const struct rpc *rpc, const struct ms_raft_status *raft)
{
    const struct ms_instant since = {.ns = raft->leaderless_since_ns};

    /* A superseded member waits for no election, and the gate gives that reason. */
    if (raft->leader != 0 || !rpc->requires_leader ||
        store_outage(rpc->v3->store) == MS_OUTAGE_SUPERSEDED) {
        return false;
    }
    return access_election_of(rpc) == ACCESS_ELECTION_REJECTS ||
           (since.ns != 0 &&
            ms_clock_elapsed_ms(since, ms_clock_now()) > 2 * rpc->v3->election_timeout_ms);
}

/* Passes a decoded request to its handler, or rejects it if this member cannot serve it. */
static void serve(struct rpc *rpc)
{
    const struct ms_raft_status *raft = rpc_raft_status(rpc->v3);

    if (lacks_required_leader(rpc, raft)) {
        rpc_reject(rpc, V3_ERROR_NO_LEADER);
    } else {
        if (raft->leader == 0) {
            /* Do not propose a waiting write long after its client has given up. */
            http_detect_disconnect(rpc->reply.exchange);
        }
        rpc->arena.limit_bytes = RESPONSE_ARENA_BYTES(rpc->v3->responses_max);
        access_serve(rpc);
    }
}

/*
 * Returns true if the request exceeds the size limit. A request that arrived as JSON is measured by
 * the size that it would have in protobuf, because that size is closer to the size of the resulting
 * Raft log entry.
 */
static bool is_too_large(const struct rpc *rpc, size_t len_bytes)
{
    const size_t max_bytes = rpc->v3->request_max + STORE_REQUEST_SLACK_BYTES;

    return len_bytes > max_bytes &&
           v3_proto.max_encoded_bytes(rpc->reply.call->request, rpc->request) > max_bytes;
}

/* Decodes and serves the message at the front of *text, and advances *text past it. */
static void handle_message(struct rpc *rpc, struct ms_bytes *text)
{
    const struct v3_type *type = rpc->reply.call->request;
    const size_t len_bytes = text->len_bytes;
    const size_t arena_bytes = REQUEST_ARENA_BYTES(len_bytes) + txn_arena_bytes(rpc);
    struct ms_err err;
    void *request;
    int rc = MS_EFULL;

    err.text[0] = '\0';
    rpc->is_busy = true;
    rpc->has_processed = true;
    rpc->started = ms_clock_now();
    if (rpc->opened.ns == 0) {
        rpc->opened = rpc->started;
        rpc->trace.since = rpc->started;
    }
    v3_arena_init(&rpc->arena, arena_bytes);
    request = v3_arena_alloc(&rpc->arena, type->struct_bytes);
    rpc->request = request;
    if (request != NULL) {
        rc = rpc->reply.codec->decode(type, text, &rpc->arena, request, &err);
        ms_metrics_add_unshared(rpc->v3->metrics, MS_METRIC_GRPC_BYTES_RECEIVED,
                                len_bytes - text->len_bytes);
    }
    if (http_is_limited(rpc->reply.exchange)) {
        /* Decompressed bytes count twice, so that half of their limit remains for other clients. */
        rpc->charged_bytes = arena_bytes - rpc->arena.limit_bytes + 2 * rpc->decompressed_bytes;
        http_add_decoded_bytes(rpc->reply.exchange, (ssize_t)rpc->charged_bytes);
    }
    if (rc == MS_EFULL || (rc == MS_OK && is_too_large(rpc, len_bytes))) {
        rpc_reject(rpc, V3_ERROR_TOO_LARGE);
    } else if (rc != MS_OK) {
        rpc_end(rpc, V3_INVALID_ARGUMENT,
                rc == MS_EAGAIN ? "unexpected end of the request" : err.text);
    } else {
        rpc->is_counted = true;
        rpc->message_bytes = len_bytes - text->len_bytes;
        serve(rpc);
    }
}

/* ---- processing requests in order ---- */

static size_t message_bytes_max(const struct rpc *rpc)
{
    return rpc->v3->request_max + MESSAGE_SLACK_BYTES;
}

static struct reply_frame read_frame(const uint8_t data[static REPLY_FRAME_BYTES])
{
    struct ms_wire wire = ms_wire_reader(data, REPLY_FRAME_BYTES);
    struct reply_frame frame = {0};

    reply_wire_frame(&wire, &frame);
    return frame;
}

/*
 * Processes the next gRPC message. Returns false if the message is incomplete or must wait to be
 * decompressed.
 */
static bool process_grpc_message(struct rpc *rpc)
{
    const size_t len_max = message_bytes_max(rpc);
    struct ms_bytes *requests = &rpc->requests;
    enum v3_error error = V3_ERROR_NONE;
    struct ms_bytes message;
    struct reply_frame frame;

    if (requests->len_bytes < REPLY_FRAME_BYTES) {
        return false;
    }
    frame = read_frame(requests->data);
    message = ms_bytes_of(requests->data + REPLY_FRAME_BYTES, frame.len_bytes);
    if (message.len_bytes > len_max) {
        rpc_reject(rpc, V3_ERROR_MESSAGE_TOO_LARGE);
        return true;
    }
    if (message.len_bytes > requests->len_bytes - REPLY_FRAME_BYTES ||
        (frame.is_compressed && !decompress_may_begin(rpc))) {
        return false;
    }
    requests->data += REPLY_FRAME_BYTES + message.len_bytes;
    requests->len_bytes -= REPLY_FRAME_BYTES + message.len_bytes;
    if (frame.is_compressed) {
        error = decompress_message(rpc, len_max, &message);
    }
    if (error != V3_ERROR_NONE) {
        rpc_reject(rpc, error);
    } else {
        handle_message(rpc, &message);
    }
    return true;
}

static bool process_next_request(struct rpc *rpc)
{
    if (reply_is_grpc(&rpc->reply)) {
        return process_grpc_message(rpc);
    }
    if (rpc->requests.len_bytes == 0 && (rpc->has_processed || !rpc->is_last)) {
        /*
         * No requests are left in the JSON body. A complete body that is empty does not reach this
         * point until it has been handled once, as an empty request.
         */
        return false;
    }
    handle_message(rpc, &rpc->requests);
    return true;
}

/*
 * Called when an RPC has no request ready to process. Ends the RPC if the client has finished
 * sending, unless rpc->stays_open is true.
 */
static void wait_or_finish(struct rpc *rpc)
{
    const bool is_empty = rpc->requests.len_bytes == 0;

    if (is_empty && rpc->inbox != NULL) {
        free(rpc->inbox);
        rpc->inbox = NULL;
        http_set_retained_bytes(rpc->reply.exchange, 0);
    }
    if (!rpc->is_last || ms_queue_is_linked(&rpc->decompress_wait) ||
        (rpc->stays_open && is_empty)) {
        return;
    }
    if (is_empty && (rpc->has_processed || rpc->reply.call->streams == V3_STREAMS_BOTH)) {
        rpc_end(rpc, V3_OK, "");
    } else {
        rpc_reject(rpc, V3_ERROR_TRUNCATED);
    }
}

/* Returns true if the client has read enough of the call's responses to get another one. */
static bool has_response_space(const struct rpc *rpc)
{
    const size_t unsent_bytes = rpc->has_sent ? http_unsent(rpc->reply.exchange) : 0;

    return unsent_bytes == 0 ||
           (unsent_bytes <= UNREAD_BYTES_MAX && http_streams_have_space(rpc->v3->http, 0));
}

static bool may_process(const struct rpc *rpc)
{
    return !rpc->is_busy && !ms_queue_is_linked(&rpc->yielded) && has_response_space(rpc);
}

void rpc_process_requests(struct rpc *rpc)
{
    struct v3 *v3 = rpc->v3;
    struct rpc_frame frame = {.rpc = rpc, .outer = v3->frames};

    if (rpc_frame_of(rpc) != NULL) {
        /*
         * This function was called recursively. The outer invocation is already processing the
         * RPC's requests.
         */
        return;
    }
    v3->frames = &frame;
    for (unsigned processed = 0; frame.rpc != NULL && may_process(rpc); processed++) {
        if (processed == BATCH_REQUESTS_MAX) {
            ms_queue_append(&v3->yielded, &rpc->yielded);
        } else if (!process_next_request(rpc)) {
            wait_or_finish(rpc);
            break;
        }
    }
    v3->frames = frame.outer;
}

void rpc_done(struct rpc *rpc)
{
    rpc_release_request(rpc);
    rpc->is_busy = false;
    rpc_process_requests(rpc);
}

void rpc_respond(struct rpc *rpc, const void *message)
{
    struct response response;

    if (rpc->reply.call->streams != V3_STREAMS_NOTHING) {
        rpc_send(rpc, message);
        rpc_done(rpc);
    } else if (reply_message(&rpc->reply, message, &response)) {
        rpc_finish(rpc, V3_OK, &response);
    } else {
        rpc_reject(rpc, V3_ERROR_BUSY);
    }
}

void requests_resume(struct v3 *v3)
{
    struct ms_queue_node *node;
    struct rpc *rpc;

    decompress_begin_iteration(v3);
    while ((rpc = decompress_next_waiter(v3)) != NULL) {
        rpc_process_requests(rpc);
    }
    for (unsigned i = 0; i < ITERATION_BATCHES_MAX && (node = ms_queue_first(&v3->yielded)) != NULL;
         i++) {
        ms_queue_remove(node);
        rpc_process_requests(MS_CONTAINER_OF(node, struct rpc, yielded));
    }
}

/* ---- buffering request data ---- */

/*
 * Returns the total size of the complete gRPC messages at the front of `body`. If the length prefix
 * of a message exceeds the size limit, treats all of `body` as complete and returns len_bytes. The
 * caller can then reject the oversized message without waiting for the rest of it.
 */
static size_t complete_message_bytes(const struct rpc *rpc, const uint8_t *body, size_t len_bytes)
{
    size_t at = 0;

    while (len_bytes - at >= REPLY_FRAME_BYTES) {
        const size_t message_bytes = read_frame(body + at).len_bytes;

        if (message_bytes > message_bytes_max(rpc)) {
            return len_bytes;
        }
        if (message_bytes > len_bytes - at - REPLY_FRAME_BYTES) {
            break;
        }
        at += REPLY_FRAME_BYTES + message_bytes;
    }
    return at;
}

/*
 * Moves the buffered requests to an inbox that has space for more_bytes. Returns false if memory is
 * exhausted.
 */
static bool grow_inbox(struct rpc *rpc, size_t more_bytes)
{
    const size_t waiting_bytes = rpc->requests.len_bytes;
    /* Doubling keeps the copying linear if many small requests arrive while the call is busy. */
    uint8_t *inbox = malloc(2 * waiting_bytes + more_bytes);

    if (inbox == NULL) {
        return false;
    }
    if (waiting_bytes > 0) {
        memcpy(inbox, rpc->requests.data, waiting_bytes);
    }
    if (rpc->is_busy && rpc->request_buffer == NULL) {
        /*
         * Keep the old inbox buffer, because the request in progress might point into that buffer.
         */
        rpc->request_buffer = rpc->inbox;
    } else {
        free(rpc->inbox);
    }
    rpc->inbox = inbox;
    rpc->inbox_spare_bytes = waiting_bytes + more_bytes;
    rpc->requests.data = inbox;
    return true;
}

/* Appends data to the call's buffered requests. Returns false if memory is exhausted. */
static bool add_to_inbox(struct rpc *rpc, const uint8_t *data, size_t len_bytes)
{
    if ((rpc->inbox == NULL || len_bytes > rpc->inbox_spare_bytes) && !grow_inbox(rpc, len_bytes)) {
        return false;
    }
    memcpy(rpc->inbox + (rpc->requests.data - rpc->inbox) + rpc->requests.len_bytes, data,
           len_bytes);
    rpc->inbox_spare_bytes -= len_bytes;
    rpc->requests.len_bytes += len_bytes;
    http_set_retained_bytes(rpc->reply.exchange, rpc->requests.len_bytes);
    return true;
}

/*
 * Consumes the complete messages in `body`. A partial message stays in the HTTP layer, which
 * enforces the arrival timeout and the memory limit. JSON arrives only in whole messages.
 */
static size_t on_body(void *memory, const uint8_t *body, size_t len_bytes, bool is_last)
{
    struct rpc *rpc = memory;
    const size_t used_bytes = is_last || !reply_is_grpc(&rpc->reply)
                                  ? len_bytes
                                  : complete_message_bytes(rpc, body, len_bytes);

    rpc->is_last = is_last;
    if (used_bytes > 0 && !add_to_inbox(rpc, body, used_bytes)) {
        rpc_reject(rpc, V3_ERROR_BUSY);
    } else {
        rpc_process_requests(rpc);
    }
    return used_bytes;
}

/* ---- starting a call ---- */

static void on_gone(void *memory)
{
    rpc_count_end(memory, V3_CANCELLED);
    rpc_release(memory);
}

/*
 * Handles the HTTP layer's on_sent callback. Checks again that all output has been sent, because
 * more output might have been queued since the callback was scheduled.
 */
static void on_sent(void *memory)
{
    struct rpc *rpc = memory;
    /*
     * Save is_busy now, because `rpc` may not exist after the call to rpc->on_sent. If a request is
     * in progress, that callback can end the RPC and free it.
     */
    const bool was_busy = rpc->is_busy;

    if (rpc->on_sent != NULL && rpc->pending_call == NULL &&
        http_unsent(rpc->reply.exchange) == 0) {
        rpc->on_sent(rpc);
    }
    if (!was_busy) {
        rpc_process_requests(rpc);
    }
}

static void on_stalled(void *memory)
{
    rpc_reject(memory, V3_ERROR_STALLED);
}

static void on_evicted(void *memory)
{
    rpc_reject(memory, V3_ERROR_BUSY);
}

void rpc_stream_response(struct rpc *rpc)
{
    /*
     * Leave on_stalled unset. If the client stops reading, the send timeout then ends the call, as
     * for any other unary response.
     */
    static const struct http_stream_events events = {.on_sent = on_sent};

    store_trace_enter(&rpc->trace, STORE_STAGE_RESPONSE, ms_clock_now());
    http_stream_response(rpc->reply.exchange, &events);
}

/* Reads the metadata `hasleader`. The value "if-needed" is an extension of etcd's API. */
static void read_leader_option(struct rpc *rpc)
{
    struct ms_bytes value = http_header(rpc->reply.exchange, "hasleader");

    if (value.data == NULL) {
        /* etcd's JSON gateway uses this header name. */
        value = http_header(rpc->reply.exchange, "grpc-metadata-hasleader");
    }
    rpc->requires_leader = ms_bytes_equal_text(value, "true");
    rpc->waits_for_leader = rpc->requires_leader ? access_election_of(rpc) == ACCESS_ELECTION_DELAYS
                                                 : !ms_bytes_equal_text(value, "if-needed");
}

void requests_begin(struct v3 *v3, const struct reply *reply, rpc_handler *handler,
                    const struct request_input *input)
{
    static const struct http_stream_events events = {.on_body = on_body,
                                                     .on_sent = on_sent,
                                                     .on_stalled = on_stalled,
                                                     .on_evicted = on_evicted,
                                                     .on_gone = on_gone};
    const struct ms_bytes body = input->body;
    struct http_exchange *exchange = reply->exchange;
    struct rpc *rpc = rpc_is_long_lived(reply->call) ? http_stream(exchange, sizeof(*rpc), &events)
                                                     : http_attach(exchange, sizeof(*rpc), on_gone);

    rpc->v3 = v3;
    rpc->handler = handler;
    rpc->reply = *reply;
    rpc->reply.metrics = v3->metrics;
    ms_metrics_rpc_started(v3->metrics, reply->call->id);
    read_leader_option(rpc);
    rpc->has_client_deadline = input->timeout_ms > 0 && input->timeout_ms < v3->timeout_ms;
    rpc->timeout_ms = rpc->has_client_deadline ? input->timeout_ms : v3->timeout_ms;
    if (input->timeout_ms > v3->timeout_ms) {
        rpc->scan_deadline = ms_clock_add_ms(ms_clock_now(), input->timeout_ms);
    }
    if (rpc_is_long_lived(reply->call)) {
        rpc->opened = ms_clock_now();
        streams_add(rpc, input->timeout_ms);
        if (!http_admit_long_lived(exchange, reply->call->id == V3_CALL_LEASE_KEEP_ALIVE
                                                 ? HTTP_SHARE_RENEWAL
                                                 : HTTP_SHARE_WAITING)) {
            rpc_reject(rpc, V3_ERROR_STREAMS);
        } else if (lacks_required_leader(rpc, rpc_raft_status(v3))) {
            /*
             * The client requires a leader, and there is none. Reject the stream now instead of
             * waiting for its first request, which might never arrive.
             */
            rpc_reject(rpc, V3_ERROR_NO_LEADER);
        } else if (!streams_end_if_rejected(rpc)) {
            (void)on_body(rpc, body.data, body.len_bytes, !input->is_partial);
        }
    } else {
        rpc->requests = body;
        rpc->is_last = true;
        rpc_process_requests(rpc);
    }
}
