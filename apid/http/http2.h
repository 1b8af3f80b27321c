/*
 * HTTP/2 support, implemented with libnghttp2 on libh2o's sockets.
 *
 *   http2.c           connection I/O and per-connection abuse limits
 *   http2_stream.c    request headers and bodies
 *   http2_response.c  responses
 *
 * libnghttp2 handles framing, header compression and flow control. It invokes callbacks from
 * nghttp2_session_mem_recv() and nghttp2_session_mem_send(), and those callbacks must not call
 * either function. Frames may be submitted at any time. All frames submitted in one event loop
 * iteration are sent in one write (see http2_schedule_flush()).
 */
#ifndef METASTORE_APID_HTTP_HTTP2_H
#define METASTORE_APID_HTTP_HTTP2_H

#include "apid/http/h2_header_check.h"
#include "apid/http/private.h"
#include "common/types.h"

struct http2_connection {
    struct http_connection *base;
    struct http_server *server;
    nghttp2_session *session;
    struct ms_queue streams;
    /* Complete requests whose dispatch waits until the client reads earlier responses. */
    struct ms_queue waiting;
    /* Number of dispatched non-streaming requests that have no response yet. */
    size_t pending_count;
    /* Estimated size of each pending response, based on recent responses. */
    size_t response_estimate_bytes;
    bool has_deferred_windows; /* At least one stream has a deferred window update. */
    /* Linked while a flush is scheduled for this event loop iteration. */
    h2o_timeout_entry_t flush;
    struct ms_instant checked_at; /* Time of the last timeout check. */
    struct ms_instant busy_at;    /* Last time at which the connection had an open stream. */

    uint8_t *out; /* Buffer that collects frames for the next write. */
    size_t out_bytes;
    size_t out_capacity_bytes;
    uint8_t *writing;           /* Buffer that is being written to the socket, or NULL. */
    struct ms_instant write_at; /* Start time of the current write. */
    bool is_paused; /* Reading is suspended until the client reads the pending output. */
    /* Total buffered body bytes of this connection's requests, complete or not. */
    size_t body_bytes;
    size_t header_bytes; /* Memory that the streams use for headers and bookkeeping. */
    /* Abuse budget. The connection is closed if it drops below 0; see http2_charge(). */
    int32_t credit;
};

/*
 * One request, from its first header to the end of its response. An ordinary request is dispatched
 * once its body is complete. A streaming request (is_partial) is dispatched after its headers, and
 * its body is delivered through on_body. A request that the HTTP layer rejects is never dispatched.
 */
struct http2_stream {
    struct ms_queue_node node;
    struct ms_queue_node waiting;
    struct http2_connection *connection;
    int32_t id;
    /* Time at which the request started, or at which body data was last consumed. */
    struct ms_instant received_at;
    /* Time at which response data was last sent or became ready to send. */
    struct ms_instant sent_at;

    h2o_mem_pool_t pool;
    h2o_headers_t headers;
    struct request_text method;
    struct request_text target;
    struct h2_header_check header_check;
    size_t header_bytes;
    size_t held_bytes; /* This stream's share of the connection's header_bytes. */
    bool has_headers;

    char *body; /* Body data that was received but not yet consumed, or NULL. */
    size_t body_bytes;
    size_t body_capacity_bytes;
    uint64_t received_bytes; /* Total number of body bytes received. */
    /* Size of the flow control window update that is being withheld from the client. */
    size_t deferred_window_bytes;
    /* Body bytes that the API front end still buffers; see http_set_retained_bytes(). */
    size_t retained_bytes;
    bool is_partial;
    bool is_dispatched;
    bool is_pending;  /* The request is counted in the connection's pending_count. */
    bool is_complete; /* The client has sent the entire request. */

    struct http_send_queue send_queue;
    bool response_started; /* The response headers have been submitted. */
    bool response_ended;
    nghttp2_nv trailers[RESPONSE_TRAILERS_MAX];
    size_t trailer_count;
    struct http_attachment *attachment; /* State of a streaming call, or NULL. */
};

/* ---- http2.c --------------------------------------------------------------------------------- */

/*
 * Creates the libnghttp2 callbacks and options. Call it once per server, before any connection.
 * Returns MS_OK or MS_ENOMEM.
 */
int http2_setup(struct http_server *server);

/* Starts serving HTTP/2 on a connection, and processes any input that has already arrived. */
void http2_start(struct http_connection *base);

/*
 * Returns the HTTP/2 connection after `connection`, or the first one if `connection` is NULL.
 * Returns NULL at the end of the list.
 */
struct http2_connection *http2_next(const struct http_server *server,
                                    const struct http2_connection *connection);

/*
 * Enforces the timeouts of a connection and its streams, and refills its abuse budget. May destroy
 * the connection.
 */
void http2_check_timeouts(struct http2_connection *connection, struct ms_instant now);

/* Schedules all submitted frames to be sent at the end of this event loop iteration. */
void http2_schedule_flush(struct http2_connection *connection);

/*
 * Subtracts `cost` from the connection's abuse budget. Frames that create work without progress
 * have a positive cost, and useful work has a negative cost. When the budget is exhausted, the
 * connection is ended with ENHANCE_YOUR_CALM.
 */
void http2_charge(struct http2_connection *connection, int32_t cost);

/*
 * Sends the first GOAWAY of a graceful shutdown, which asks the client to stop opening streams (RFC
 * 9113 6.8).
 */
void http2_announce_shutdown(struct http2_connection *connection);

/*
 * Sends the final GOAWAY. The connection accepts no further streams, and closes when the open
 * streams end.
 */
void http2_drain(struct http2_connection *connection);

/*
 * Resets every stream that has not been dispatched with REFUSED_STREAM, so that the client can
 * safely retry it. Call it after http2_drain().
 */
void http2_reject_unfinished(struct http2_connection *connection);

/* ---- http2_stream.c -------------------------------------------------------------------------- */

/* Registers the stream callbacks with libnghttp2. */
void http2_stream_setup(nghttp2_session_callbacks *callbacks);

/* Frees a stream. Calls on_gone if the request is still waiting for its response. */
void http2_stream_destroy(struct http2_stream *stream);

/*
 * Dispatches waiting requests and sends deferred window updates, as far as the connection's memory
 * limits now allow.
 */
void http2_resume_streams(struct http2_connection *connection);

/* Ends the stream if its request or its response has made no progress for too long. */
void http2_stream_check_timeouts(struct http2_stream *stream, struct ms_instant now);

/*
 * Rejects an incomplete request to free memory. Responds with 503, or resets the stream if it was
 * already dispatched.
 */
void http2_stream_reject(struct http2_stream *stream);

/* Implements http_set_retained_bytes() for HTTP/2. */
void http2_set_retained_bytes(struct http2_stream *stream, size_t retained_bytes);

/* Sends RST_STREAM with the HTTP/2 error `code`. */
void http2_reset(struct http2_stream *stream, uint32_t code);

/* Removes the stream from the connection's count of pending responses, if it is counted. */
void http2_clear_pending(struct http2_stream *stream);

/* ---- http2_response.c ---- */

/* Implements http_respond() for HTTP/2. */
void http2_respond(struct http2_stream *stream, const struct response *response);

/* Implements http_send_chunk() for HTTP/2. Takes ownership of `chunk`. */
void http2_send(struct http2_stream *stream, const struct response *headers,
                struct http_chunk *chunk, size_t len_bytes);

/* Implements http_end() for HTTP/2. */
void http2_end(struct http2_stream *stream, const struct response *end);

#endif
