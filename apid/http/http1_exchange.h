/*
 * The state of an HTTP/1 request, and the input that arrives while it is in progress.
 */
#ifndef METASTORE_APID_HTTP_HTTP1_EXCHANGE_H
#define METASTORE_APID_HTTP_HTTP1_EXCHANGE_H

#include "apid/http/connection.h"
#include "apid/http/exchange.h"

/*
 * Limit on pipelined input that is read while a request is in progress. Beyond the limit, reading
 * stops and a disconnect is not detected.
 */
#define HTTP1_READ_AHEAD_BYTES_MAX 65536

/*
 * State of one request, allocated in the request's memory pool. The chunks of a streaming response
 * are sent one at a time, whenever libh2o calls on_proceed().
 *
 * The connection's protocol_state points to this struct from the call to http1_track() until the
 * request ends.
 */
struct http1_exchange {
    struct http_exchange base;
    h2o_req_t *request;
    /*
     * libh2o's original input buffer, which holds the current request. Set only while further input
     * is being read into a separate buffer; otherwise NULL.
     */
    h2o_buffer_t *request_buffer;
    h2o_generator_t generator;
    bool detects_disconnect;
    bool has_begun;
    /* True while the first chunk in the send queue is being written to the socket. */
    bool is_sending;
    bool has_ended;
    bool client_disconnected; /* The client has closed the connection. */
};

/* Returns the connection on which the request arrived. */
static inline struct http_connection *http1_connection_of(h2o_req_t *request)
{
    return request->conn->callbacks->get_socket(request->conn)->on_close.data;
}

/*
 * Links a request to its connection, and arranges for cleanup when the request ends. A request that
 * gets its complete response immediately does not need this function.
 */
void http1_track(struct http1_exchange *exchange);

/*
 * Keeps reading from the socket while a request is being handled. New data goes into a separate
 * buffer, because growing the original buffer could move it and invalidate the request's pointers
 * into it.
 */
void http1_start_read_ahead(struct http1_exchange *exchange, h2o_socket_cb on_read);

#endif
