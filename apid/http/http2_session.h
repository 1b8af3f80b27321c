/*
 * State of an HTTP/2 connection and its streams, and the helper functions that all parts of the
 * HTTP/2 implementation share. See http2.h for an overview.
 */
#ifndef METASTORE_APID_HTTP_HTTP2_SESSION_H
#define METASTORE_APID_HTTP_HTTP2_SESSION_H

#include <nghttp2/nghttp2.h>

#include "apid/http/h2_header_check.h"
#include "apid/http/private.h"
#include "apid/http/response.h"

/* Requests with larger headers are rejected with 431. The limit is advertised to clients. */
#define HTTP2_HEADER_LIST_BYTES_MAX (64 << 10)
/*
 * The HTTP layer accepts a body that exceeds options.body_max by up to this many bytes. The API
 * front end can then reject the request with a more specific error.
 */
#define HTTP2_BODY_SLACK_BYTES (512 << 10)
/*
 * Each connection has a budget for frames that do no useful work; see http2_charge(). This is the
 * budget's upper limit.
 */
#define HTTP2_CREDIT_MAX 10000
/*
 * Outgoing frames are combined into one socket write until their total size reaches this limit. The
 * last frame may push the total over the limit.
 */
#define HTTP2_WRITE_BYTES (64 << 10)

struct http2_connection {
    struct http_connection *base;
    struct http_server *server;
    nghttp2_session *session;
    struct ms_queue streams;
    struct http2_stream *newest; /* The stream that was opened last, or NULL if it has closed. */
    size_t stream_count;
    /* Number of long-lived streams, such as watches, that http2_admit() has admitted. */
    size_t long_lived_count;
    size_t unread_bytes; /* Unsent bytes of the responses that are not streamed. */
    /* Complete requests that will be dispatched once the client has read earlier responses. */
    struct ms_queue waiting;
    /* Number of dispatched non-streaming requests that have no response yet. */
    size_t pending_count;
    /*
     * Estimated size of the response to each pending request. The estimate is based on the sizes of
     * recent responses.
     */
    size_t response_estimate_bytes;
    /* True if the server is withholding a flow control window update from at least one stream. */
    bool has_deferred_windows;
    bool is_throttled;            /* See http2_flow.h. */
    bool awaits_acknowledgment;   /* The client has not acknowledged the last SETTINGS yet. */
    size_t deferred_window_bytes; /* What the server withholds from the connection's window. */
    /*
     * True if the client has sent SETTINGS since the server's last HEADERS frame. While this is
     * true, apid lets libnghttp2 encode the gRPC trailers instead of writing them itself, because
     * they may have to announce a new size of the header compression table (RFC 7541 4.2).
     */
    bool has_new_settings;
    /* Timer entry that is active while a flush is scheduled for this event loop iteration. */
    h2o_timeout_entry_t flush;
    struct ms_instant checked_at; /* Time of the last timeout check. */
    struct ms_instant pinged_at;  /* Time of the last PING frame, or of the connection's start. */
    struct ms_instant began_at;   /* Time at which the connection preface arrived. */
    struct ms_instant busy_at;    /* Time at which the last stream ended or the connection began. */
    bool has_announced_close;     /* The periodic check has sent the first GOAWAY. */
    bool is_closing; /* The final GOAWAY has been submitted, but perhaps not sent yet. */
    bool is_held;    /* Nothing is sent, not even the handshake; see http_set_diverting(). */
    bool is_exempt;  /* The client is never diverted. */
    struct keepalive keepalive;
    bool holds_probe;      /* See http2_acknowledge_ping(). */
    size_t unprobed_bytes; /* The data that was sent since the last acknowledgment of a probe. */

    uint8_t *out; /* Buffer that collects frames for the next write. */
    size_t out_bytes;
    size_t out_capacity_bytes;
    uint8_t *writing;           /* Buffer that is being written to the socket, or NULL. */
    struct ms_instant write_at; /* Start time of the current write. */
    /* The server has stopped reading from the socket until the client reads the pending output, or
     * until the connection's next turn. */
    bool is_paused;
    /* Total buffered body bytes of this connection's requests, complete or not. */
    size_t body_bytes;
    /*
     * Remaining budget for frames that do no useful work. Each such frame lowers the budget, and
     * the connection is closed if it drops below 0; see http2_charge().
     */
    int32_t credit;
    /*
     * The control frames that the client may still send at no cost, in reply to data or to cancel a
     * call. Unlike `credit`, this has no cap, because any amount of data can be in transit.
     */
    uint64_t free_frames;
};

/*
 * One HTTP/2 request, from its first header to the end of its response. An ordinary request is
 * dispatched to the API front end once its body is complete. A streaming request (input.is_partial
 * is set) is dispatched after its headers, and its body is delivered through on_body. A request
 * that the HTTP layer rejects is never dispatched.
 */
struct http2_stream {
    struct http_exchange base;
    struct ms_queue_node node;
    struct ms_queue_node waiting;
    struct http2_connection *connection;
    int32_t id;
    /* Time at which the request started, or at which body data was last consumed. */
    struct ms_instant received_at;
    /* Time at which response data was last sent or became ready to be sent. */
    struct ms_instant sent_at;

    h2o_mem_pool_t pool;
    h2o_headers_t headers;
    struct request_input input;
    struct h2_header_check header_check;
    size_t header_bytes;
    /* Number of bytes that this stream contributes to the connection's tally of streams. */
    size_t held_bytes;
    bool has_headers;

    char *body; /* Body data that was received but not yet consumed, or NULL. */
    size_t body_bytes;
    size_t body_capacity_bytes;
    uint64_t received_bytes; /* Total number of body bytes received. */
    /* Received bytes for which the server is delaying the WINDOW_UPDATE, to slow the client. */
    size_t deferred_window_bytes;
    /*
     * Bytes of the request body that the request's handler has received and still buffers; see
     * http_set_retained_bytes().
     */
    size_t retained_bytes;
    /* Number of bytes that this stream contributes to the connection's unread_bytes total. */
    size_t unread_bytes;
    bool is_long_lived; /* The stream is counted in the connection's long_lived_count. */
    bool is_dispatched;
    bool is_reset;    /* RST_STREAM has been submitted, but not sent yet. */
    bool is_pending;  /* True if this request is counted in the connection's pending_count. */
    bool is_complete; /* The client has sent the entire request. */

    bool response_started; /* The response headers have been submitted. */
    bool response_ended;
    size_t trailer_count;
    size_t text_count;
    /* The arrays must be last, because they are not cleared. */
    nghttp2_nv trailers[RESPONSE_TRAILERS_MAX];
    nghttp2_rcbuf *texts[12]; /* Owned references to the first of its header names and values. */
};

/* Schedules all submitted frames to be sent at the end of this event loop iteration. */
void http2_schedule_flush(struct http2_connection *connection);

/* Adds len_bytes to the end of the output buffer, and returns that space for the caller to fill. */
uint8_t *http2_extend_output(struct http2_connection *connection, size_t len_bytes);

/*
 * Subtracts `cost` from the connection's abuse budget, which limits how much useless work a client
 * can cause. A frame that does not advance any request has a positive cost. A useful frame has a
 * negative cost, so it refills the budget. When the budget is exhausted, the connection is closed
 * with the HTTP/2 error ENHANCE_YOUR_CALM.
 */
void http2_charge(struct http2_connection *connection, int32_t cost);

/*
 * Handles a PING from the client. Closes the connection if they come too often, using the GOAWAY
 * frame that gRPC clients know as "too_many_pings".
 *
 * gRPC's Go client measures the bandwidth with a probe: a PING that follows any data, unless the
 * last probe is unacknowledged. That would be one more wakeup for each small response. The
 * acknowledgment therefore waits until there is enough data to measure.
 */
void http2_acknowledge_ping(struct http2_connection *connection, const nghttp2_ping *ping);

/* Counts sent data, and acknowledges a probe that waits for it. */
void http2_count_probed(struct http2_connection *connection, size_t len_bytes);

/* Acknowledges any waiting probe. Call it periodically, so that none waits for long. */
void http2_acknowledge_probe(struct http2_connection *connection);

/* Ends a hold, and exempts the connection from http_set_diverting(). */
void http2_exempt(struct http2_connection *connection);

/* Calls http2_exempt() if the client's SETTINGS frame asks for that. */
void http2_read_settings(struct http2_connection *connection, const nghttp2_settings *settings);

/* Returns true if the connection is not closing, and the memory limits allow another stream. */
bool http2_may_open(const struct http2_connection *connection);

/*
 * Implements the `admit` operation of struct http_protocol. Returns true if the connection can
 * accept another long-lived call. The connection must be using less than eighths / 8 of its stream
 * and memory limits.
 */
bool http2_admit(struct http_exchange *exchange, unsigned eighths);

/*
 * Sends RST_STREAM with the HTTP/2 error `code`, and never dispatches the request afterwards. For a
 * complete request that has been dispatched, INTERNAL_ERROR replaces a code after which etcd's
 * client would resend it.
 */
void http2_reset(struct http2_stream *stream, uint32_t code);

/*
 * Sends the final GOAWAY frame. The connection accepts no new streams, and closes when its open
 * streams have ended.
 */
void http2_send_goaway(struct http2_connection *connection);

/*
 * Sends a REFUSED_STREAM reset on every stream whose request has not been passed to an API front
 * end. The client can safely retry those requests. A rejected client also loses its long-lived
 * calls. gRPC reports this code as Unavailable, so the client resumes them on a new connection.
 */
void http2_reject_incomplete(struct http2_connection *connection);

/* Removes the stream from the connection's count of pending responses, if it is counted. */
void http2_clear_pending(struct http2_stream *stream);

#endif
