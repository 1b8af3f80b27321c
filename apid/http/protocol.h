/*
 * The interface between the protocol-independent code and the implementations of HTTP/1, HTTP/2
 * and WebSockets.
 *
 * The server calls an implementation only through struct http_protocol. An implementation passes
 * requests to the server through dispatch.h. negotiate.c selects the implementation of a
 * connection.
 */
#ifndef METASTORE_APID_HTTP_PROTOCOL_H
#define METASTORE_APID_HTTP_PROTOCOL_H

#include "apid/http/private.h"
#include "apid/http/receive_buffer.h"
#include "apid/http/response.h"

/*
 * Ways to ask a connection to close. A request that has already reached an API front end is never
 * interrupted.
 */
enum http_close {
    /* A drain (graceful shutdown) has started, so ask the client to send no further requests. */
    HTTP_CLOSE_ANNOUNCE,
    /*
     * The grace period of the drain (graceful shutdown) is over. Requests that clients sent before
     * the drain have had time to arrive.
     */
    HTTP_CLOSE_GRACE_OVER,
    HTTP_CLOSE_WHEN_IDLE, /* Close as soon as no request is in progress. */
    /* Like HTTP_CLOSE_WHEN_IDLE, but reject requests that have not fully arrived. */
    HTTP_CLOSE_REJECT_INCOMPLETE,
    /*
     * The client's certificate is no longer accepted. Long-lived calls end at once. Other requests
     * in progress complete, so that the client knows their outcome.
     */
    HTTP_CLOSE_CERTIFICATE,
};

/*
 * Memory used by requests, as measured by one periodic check of the request limits. See
 * request_limits.c.
 */
struct http_usage {
    struct ms_instant at;
    size_t held_bytes;
    size_t holders; /* Number of connections whose requests use memory. */
    size_t groups;  /* Number of their groups. */
    /*
     * Limit on the memory that requests use (held_bytes). Above this limit, incomplete requests are
     * rejected to free memory. A request is rejected only if it is at least min_age_ms old and its
     * connection uses more than share_bytes.
     */
    size_t max_bytes;
    size_t share_bytes;
    uint64_t min_age_ms;
};

/*
 * Adds the memory used by one connection's requests to the totals in `usage`, and adapts its
 * receive buffer. Do not call it for a connection that has the budget of untrusted.h.
 */
static inline void http_usage_add(struct http_usage *usage, struct http_connection *connection,
                                  size_t held_bytes)
{
    struct http_group *group = connection->group;

    usage->held_bytes += held_bytes;
    usage->holders += held_bytes > 0;
    if (group != NULL && held_bytes > 0) {
        const bool is_first = group->measured_at.ns != usage->at.ns;

        usage->groups += is_first;
        group->request_bytes = (is_first ? 0 : group->request_bytes) + held_bytes;
        group->measured_at = usage->at;
    }
    receive_buffer_adapt(connection, held_bytes, usage->at);
}

/* Returns true if a connection that holds held_bytes, and its group, both exceed their shares. */
static inline bool http_usage_is_unfair(const struct http_usage *usage,
                                        const struct http_connection *connection, size_t held_bytes)
{
    return held_bytes > usage->share_bytes &&
           (connection->group == NULL ||
            connection->group->request_bytes > usage->max_bytes / (usage->groups + 1));
}

struct http_protocol {
    bool is_multiplexed; /* True if one connection can carry several requests at once. */

    /* Implements http_respond(). */
    void (*respond)(struct http_exchange *exchange, const struct response *response);
    /* Implements http_send_chunk(). Takes ownership of `chunk`. */
    void (*send)(struct http_exchange *exchange, const struct response *headers,
                 struct http_chunk *chunk, size_t len_bytes);
    /* Implements http_end(). */
    void (*end)(struct http_exchange *exchange, const struct response *end);
    /* Implements http_stream_response(). NULL if a response never delays other requests. */
    void (*stream_response)(struct http_exchange *exchange);
    /* Implements http_set_retained_bytes(). NULL if request bodies are never streamed. */
    void (*set_retained_bytes)(struct http_exchange *exchange, size_t retained_bytes);
    /*
     * Returns true if the connection can accept another long-lived call; see
     * http_admit_long_lived(). This callback is NULL for a protocol that needs no such limit,
     * because its calls never delay each other.
     */
    bool (*admit)(struct http_exchange *exchange, unsigned eighths);
    /* Implements http_detect_disconnect(). NULL if a disconnect is always detected. */
    void (*detect_disconnect)(struct http_exchange *exchange);

    /* Returns true if the connection is neither processing nor receiving a request. */
    bool (*is_idle)(const struct http_connection *connection);
    /* Asks the connection to close. The connection stays valid until the event loop runs again. */
    void (*close)(struct http_connection *connection, enum http_close how);
    /* Closes the connection without waiting for its requests. May free it. */
    void (*abort)(struct http_connection *connection);
    /* Returns the memory of the connection's requests, other than the socket's input buffer. */
    size_t (*held_bytes)(const struct http_connection *connection);
    /* Processes more input after turns_may_continue() has failed. NULL if that is not used. */
    void (*resume)(struct http_connection *connection);

    /* Enforces the timeouts of all the protocol's connections, and adds their memory to `usage`. */
    void (*check_all)(struct http_server *server, struct http_usage *usage);
    /*
     * Frees memory by rejecting requests that have not fully arrived. The limits in `usage`
     * determine which requests are rejected. Subtracts the freed memory from the totals in `usage`.
     */
    void (*evict)(struct http_server *server, struct http_usage *usage);
};

#endif
