/*
 * The interface through which an API front end reads one request and responds to it.
 *
 * The interface is the same for HTTP/1.1, HTTP/2 and WebSockets, including streaming calls.
 */
#ifndef METASTORE_APID_HTTP_EXCHANGE_H
#define METASTORE_APID_HTTP_EXCHANGE_H

#include <stddef.h>
#include <stdint.h>
#include <sys/socket.h>

#include "apid/http/request.h"
#include "apid/http/response.h"

struct http_server;

/* A request and its response. It is valid until the response ends or the client disconnects. */
struct http_exchange;

/* Returns true if the request's connection can carry several requests at once, as in HTTP/2. */
bool http_is_multiplexed(const struct http_exchange *exchange);

/* Returns true if the request arrived on an MS_LISTENER_METRICS socket. */
bool http_is_monitoring(const struct http_exchange *exchange);

/* Returns true if the request arrived on an MS_LISTENER_HTTP socket. */
bool http_forbids_grpc(const struct http_exchange *exchange);

/*
 * Exempts the request's connection from the limits of untrusted.h until it closes. Call it when a
 * request comes from a user who has a role.
 */
void http_trust(struct http_exchange *exchange);

/*
 * Puts the request's connection into the group of a tenant, or into none if `group` is 0. A group
 * takes its turns as one, and cannot use up a limit of the server. A connection for which the group
 * has no space is closed.
 */
void http_set_group(struct http_exchange *exchange, uint32_t group);

/* Returns true if http_trust() has been called for the request's connection. */
bool http_is_trusted(const struct http_exchange *exchange);

/* Returns true if requests need credentials, and the request's connection is not trusted. */
bool http_is_limited(const struct http_exchange *exchange);

/*
 * Charges an untrusted connection for memory that the API front end holds for a decompressed or
 * decoded request. When it frees that memory, the front end must pass the negated amount.
 */
void http_add_decoded_bytes(struct http_exchange *exchange, ssize_t more_bytes);

/*
 * Returns true for a HEAD request. The response body is then never sent, even for an error (RFC
 * 9110 9.3.2).
 */
bool http_is_head(struct http_exchange *exchange);

/*
 * Returns the value of the first request header called `name`, which must be lowercase. The data
 * pointer is NULL if the header is absent. The value stays valid for as long as the request's
 * struct request_input does.
 */
struct ms_bytes http_header(struct http_exchange *exchange, const char *name);

/*
 * Returns the client's credentials. They come from the `token` header, which etcd's gRPC clients
 * send, or else from the Authorization header. Either header name may have the prefix
 * "grpc-metadata-".
 */
struct ms_bytes http_credentials(const struct http_exchange *exchange);

/*
 * Returns memory that lives as long as the request's connection, or NULL if memory is exhausted.
 * All calls for one connection return the same memory, and must pass the same size.
 */
void *http_attach_to_connection(struct http_exchange *exchange, size_t size_bytes);

/* Returns the result of http_attach_to_connection(), or NULL if it has not been called. */
void *http_attached_to_connection(const struct http_exchange *exchange);

/* If the request came through a Unix-domain socket, identifies its sender and returns true. */
bool http_client_process(const struct http_exchange *exchange, struct ucred *out);

/* Returns a small number that no other open connection has, or 0 if `exchange` is NULL. */
uint32_t http_connection_number(const struct http_exchange *exchange);

/* Returns the address from which the request came. */
struct http_address http_client_address(const struct http_exchange *exchange);

/*
 * Writes the client's complete socket address to dst, which must hold a struct sockaddr_in6. This
 * works even if the client has reset the connection. If the client does not use TCP, the address
 * family is AF_UNSPEC.
 */
void http_client_socket_address(const struct http_exchange *exchange, struct sockaddr *dst);

/* Returns the common name of the verified client certificate. It is empty if there is none. */
struct ms_bytes http_client_name(const struct http_exchange *exchange);

/* Returns the memo of the request's connection. */
struct http_client_memo *http_client_memo(const struct http_exchange *exchange);

/* Allocates memory from the request's pool. The memory is freed when the request ends. */
void *http_alloc(struct http_exchange *exchange, size_t size_bytes);

/*
 * Allocates zeroed state for a request whose response is deferred. The memory is freed when the
 * request ends. If the client cancels the request before the response, on_gone(memory) is called
 * first.
 *
 * A second call replaces the state and the callback. The earlier state stays allocated.
 */
void *http_attach(struct http_exchange *exchange, size_t size_bytes, void (*on_gone)(void *memory));

#define HTTP_EXEMPT_FACTOR 3

/*
 * Returns true if a response body of body_bytes fits within the memory limit for unsent responses.
 * Small responses always fit. One response at a time is exempt from the limit, if it is at most
 * HTTP_EXEMPT_FACTOR times as large. Thus a lone large response is sent, and displaces no other.
 *
 * If the body does not fit, this function also frees memory. It disconnects each client that has
 * stopped reading while a lot of data is waiting to be sent to it.
 */
bool http_has_space(struct http_exchange *exchange, size_t body_bytes);

/*
 * Returns true if more_bytes of streaming output can be queued. Streams may fill only half of the
 * memory limit for unsent responses. The other half is reserved for ordinary responses, because
 * streaming output can be postponed and ordinary responses cannot.
 */
bool http_streams_have_space(struct http_server *server, size_t more_bytes);

/*
 * Returns true if the streams of a group may produce more output. own_bytes is what the caller has
 * queued for that group, and total_bytes for all streams.
 */
bool http_group_has_space(const struct http_server *server, uint32_t group, size_t own_bytes,
                          size_t total_bytes);

/* Returns the size of the unsent responses that count toward their memory limit. */
size_t http_unsent_total(const struct http_server *server);

/* Sends a complete response and ends the exchange. For a HEAD request, the body is omitted. */
void http_respond(struct http_exchange *exchange, const struct response *response);

/* ---- streaming calls ---- */

/* Callbacks of a streaming call. `memory` is the pointer that http_stream() returned. */
struct http_stream_events {
    /*
     * Called when more of the request body has arrived, and at the end of the body. Used only if
     * the body is streamed (input->is_partial is true).
     *
     * `body` holds all bytes that have not been consumed yet. The callback returns how many of them
     * it consumed. The rest is passed to it again when more data arrives. The request fails if the
     * unconsumed bytes exceed the body size limit. On a WebSocket, `body` is one whole message,
     * which the callback must consume.
     */
    size_t (*on_body)(void *memory, const uint8_t *body, size_t len_bytes, bool is_last);
    /* Called when all queued response data has been passed on for transmission. May be NULL. */
    void (*on_sent)(void *memory);
    /*
     * Called when the client has read nothing for options.stall_timeout_ms. The server drops the
     * chunks that it has not started to send. The callback should end the streaming call with an
     * error.
     *
     * If this field is NULL, the call instead ends at the send timeout, without an error message.
     */
    void (*on_stalled)(void *memory);
    /*
     * Called when the server discards the unconsumed body, because memory is short. The callback
     * must end the call. If this field is NULL, the stream is reset instead.
     */
    void (*on_evicted)(void *memory);
    /* Called when the client resets the call or disconnects. The exchange is no longer valid. */
    void (*on_gone)(void *memory);
};

/*
 * Like http_attach(), for a call whose request or response body is streamed. `events` must stay
 * valid until the request ends.
 */
void *http_stream(struct http_exchange *exchange, size_t size_bytes,
                  const struct http_stream_events *events);

/*
 * Switches a request to a streamed response, so that later requests on the same connection no
 * longer wait for it. The request's state must have been allocated with http_attach().
 * events->on_body and events->on_gone are not used.
 */
void http_stream_response(struct http_exchange *exchange, const struct http_stream_events *events);

/*
 * How full a connection may be, in eighths of its stream and memory limits, and still accept a
 * long-lived call. For example, a new watch is accepted only below 6/8 of both limits. The rest is
 * reserved for more urgent calls.
 */
enum http_stream_share {
    HTTP_SHARE_WAITING = 6, /* Limit for watches, locks and other calls that wait for events. */
    HTTP_SHARE_RENEWAL = 7, /* Lease renewals. */
};

/*
 * Checks whether the connection can accept another long-lived call, and if so, extends its send
 * timeout. Call this function once, after http_stream().
 *
 * Returns false if the connection is too full or is being closed. The call must then be rejected.
 * `share` gives the threshold in eighths: with a share of 6, the connection is too full at 6/8 of
 * its stream limit or its memory limit.
 */
bool http_admit_long_lived(struct http_exchange *exchange, enum http_stream_share share);

/*
 * Returns true if the request appears to come from a reverse proxy. This matters because proxies
 * end responses that are idle for too long.
 */
bool http_is_proxied(struct http_exchange *exchange);

/*
 * Tells the server how many bytes of the request body the caller is still holding after receiving
 * them in on_body. These bytes count toward the memory limit for request bodies. The server sends
 * no HTTP/2 window updates for the stream until the caller reports 0 bytes.
 */
void http_set_retained_bytes(struct http_exchange *exchange, size_t retained_bytes);

/*
 * Makes the server call on_gone as soon as an HTTP/1.1 client disconnects. By default, the server
 * notices a disconnect only after it has sent the first response chunk. Use this function for a
 * streaming call that might wait a long time before it sends anything.
 */
void http_detect_disconnect(struct http_exchange *exchange);

/*
 * Copies a chunk of a streaming response and queues the copy. For the first chunk, the status and
 * headers in `headers` are sent as well. The body field of `headers` is ignored. A caller with a
 * lot of data should check http_unsent() and send the rest from its on_sent callback.
 */
void http_send(struct http_exchange *exchange, const struct response *headers, const void *chunk,
               size_t len_bytes);

/*
 * Allocates a buffer of capacity_bytes for a response chunk. The caller fills the buffer and passes
 * it to http_send_chunk().
 */
void *http_chunk_alloc(size_t capacity_bytes);

/*
 * Like http_send(), but without copying. Takes ownership of `buf`, which must come from
 * http_chunk_alloc(), and queues its first len_bytes.
 */
void http_send_chunk(struct http_exchange *exchange, const struct response *headers, void *buf,
                     size_t len_bytes);

/* Returns the number of bytes of a streaming response that are queued but not yet transmitted. */
size_t http_unsent(struct http_exchange *exchange);

/*
 * Ends a streaming response and its exchange. All fields of the `end` argument except the trailers
 * are ignored. If no chunk has been sent yet, use http_respond() instead.
 */
void http_end(struct http_exchange *exchange, const struct response *end);

/* Returns the size of the chunks that were queued for the response since the previous call. */
size_t http_take_streamed_bytes(struct http_exchange *exchange);

#endif
