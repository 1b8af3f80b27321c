/*
 * http2: HTTP/2 by libnghttp2, on a socket of libh2o's.
 *
 *   http2.c         a connection: what is read and written, and what a client may cost
 *   http2_stream.c  a request and its body
 *   http2_answer.c  its answer
 *
 * nghttp2 knows frames, header compression and windows. It calls back from within mem_recv and
 * mem_send, neither of which may be called from there; submitting frames is allowed anywhere.
 * What was submitted in a turn of the loop leaves in one write (http2_wake).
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
    struct ms_queue waiting;   /* whole requests that wait until the client reads answers */
    size_t pending_count;        /* requests whose answers are yet to come, calls that stream aside */
    size_t response_estimate_bytes;        /* how long those may be, by what the last ones were */
    bool has_deferred_windows;         /* a stream has owed_bytes */
    h2o_timeout_entry_t flush; /* linked: there is something to send in this turn */
    struct ms_instant checked_at; /* for what stalls */
    struct ms_instant busy_at;   /* when it last had a stream */

    uint8_t *out; /* what to write next */
    size_t out_bytes;
    size_t out_capacity_bytes;
    uint8_t *writing;           /* NULL, or what the socket is writing */
    struct ms_instant write_at; /* since when */
    bool is_paused;             /* nothing is read until the client reads */
    size_t body_bytes;          /* of requests, whole or not, that have no answer yet */
    size_t header_bytes;          /* what its streams hold beside bodies and answers */
    int32_t credit;             /* below 0 the client costs too much: see http2_charge */
};

/*
 * A request, from its first header to the end of its answer. Three ways through it:
 * a whole request is handed over when its body is there; a partial one with its head, its body by
 * on_body; one that is refused here never.
 */
struct http2_stream {
    struct ms_queue_node node;
    struct ms_queue_node waiting;
    struct http2_connection *connection;
    int32_t id;
    struct ms_instant received_at; /* it began, or a part of it was last used */
    struct ms_instant sent_at; /* a part of the answer last left, or became ready to */

    h2o_mem_pool_t pool;
    h2o_headers_t headers;
    struct request_text method;
    struct request_text target;
    struct h2_header_check header_check;
    size_t header_bytes;
    size_t held_bytes; /* its part of the connection's head_bytes */
    bool has_headers;

    char *body; /* NULL, or what has come of it and was not used */
    size_t body_bytes;
    size_t body_capacity_bytes;
    uint64_t received_bytes; /* all that has come of it */
    size_t deferred_window_bytes;   /* by which the client's window is yet to be opened */
    size_t retained_bytes;   /* by the dialect: http_keep */
    bool is_partial;
    bool is_dispatched;
    bool is_pending; /* counted in asked_count */
    bool is_complete; /* the client has sent all */

    struct http_send_queue send_queue;
    bool response_started; /* the answer */
    bool response_ended;
    nghttp2_nv trailers[RESPONSE_TRAILERS_MAX];
    size_t trailer_count;
    struct http_attachment *attachment; /* NULL, or of a call that streams */
};

/* ---- http2.c --------------------------------------------------------------------------------- */

/* Once per server, before any connection. */
int http2_setup(struct http_server *server);

/* Serves the client from here on, and what it has sent already. */
void http2_start(struct http_connection *base);

/* The connection behind this one, which may be NULL: the first. NULL behind the last. */
struct http2_connection *http2_next(const struct http_server *server,
                                    const struct http2_connection *connection);

/* Ends what makes no progress, also the connection itself. */
void http2_check_timeouts(struct http2_connection *connection, struct ms_instant now);

/* Sends what was submitted, at the end of this turn. */
void http2_schedule_flush(struct http2_connection *connection);

/*
 * Frames that cost us more than the client charge it; what it gets done earns it some. Who has
 * nothing left loses the connection.
 */
void http2_charge(struct http2_connection *connection, int32_t cost);

/* No new requests, please; and behind http2_notice, a moment later: none from here on. */
void http2_announce_shutdown(struct http2_connection *connection);
void http2_drain(struct http2_connection *connection);

/* Behind http2_drain: nor any that have yet to come to their end. They were not served. */
void http2_reject_unfinished(struct http2_connection *connection);

/* ---- http2_stream.c -------------------------------------------------------------------------- */

void http2_stream_setup(nghttp2_session_callbacks *callbacks);
void http2_stream_destroy(struct http2_stream *stream);

/* What had to wait until the client reads, or until other bodies are done, goes on if it may. */
void http2_resume_streams(struct http2_connection *connection);

/* Ends what makes no progress. */
void http2_stream_check_timeouts(struct http2_stream *stream, struct ms_instant now);

/* Answers for want of room a request that is still coming. */
void http2_stream_reject(struct http2_stream *stream);

void http2_set_retained_bytes(struct http2_stream *stream, size_t retained_bytes);
void http2_reset(struct http2_stream *stream, uint32_t code);

/* The request's answer has come, or will not. */
void http2_clear_pending(struct http2_stream *stream);

/* ---- http2_answer.c -------------------------------------------------------------------------- */

/* The second halves of http_answer, http_send and http_end. */
void http2_respond(struct http2_stream *stream, const struct response *response);
void http2_send(struct http2_stream *stream, const struct response *headers, struct http_chunk *chunk,
                size_t len_bytes);
void http2_end(struct http2_stream *stream, const struct response *end);

#endif
