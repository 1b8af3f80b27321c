/*
 * Configuration of the HTTP server: its limits, and the callbacks that receive requests.
 */
#ifndef METASTORE_APID_HTTP_OPTIONS_H
#define METASTORE_APID_HTTP_OPTIONS_H

#include <stddef.h>
#include <stdint.h>

#include "apid/http/keepalive.h"
#include "apid/http/request.h"
#include "common/config/config.h"

/* See http_set_group(). */
#define HTTP_GROUPS_MAX 1024

struct http_exchange;
struct sockaddr;
struct ssl_st;

/* What apid/slow/activity.h has found out about a connection's client. It is initially zero. */
struct http_client_memo {
    uint64_t period;
    uint64_t name_hash;
    uint64_t *amounts;
    uint32_t user;
};

struct http_options {
    size_t body_max; /* Maximum size of a request body. Larger bodies are rejected with 413. */
    /*
     * Maximum total size of all request bodies. Above this limit, incomplete requests are rejected
     * with 503.
     */
    size_t bodies_max;
    size_t responses_max; /* Maximum total size of unsent responses. See http_has_space(). */
    /*
     * Maximum number of connections. At this limit, idle connections are closed and new connections
     * wait.
     */
    size_t connections_max;
    /* Limits on the number and memory of untrusted connections; see untrusted.h. */
    size_t untrusted_connections_max;
    size_t untrusted_bytes_max;
    uint32_t streams_max; /* Maximum number of concurrent streams on one HTTP/2 connection. */
    /* A request that takes longer than this to arrive is rejected with 408. */
    uint64_t arrival_timeout_ms;
    /* A connection that is idle for this long between requests is closed. */
    uint64_t idle_timeout_ms;
    /*
     * If a client reads nothing from a stream for this long, the stream's on_stalled callback runs.
     */
    uint64_t stall_timeout_ms;
    char origins[MS_ORIGINS_BYTES]; /* Allowed CORS origins: "*" or a comma-separated list. */
    /*
     * Borrowed list of the host names that requests without TLS may use (see
     * ms_allowed_hosts_match()), or NULL to allow all. Its content may change between requests.
     */
    const char *allowed_hosts;
    bool verifies_monitoring; /* See struct ms_restrictions. */
    struct keepalive_options keepalive;
    /*
     * Called for each request. `input` is valid until the response ends or the client disconnects.
     */
    void (*on_request)(void *ctx, struct http_exchange *exchange,
                       const struct request_input *input);
    /*
     * Called when the headers of an HTTP/2 request or a WebSocket have arrived, and a body will
     * follow. Returns true to stream the body, in which case on_request is called immediately with
     * input->is_partial set. If this callback is NULL, bodies are never streamed.
     */
    bool (*wants_stream)(void *ctx, const struct request_input *input);
    /*
     * Optional callback, which requires wants_stream. Returns true if the request may be served
     * over a WebSocket.
     */
    bool (*accepts_websocket)(void *ctx, const struct http_exchange *exchange,
                              const struct request_input *input);
    /*
     * Optional callback. Returns true if requests need credentials. The Host header is then not
     * checked against allowed_hosts, and untrusted connections are limited.
     */
    bool (*requires_credentials)(void *ctx);
    /*
     * Required with requires_credentials. Gets the chance to call http_trust() for a request whose
     * body is still arriving. It may use only the request's credentials and its connection.
     */
    void (*on_credentials)(void *ctx, struct http_exchange *exchange);
    /* Called before a request is rejected for its origin or its Host header. May be NULL. */
    void (*on_blocked)(void *ctx, struct http_exchange *exchange, const struct request_input *input,
                       const char *reason);
    /*
     * Optional callback for a server that shares its listening sockets with other processes.
     * Returns the lowest number of connections that one of them has.
     */
    size_t (*fewest_connections)(void *ctx);
    /* Optional callback, for each change of the number of connections in a group. */
    void (*on_group_size)(void *ctx, uint32_t group, size_t connections);
    /*
     * Optional callback for a client whose certificate has been verified. `address` has the family
     * AF_UNSPEC unless it is an IP address. A result other than NULL is passed to
     * on_certificate_closed when the connection ends.
     */
    void *(*on_certificate)(void *ctx, const struct ssl_st *session,
                            const struct sockaddr *address);
    void (*on_certificate_closed)(void *handle);
    void *ctx;
};

#endif
