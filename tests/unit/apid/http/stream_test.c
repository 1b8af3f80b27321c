/*
 * Tests streamed requests and responses, trailers and client disconnects, over HTTP/1 and HTTP/2.
 */
#include "tests/unit/apid/http/http2_fixture.h"
#include "tests/unit/apid/http/wall_clock.h"

#define COUNT_TO        5
#define CONNECTIONS_MAX 16

#define LARGE_BYTES 600000
#define LARGE_COUNT 5

struct call {
    struct http_exchange *exchange;
    unsigned count;
};

static const struct response headers = {.status = 200, .type = RESPONSE_JSON};
static const struct response_trailer ok_trailer = {.name = "x-code", .value = "0"};
static const struct response end = {.trailers = &ok_trailer, .trailer_count = 1};
static struct call *last_call;
static unsigned gone_count;
static unsigned large_count;
static bool is_echo_partial;
static uint64_t arrival_timeout_ms = 10000;
static size_t connections_max = CONNECTIONS_MAX;

/* Sends each complete line of the body back as a separate chunk. */
static size_t echo(void *memory, const uint8_t *body, size_t len_bytes, bool is_last)
{
    const struct call *call = memory;
    const uint8_t *line_end;
    size_t used_bytes = 0;

    while ((line_end = memchr(body + used_bytes, '\n', len_bytes - used_bytes)) != NULL) {
        size_t line_bytes = (size_t)(line_end + 1 - body) - used_bytes;

        http_send(call->exchange, &headers, body + used_bytes, line_bytes);
        used_bytes += line_bytes;
    }
    if (is_last) {
        http_end(call->exchange, &end);
    }
    return used_bytes;
}

static void send_next_digit(void *memory)
{
    struct call *call = memory;
    char digit = (char)('0' + ++call->count);

    if (call->count > COUNT_TO) {
        http_end(call->exchange, &end);
    } else {
        http_send(call->exchange, &headers, &digit, 1);
    }
}

static void on_gone(void *memory)
{
    (void)memory;
    gone_count++;
}

static void on_stalled(void *memory)
{
    const struct call *call = memory;

    http_send(call->exchange, &headers, "stalled", 7);
    http_end(call->exchange, &end);
}

static const struct http_stream_events stall_events = {.on_stalled = on_stalled,
                                                       .on_gone = on_gone};
static const struct http_stream_events echo_events = {.on_body = echo, .on_gone = on_gone};
static const struct http_stream_events wait_events = {.on_gone = on_gone};
static const struct http_stream_events count_events = {.on_sent = send_next_digit,
                                                       .on_gone = on_gone};

static struct call *start_call(struct http_exchange *exchange,
                               const struct http_stream_events *events)
{
    struct call *call = http_stream(exchange, sizeof(*call), events);

    call->exchange = exchange;
    last_call = call;
    return call;
}

static bool is_for(const struct request_input *input, const char *path)
{
    return input->target.len_bytes == strlen(path) &&
           memcmp(input->target.data, path, strlen(path)) == 0;
}

static bool wants_stream(void *ctx, const struct request_input *input)
{
    (void)ctx;
    return is_for(input, "/echo");
}

static void on_request(void *ctx, struct http_exchange *exchange, const struct request_input *input)
{
    static char large[LARGE_BYTES];
    struct response response = headers;

    (void)ctx;
    if (is_for(input, "/echo")) {
        is_echo_partial = input->is_partial;
        start_call(exchange, &echo_events);
        if (!input->is_partial) {
            (void)echo(last_call, input->body.data, input->body.len_bytes, true);
        }
    } else if (is_for(input, "/count")) {
        send_next_digit(start_call(exchange, &count_events));
    } else if (is_for(input, "/wait")) {
        start_call(exchange, &wait_events);
    } else if (is_for(input, "/stall")) {
        start_call(exchange, &stall_events);
    } else if (is_for(input, "/large")) {
        large_count++;
        response.body = large;
        response.body_bytes = sizeof(large);
        http_respond(exchange, &response);
    } else {
        /*
         * Send a complete response with trailers. The response has a body only if the request path
         * is /whole.
         */
        response.trailers = &ok_trailer;
        response.trailer_count = 1;
        if (is_for(input, "/whole")) {
            response.body = input->is_too_large ? "too large" : (const char *)input->body.data;
            response.body_bytes = input->is_too_large ? 9 : input->body.len_bytes;
            cr_assert_eq(input->timeout_ms, 3);
            cr_assert_eq(http_header(exchange, "x-word").len_bytes, 3);
            cr_assert_null(http_header(exchange, "x-other").data);
        }
        http_respond(exchange, &response);
    }
}

static void start(struct http2_client *client)
{
    const struct http_options options = {.body_max = 4096,
                                         .bodies_max = 1 << 20,
                                         .responses_max = 1 << 20,
                                         .connections_max = connections_max,
                                         .streams_max = 1000,
                                         .arrival_timeout_ms = arrival_timeout_ms,
                                         .idle_timeout_ms = 300000,
                                         .on_request = on_request,
                                         .wants_stream = wants_stream};

    http2_server_start(&options);
    if (client != NULL) {
        http2_client_start(client, NULL, 0);
    }
}

static void set_body(struct http2_client *client, const char *body, bool ends)
{
    client->body = body;
    client->body_bytes = strlen(body);
    client->body_ends = ends;
}

Test(stream, trailers_are_sent_with_and_without_a_body)
{
    struct http2_client client;

    start(&client);
    set_body(&client, "hello", true);
    (void)http2_request(&client, "POST", "/whole", true);
    http2_expect(&client, "[:status=200 ](hello)[x-code=0 ]end");
    (void)http2_request(&client, "GET", "/nothing", false);
    http2_expect(&client, "[:status=200 x-code=0 ]end");
    cr_assert_eq(http_open_exchanges(server), 0);
    http2_client_end(&client);
}

Test(stream, body_must_match_content_length)
{
    static const char *const wrong[] = {"4", "6", "x"};
    struct http2_client client;

    start(&client);
    for (size_t i = 0; i < sizeof(wrong) / sizeof(wrong[0]); i++) {
        set_body(&client, "hello", true);
        client.length = wrong[i];
        (void)http2_request(&client, "POST", "/whole", true);
        http2_expect(&client, "reset");
    }
    set_body(&client, "hello", true);
    client.length = "5";
    (void)http2_request(&client, "POST", "/whole", true);
    http2_expect(&client, "(hello)");
    http2_client_end(&client);
}

/*
 * Responses arrive before the request has ended, and a partial message is kept until the rest
 * arrives.
 */
Test(stream, both_directions_stream)
{
    struct http2_client client;
    int32_t id;

    start(&client);
    set_body(&client, "one\ntw", false);
    id = http2_request(&client, "POST", "/echo", true);
    http2_expect(&client, "[:status=200 x-accel-buffering=no ](one\n)");
    cr_assert(is_echo_partial);
    set_body(&client, "o\nthree\n", false);
    cr_assert_eq(nghttp2_session_resume_data(client.session, id), 0);
    http2_expect(&client, "(two\nthree\n)");
    set_body(&client, "", true);
    cr_assert_eq(nghttp2_session_resume_data(client.session, id), 0);
    http2_expect(&client, "[x-code=0 ]end");
    cr_assert_eq(gone_count, 0);
    http2_client_end(&client);
}

Test(stream, chunks_are_sent_in_order)
{
    struct http2_client client;

    start(&client);
    (void)http2_request(&client, "GET", "/count", false);
    http2_expect(&client, "[:status=200 x-accel-buffering=no ](12345)[x-code=0 ]end");
    http2_client_end(&client);
}

Test(stream, on_gone_reports_resets_and_disconnects)
{
    struct http2_client client;
    int32_t id;

    start(&client);
    id = http2_request(&client, "GET", "/wait", false);
    (void)http2_request(&client, "GET", "/wait", false);
    while (http_open_exchanges(server) < 2) {
        http2_run_once(&client);
    }
    cr_assert_eq(nghttp2_submit_rst_stream(client.session, 0, id, NGHTTP2_CANCEL), 0);
    while (gone_count < 1) {
        http2_run_once(&client);
    }
    http2_client_end(&client);
    while (gone_count < 2) {
        http_run(server, 1);
    }
    cr_assert_eq(http_open_exchanges(server), 0);
}

Test(stream, each_send_is_one_http1_chunk)
{
    int fd;
    const char *response;

    start(NULL);
    fd = fixture_connect(fixture.port);
    fixture_send(fd,
                 "GET /count HTTP/1.1\r\nHost: x\r\n\r\nGET /nothing HTTP/1.1\r\nHost: x\r\n\r\n");
    for (response = ""; strstr(response, "content-length: 0") == NULL &&
                        strstr(response, "Content-Length: 0") == NULL;) {
        static char text[4096];
        ssize_t got = recv(fd, text + strlen(text), sizeof(text) - 1 - strlen(text), 0);

        cr_assert_neq(got, 0, "connection closed after: %s", text);
        http_run(server, 1);
        response = text;
    }
    fixture_expect_part(response, "transfer-encoding: chunked\r\n");
    fixture_expect_part(
        response,
        "\r\n\r\n1\r\n1\r\n1\r\n2\r\n1\r\n3\r\n1\r\n4\r\n1\r\n5\r\n0\r\n\r\nHTTP/1.1 200");
    (void)close(fd);
}

/*
 * libh2o's timers use the wall clock, so they fire late if the clock is set back. Sending a
 * response must not depend on those timers.
 */
Test(stream, responses_are_sent_after_the_clock_is_set_back)
{
    struct http2_client client;

    start(&client);
    (void)http2_request(&client, "GET", "/wait", false);
    while (http_open_exchanges(server) == 0) {
        http2_run_once(&client);
    }
    wall_step_s = -3600;
    http_send(last_call->exchange, &headers, "event", 5);
    http2_expect(&client, "(event)");
    http2_client_end(&client);
}

/* At the connection limit, idle connections are closed so that new clients can connect. */
Test(stream, idle_http2_connections_are_closed_at_the_limit)
{
    struct http2_client client;
    int fds[CONNECTIONS_MAX];

    start(&client);
    (void)http2_request(&client, "GET", "/nothing", false);
    http2_expect(&client, "end");
    for (size_t i = 0; i < CONNECTIONS_MAX; i++) {
        fds[i] = fixture_connect(fixture.port);
        fixture_send(fds[i], "GET /busy");
    }
    while (!client.closed) {
        http2_run_once(&client);
    }
    cr_assert_eq(client.goaway_count, 1);
    http2_client_end(&client);
    for (size_t i = 0; i < CONNECTIONS_MAX; i++) {
        (void)close(fds[i]);
    }
}

static void await_text(int fd, const char *wanted)
{
    char text[1024] = "";

    while (strstr(text, wanted) == NULL) {
        size_t len_bytes = strlen(text);
        ssize_t got = recv(fd, text + len_bytes, sizeof(text) - 1 - len_bytes, 0);

        cr_assert_neq(got, 0, "connection closed after: %s", text);
        http_run(server, 1);
    }
}

/* A partial pipelined request does not time out while the previous response is still streaming. */
Test(stream, arrival_timeout_does_not_end_a_streaming_response)
{
    int fd;
    int slow;

    arrival_timeout_ms = 50;
    start(NULL);
    fd = fixture_connect(fixture.port);
    fixture_send(fd, "GET /wait HTTP/1.1\r\nHost: x\r\n\r\nGET /early");
    while (http_open_exchanges(server) == 0) {
        http_run(server, 1);
    }
    http_send(last_call->exchange, &headers, "one", 3);
    await_text(fd, "one");
    slow = fixture_connect(fixture.port);
    fixture_send(slow, "GET /slow");
    await_text(slow, "408");
    http_send(last_call->exchange, &headers, "two", 3);
    await_text(fd, "two");
    (void)close(slow);
    (void)close(fd);
}

/*
 * libh2o does not read from an HTTP/1.1 socket during a response, so apid must detect the
 * disconnect itself.
 */
Test(stream, on_gone_reports_http1_disconnects)
{
    char text[1024];
    int fd;

    start(NULL);
    fd = fixture_connect(fixture.port);
    fixture_send(fd, "GET /wait HTTP/1.1\r\nHost: x\r\n\r\n");
    while (http_open_exchanges(server) == 0) {
        http_run(server, 1);
    }
    http_send(last_call->exchange, &headers, "event", 5);
    while (recv(fd, text, sizeof(text), 0) <= 0) {
        http_run(server, 1);
    }
    (void)close(fd);
    while (gone_count == 0) {
        http_run(server, 1);
    }
    cr_assert_eq(http_open_exchanges(server), 0);
    cr_assert_eq(http_connections(server), 0);
}

/*
 * Opens a connection, sends `request`, and waits until the request handler has stored the request
 * in last_call.
 */
static int open_http1(const char *request)
{
    const size_t before = http_open_exchanges(server);
    const int fd = fixture_connect(fixture.port);

    fixture_send(fd, request);
    while (http_open_exchanges(server) == before) {
        http_run(server, 1);
    }
    return fd;
}

/* This test uses more connections than libh2o can handle in one poll for events. */
Test(stream, many_responses_can_start_between_two_iterations)
{
    enum {
        COUNT = 300
    };
    struct call *calls[COUNT];
    int fds[COUNT];

    connections_max = 2 * COUNT;
    start(NULL);
    for (size_t i = 0; i < COUNT; i++) {
        fds[i] = open_http1("GET /wait HTTP/1.1\r\nHost: x\r\n\r\n");
        calls[i] = last_call;
    }
    for (size_t i = 0; i < COUNT; i++) {
        http_send(calls[i]->exchange, &headers, "event", 5);
    }
    http_run(server, 0);
    for (size_t i = 0; i < COUNT; i++) {
        (void)close(fds[i]);
    }
    while (gone_count < COUNT) {
        http_run(server, 1);
    }
}

Test(stream, stalled_http1_stream_ends_with_a_final_message)
{
    static const char last[] = "\r\n7\r\nstalled\r\n0\r\n\r\n";
    static char text[20 * LARGE_BYTES];
    size_t len_bytes = 0;
    ssize_t got;
    int fd;

    start(NULL);
    fd = open_http1("GET /stall HTTP/1.1\r\nHost: x\r\nConnection: close\r\n\r\n");
    for (size_t sent = 0; sent < sizeof(text); sent += LARGE_BYTES) {
        http_send(last_call->exchange, &headers, text, LARGE_BYTES);
    }
    while (http_open_exchanges(server) > 0) {
        http_run(server, 1);
    }
    while ((got = recv(fd, text + len_bytes, sizeof(text) - len_bytes, 0)) != 0) {
        len_bytes += got > 0 ? (size_t)got : 0;
        http_run(server, 1);
    }
    cr_assert_lt(len_bytes, sizeof(text), "queued chunks must be dropped");
    cr_assert_str_eq(text + len_bytes - strlen(last), last);
    (void)close(fd);
}

/*
 * During a graceful shutdown (drain), clients receive GOAWAY, requests in flight are served, and
 * open streaming calls can finish.
 */
Test(stream, drain_fails_no_request)
{
    struct http2_client client;

    start(&client);
    (void)http2_request(&client, "GET", "/wait", false);
    while (http_open_exchanges(server) == 0) {
        http2_run_once(&client);
    }
    http_drain(server);
    /* The client has not received the GOAWAY yet. */
    (void)http2_request(&client, "GET", "/nothing", false);
    http2_expect(&client, "[:status=200 x-code=0 ]end");
    while (client.goaway_count < 2) {
        http2_run_once(&client);
    }
    cr_assert_eq(client.goaway, NGHTTP2_NO_ERROR);
    cr_assert_not(client.closed);
    http_respond(last_call->exchange, &(struct response){.status = 200});
    http2_expect(&client, "[:status=200 ]end");
    while (!client.closed) {
        http2_run_once(&client);
    }
    http2_client_end(&client);
}

/*
 * At shutdown, the server resets the stream of an incomplete request, so that the client can retry
 * the request on another member.
 */
Test(stream, drain_resets_an_incomplete_request)
{
    struct http2_client client;

    start(&client);
    set_body(&client, "half", false);
    (void)http2_request(&client, "POST", "/whole", true);
    (void)http2_request(&client, "GET", "/nothing", false);
    /* This response proves that the earlier, incomplete request has arrived too. */
    http2_expect(&client, "[:status=200 x-code=0 ]end");
    http_drain(server);
    http_close_idle(server);
    http2_expect(&client, "reset");
    while (!client.closed) {
        http2_run_once(&client);
    }
    http2_client_end(&client);
}

/*
 * While the client's flow control window is closed, the server cannot send its responses. The
 * server then delays the client's later requests.
 */
Test(stream, closed_windows_hold_back_requests)
{
    static const nghttp2_settings_entry closed = {NGHTTP2_SETTINGS_INITIAL_WINDOW_SIZE, 0};
    static const nghttp2_settings_entry open = {NGHTTP2_SETTINGS_INITIAL_WINDOW_SIZE, 65535};
    struct http2_client client;

    start(NULL);
    http2_client_start(&client, &closed, 1);
    for (int i = 0; i < LARGE_COUNT; i++) {
        (void)http2_request(&client, "GET", "/large", false);
    }
    while (large_count == 0) {
        http2_run_once(&client);
    }
    for (int i = 0; i < 10; i++) {
        http2_run_once(&client);
    }
    cr_assert_lt(large_count, LARGE_COUNT);
    cr_assert_eq(nghttp2_submit_settings(client.session, 0, &open, 1), 0);
    while (large_count < LARGE_COUNT) {
        http2_run_once(&client);
    }
    http2_client_end(&client);
}

/*
 * Some clients, such as nginx, disable the HPACK dynamic table. The server's responses must then
 * not refer to that table.
 */
Test(stream, header_table_size_zero_is_supported)
{
    static const nghttp2_settings_entry no_header_table = {NGHTTP2_SETTINGS_HEADER_TABLE_SIZE, 0};
    struct http2_client client;

    start(NULL);
    http2_client_start(&client, &no_header_table, 1);
    for (int i = 0; i < 3; i++) {
        (void)http2_request(&client, "GET", "/nothing", false);
        http2_expect(&client, "[:status=200 x-code=0 ]end");
    }
    http2_client_end(&client);
}
