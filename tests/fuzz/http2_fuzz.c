/*
 * Fuzzes the HTTP/2 server with arbitrary frames. The test's request handler responds immediately,
 * later, in chunks or never. All request state must be freed when the connection closes.
 *
 * The first input byte selects whether the client reads responses. Each following frame has one
 * byte each for type, flags, stream id and payload length, and then the payload.
 */
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

#include <nghttp2/nghttp2.h>

#include "apid/http/http.h"
#include "apid/http/private.h"

#define BODY_MAX           256
#define FRAME_HEADER_BYTES 9

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

struct call {
    struct http_exchange *exchange;
    struct ms_queue_node node;
    bool streams;
    bool has_sent;
};

static const struct response_trailer trailer = {.name = "grpc-status", .value = "0"};
static const struct response ok_response = {.status = 200, .type = RESPONSE_GRPC};
static struct http_server *server;
static struct sockaddr_un address;
static socklen_t address_bytes;
static struct ms_queue calls; /* Queue of the HTTP/2 requests that have no complete response yet. */
static unsigned request_count;

static void require(int holds)
{
    if (!holds) {
        abort();
    }
}

static void finish(struct call *call)
{
    struct response response = ok_response;

    response.trailers = &trailer;
    response.trailer_count = 1;
    response.body = "whole result";
    response.body_bytes = 12;
    ms_queue_remove(&call->node);
    if (call->has_sent) {
        http_end(call->exchange, &response);
    } else {
        http_respond(call->exchange, &response);
    }
}

static void send_chunk(struct call *call, const void *chunk, size_t len_bytes)
{
    call->has_sent = true;
    http_send(call->exchange, &ok_response, chunk, len_bytes);
}

/* Consumes the request body in multiples of two bytes and echoes it. */
static size_t on_body(void *memory, const uint8_t *body, size_t len_bytes, bool is_last)
{
    struct call *call = memory;
    size_t used_bytes = len_bytes / 2 * 2;

    if (used_bytes > 0) {
        send_chunk(call, body, used_bytes);
    }
    if (is_last) {
        finish(call);
    }
    return used_bytes;
}

static void on_sent(void *memory)
{
    struct call *call = memory;

    if (http_unsent(call->exchange) == 0 && request_count % 2 == 0) {
        finish(call);
    }
}

static void on_gone(void *memory)
{
    ms_queue_remove(&((struct call *)memory)->node);
}

static const struct http_stream_events events = {
    .on_body = on_body, .on_sent = on_sent, .on_gone = on_gone};

static bool wants_stream(void *ctx, const struct request_input *input)
{
    (void)ctx;
    (void)input;
    return request_count % 2 == 0;
}

static void on_request(void *ctx, struct http_exchange *exchange, const struct request_input *input)
{
    bool streams = input->is_partial || request_count % 3 == 0;
    struct call *call = streams ? http_stream(exchange, sizeof(*call), &events)
                                : http_attach(exchange, sizeof(*call), on_gone);

    (void)ctx;
    request_count++;
    call->exchange = exchange;
    call->streams = streams;
    ms_queue_append(&calls, &call->node);
    if (streams && !input->is_partial) {
        send_chunk(call, "piece", 5);
    } else if (!streams && request_count % 4 == 0) {
        finish(call);
    }
}

static void start(void)
{
    const struct http_options options = {.body_max = BODY_MAX,
                                         .bodies_max = 1 << 16,
                                         .responses_max = 1 << 16,
                                         .connections_max = 16,
                                         .streams_max = 1000,
                                         .arrival_timeout_ms = 10000,
                                         .idle_timeout_ms = 300000,
                                         .on_request = on_request,
                                         .wants_stream = wants_stream};
    int fd = socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0);
    struct ms_err err;

    (void)signal(SIGPIPE, SIG_IGN);
    ms_queue_init(&calls);
    address.sun_family = AF_UNIX;
    /* Binding without a name makes the kernel assign an address (autobind, see unix(7)). */
    require(bind(fd, (struct sockaddr *)&address, sizeof(address.sun_family)) == 0);
    address_bytes = sizeof(address);
    require(getsockname(fd, (struct sockaddr *)&address, &address_bytes) == 0);
    require(listen(fd, 16) == 0);
    require(http_create(&options, &server, &err) == MS_OK);
    require(http_listen(server, fd, MS_LISTENER_PLAIN) == MS_OK);
}

/*
 * Runs one event loop iteration. Then responds to the oldest pending request, unless its response
 * is being streamed.
 */
static void run_iteration(int fd, bool reads)
{
    char bytes[4096];

    http_run(server, 0);
    while (reads && recv(fd, bytes, sizeof(bytes), MSG_DONTWAIT) > 0) {
    }
    if (!ms_queue_is_empty(&calls)) {
        struct call *call = MS_CONTAINER_OF(ms_queue_first(&calls), struct call, node);

        if (!call->streams) {
            finish(call);
        }
    }
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    static const char greeting[] = NGHTTP2_CLIENT_MAGIC "\0\0\0\x04\0\0\0\0";
    const uint8_t *end = data + size;
    bool reads;
    int fd;

    if (size < 1) {
        return 0;
    }
    if (server == NULL) {
        start();
    }
    request_count = 0;
    reads = *data++ % 2 == 0;
    fd = socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0);
    require(connect(fd, (struct sockaddr *)&address, address_bytes) == 0);
    (void)send(fd, greeting, sizeof(greeting), 0);
    while (end - data >= 4) {
        uint8_t frame[FRAME_HEADER_BYTES + UINT8_MAX] = {0};
        size_t left_bytes = (size_t)(end - data) - 4;
        size_t len_bytes = data[3] < left_bytes ? data[3] : left_bytes;

        frame[2] = (uint8_t)len_bytes;
        frame[3] = data[0];
        frame[4] = data[1];
        frame[8] = data[2];
        memcpy(frame + FRAME_HEADER_BYTES, data + 4, len_bytes);
        (void)send(fd, frame, FRAME_HEADER_BYTES + len_bytes, MSG_DONTWAIT | MSG_NOSIGNAL);
        data += 4 + len_bytes;
        run_iteration(fd, reads);
    }
    run_iteration(fd, reads);
    (void)close(fd);
    while (http_connections(server) > 0) {
        http_run(server, 0);
    }
    require(http_open_exchanges(server) == 0);
    require(ms_queue_is_empty(&calls));
    require(server->responses.bytes == 0);
    require(server->header_bytes == 0);
    return 0;
}
