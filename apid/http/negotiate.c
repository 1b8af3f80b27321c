/*
 * Detects whether a new connection uses HTTP/1 or HTTP/2.
 *
 * With TLS, ALPN selects the protocol. Without TLS, an HTTP/2 client starts with the connection
 * preface, which is not a valid HTTP/1 request (prior knowledge, RFC 9113 3.3). Upgrading from
 * HTTP/1 to HTTP/2 is not supported: RFC 9113 deprecates it, and an upgrade would let requests
 * bypass a proxy's inspection.
 *
 * A listener may accept connections both with and without TLS. The first byte then tells them
 * apart, because no HTTP request starts like a TLS handshake.
 */
#include "apid/http/negotiate.h"

#include <string.h>

#include <nghttp2/nghttp2.h>

#include "apid/http/handshakes.h"
#include "apid/http/http1.h"
#include "apid/http/http2.h"
#include "apid/http/tls.h"
#include "apid/http/websocket.h"

static const char preface[] = NGHTTP2_CLIENT_MAGIC;

static void serve_http1(struct http_connection *connection)
{
    connection->is_negotiating = false;
    http1_start(connection);
}

static void serve_http2(struct http_connection *connection)
{
    connection->is_negotiating = false;
    connection->protocol = &http2_protocol;
    http2_start(connection);
}

static void on_handshake(h2o_socket_t *socket, const char *error)
{
    struct http_connection *connection = socket->data;
    h2o_iovec_t protocol;

    if (!http_tls_finish_handshake(connection, error)) {
        h2o_socket_close(socket);
        return;
    }
    protocol = h2o_socket_ssl_get_selected_protocol(socket);
    if (h2o_memis(protocol.base, protocol.len, H2O_STRLIT("h2"))) {
        serve_http2(connection);
    } else {
        serve_http1(connection);
    }
}

/* Starts the TLS handshake. libh2o passes any bytes that have already arrived to OpenSSL. */
static void start_tls(struct http_connection *connection)
{
    const struct http_tls *tls = &connection->server->tls;
    struct sockaddr_storage address;

    connection->tls = connection->is_monitoring && !connection->server->options.verifies_monitoring
                          ? tls->monitoring
                          : tls->api;
    SSL_CTX_up_ref(connection->tls);
    /*
     * Make libh2o cache the client's address now, for later log messages. The address can no
     * longer be queried once the client has reset the connection.
     */
    (void)h2o_socket_getpeername(connection->socket, (struct sockaddr *)&address);
    h2o_socket_ssl_handshake(connection->socket, connection->tls, NULL, on_handshake);
}

/*
 * Selects HTTP/1 as soon as the input differs from the HTTP/2 preface, or HTTP/2 once the entire
 * preface has arrived.
 */
static void on_first_bytes(h2o_socket_t *socket, const char *error)
{
    struct http_connection *connection = socket->data;
    size_t len_bytes = socket->input->size;

    if (error != NULL) {
        h2o_socket_close(socket);
        return;
    }
    if (connection->may_use_tls && len_bytes > 0 && socket->input->bytes[0] == SSL3_RT_HANDSHAKE) {
        h2o_socket_read_stop(socket);
        start_tls(connection);
        return;
    }
    if (len_bytes > NGHTTP2_CLIENT_MAGIC_LEN) {
        len_bytes = NGHTTP2_CLIENT_MAGIC_LEN;
    }
    if (memcmp(socket->input->bytes, preface, len_bytes) != 0) {
        serve_http1(connection);
    } else if (len_bytes == NGHTTP2_CLIENT_MAGIC_LEN) {
        serve_http2(connection);
    }
}

void http_protocols_init(struct http_server *server)
{
    server->protocols[0] = &http1_protocol;
    server->protocols[1] = &http2_protocol;
    server->protocols[2] = &websocket_protocol;
    http1_setup(server);
}

void http_negotiate(struct http_connection *connection)
{
    connection->socket->data = connection;
    if (connection->may_be_plain) {
        h2o_socket_read_start(connection->socket, on_first_bytes);
    } else {
        start_tls(connection);
    }
    if (connection->may_use_tls) {
        handshakes_add(connection);
    }
}
