/*
 * Fuzzes the HTTP/1 server and its WebSockets. All request state must be freed when the connection
 * closes.
 *
 * The first input byte selects whether a valid handshake comes first, whether the call streams,
 * whether the client reads, and the size of the pieces in which the rest of the input is sent.
 */
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

#include "apid/http/http.h"
#include "apid/http/private.h"

enum {
    HAS_HANDSHAKE = 1,
    STREAMS = 2,
    READS = 4,
    PIECE_SHIFT = 3
};

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static const struct response ok_response = {.status = 200, .type = RESPONSE_JSON};
static struct http_server *server;
static struct sockaddr_un address = {.sun_family = AF_UNIX};
static socklen_t address_bytes = sizeof(address);
static uint8_t mode;

static void require(bool holds)
{
    if (!holds) {
        abort();
    }
}

/* Echoes a message, and ends the call if it starts with a period. */
static size_t on_body(void *memory, const uint8_t *body, size_t len_bytes, bool is_last)
{
    struct http_exchange *exchange = *(struct http_exchange **)memory;

    (void)is_last;
    http_send(exchange, &ok_response, body, len_bytes);
    if (len_bytes > 0 && body[0] == '.') {
        http_end(exchange, &ok_response);
    }
    return len_bytes;
}

static void on_gone(void *memory)
{
    (void)memory;
}

static void on_request(void *ctx, struct http_exchange *exchange, const struct request_input *input)
{
    static const struct http_stream_events events = {.on_body = on_body, .on_gone = on_gone};
    const struct ms_bytes body =
        input->body.len_bytes > 0 ? input->body : http_credentials(exchange);
    struct response response = ok_response;

    (void)ctx;
    if (input->is_partial) {
        *(struct http_exchange **)http_stream(exchange, sizeof(struct http_exchange *), &events) =
            exchange;
        return;
    }
    response.body = body.data;
    response.body_bytes = body.len_bytes;
    http_respond(exchange, &response);
}

static bool wants_stream(void *ctx, const struct request_input *input)
{
    (void)ctx;
    return input->is_websocket && (mode & STREAMS) != 0;
}

static bool accepts_websocket(void *ctx, const struct http_exchange *exchange,
                              const struct request_input *input)
{
    (void)ctx;
    (void)exchange;
    (void)input;
    return true;
}

static void start(void)
{
    const struct http_options options = {.body_max = 256,
                                         .bodies_max = 1 << 16,
                                         .responses_max = 1 << 16,
                                         .connections_max = 16,
                                         .streams_max = 16,
                                         .arrival_timeout_ms = 10000,
                                         .idle_timeout_ms = 300000,
                                         .origins = "*",
                                         .on_request = on_request,
                                         .wants_stream = wants_stream,
                                         .accepts_websocket = accepts_websocket};
    const int fd = socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0);
    struct ms_err err;

    (void)signal(SIGPIPE, SIG_IGN);
    /* Binding without a name makes the kernel assign an address (autobind, see unix(7)). */
    require(fd >= 0 && bind(fd, (struct sockaddr *)&address, sizeof(address.sun_family)) == 0);
    require(getsockname(fd, (struct sockaddr *)&address, &address_bytes) == 0);
    require(listen(fd, 16) == 0);
    require(http_create(&options, &server, &err) == MS_OK);
    require(http_listen(server, fd, MS_LISTENER_PLAIN) == MS_OK);
}

static void exchange_bytes(int fd, const void *data, size_t len_bytes)
{
    char bytes[4096];

    (void)send(fd, data, len_bytes, MSG_DONTWAIT | MSG_NOSIGNAL);
    http_run(server, 0);
    while ((mode & READS) != 0 && recv(fd, bytes, sizeof(bytes), MSG_DONTWAIT) > 0) {
    }
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    static const char handshake[] =
        "GET / HTTP/1.1\r\nHost: x\r\nConnection: upgrade\r\nUpgrade: websocket\r\n"
        "Sec-WebSocket-Version: 13\r\nSec-WebSocket-Key: AAAAAAAAAAAAAAAAAAAAAA==\r\n\r\n";
    size_t piece_bytes;
    int fd;

    if (size < 1) {
        return 0;
    }
    if (server == NULL) {
        start();
    }
    mode = data[0];
    piece_bytes = 1 + (size_t)(mode >> PIECE_SHIFT) * (mode >> PIECE_SHIFT);
    fd = socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0);
    require(fd >= 0 && connect(fd, (struct sockaddr *)&address, address_bytes) == 0);
    exchange_bytes(fd, handshake, (mode & HAS_HANDSHAKE) != 0 ? strlen(handshake) : 0);
    for (size_t at = 1; at < size; at += piece_bytes) {
        exchange_bytes(fd, data + at, MIN(piece_bytes, size - at));
    }
    exchange_bytes(fd, "", 0);
    (void)close(fd);
    while (http_connections(server) > 0 || server->lingering_count > 0) {
        http_run(server, 0);
    }
    require(http_open_exchanges(server) == 0);
    require(server->responses.bytes == 0);
    require(server->growing_count == 0);
    return 0;
}
