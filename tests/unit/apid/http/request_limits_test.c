/*
 * Tests that clients that stall in the middle of a request use bounded memory and do not affect
 * other requests.
 */
#include "tests/unit/apid/api_fixture.h"
#include "tests/unit/apid/http/wall_clock.h"

#define STALLED_COUNT 16
/*
 * Number of bytes that each stalled client sends. The total for all clients is twice the memory
 * limit for request bodies.
 */
#define STALLED_BYTES (FIXTURE_BODIES_MAX / 8)

static char stalled_body[STALLED_BYTES];

static void send_bytes(int fd, const char *bytes, size_t left)
{
    while (left > 0) {
        ssize_t sent = send(fd, bytes, left, MSG_NOSIGNAL);

        if (sent < 0) {
            cr_assert_eq(errno, EAGAIN, "send: %s", strerror(errno));
            fixture_run_once();
            continue;
        }
        bytes += sent;
        left -= (size_t)sent;
    }
}

static bool has_response(int fd)
{
    char byte;

    return recv(fd, &byte, 1, MSG_PEEK) == 1;
}

static int start_stalled_put(const char *framing)
{
    int fd = fixture_connect(fixture.port);

    fixture_send(fd, "PUT /stalled HTTP/1.1\r\nHost: x\r\n");
    fixture_send(fd, framing);
    send_bytes(fd, stalled_body, sizeof(stalled_body));
    return fd;
}

static void expect_stalled_are_rejected(const char *framing)
{
    const struct ms_instant start = ms_clock_now();
    int fds[STALLED_COUNT];
    int small;
    size_t rejected = 0;

    fixture_start(1000);
    small = fixture_connect(fixture.port);
    fixture_send(small, "PUT /health HTTP/1.1\r\nHost: x\r\nContent-Length: 10\r\n\r\n01234");
    for (size_t i = 0; i < STALLED_COUNT; i++) {
        fds[i] = start_stalled_put(framing);
    }
    while (rejected < STALLED_COUNT / 2) {
        cr_assert_lt(ms_clock_elapsed_ms(start, ms_clock_now()), FIXTURE_TIMEOUT_MS,
                     "only %zu requests were rejected", rejected);
        fixture_run_once();
        rejected = 0;
        for (size_t i = 0; i < STALLED_COUNT; i++) {
            rejected += has_response(fds[i]);
        }
    }
    for (size_t i = 0; i < STALLED_COUNT; i++) {
        if (has_response(fds[i])) {
            const char *response = fixture_receive(fds[i], false);

            fixture_expect_start(response, "HTTP/1.1 503 Service Unavailable\r\n");
            fixture_expect_part(response, "connection: close\r\n");
            fixture_expect_part(response, "retry-after: 1\r\n");
            fixture_expect_part(response, "\"code\":503}");
            (void)shutdown(fds[i], SHUT_WR);
            cr_assert(fixture_is_closed(fds[i]));
        }
        (void)close(fds[i]);
    }
    /* A client with a small request is not affected. */
    fixture_expect_start(fixture_request(small, "56789"), "HTTP/1.1 405");
    (void)close(small);
}

Test(request_limits, stalled_bodies_get_503)
{
    expect_stalled_are_rejected("Content-Length: 1000000\r\n\r\n");
}

Test(request_limits, stalled_chunked_bodies_get_503)
{
    expect_stalled_are_rejected("Transfer-Encoding: chunked\r\n\r\nfffff\r\n");
}

Test(request_limits, stalled_headers_get_503)
{
    memset(stalled_body, 'h', sizeof(stalled_body));
    expect_stalled_are_rejected("X-Long: ");
}

/*
 * Slowly arriving request bodies can use up to half of the memory limit. If they use more, the
 * server rejects just enough of those requests to bring their usage back to half of the limit.
 */
Test(request_limits, slow_bodies_are_limited_to_half_of_the_memory)
{
    enum {
        SLOW_COUNT = 6
    };
    const struct ms_instant start = ms_clock_now();
    int fds[SLOW_COUNT];
    size_t rejected = 0;

    fixture_start(1000);
    for (size_t i = 0; i < SLOW_COUNT; i++) {
        fds[i] = start_stalled_put("Content-Length: 1000000\r\n\r\n");
    }
    while (rejected == 0) {
        cr_assert_lt(ms_clock_elapsed_ms(start, ms_clock_now()), FIXTURE_TIMEOUT_MS);
        fixture_run_once();
        for (size_t i = 0; i < SLOW_COUNT; i++) {
            rejected += has_response(fds[i]);
        }
    }
    cr_assert_geq(ms_clock_elapsed_ms(start, ms_clock_now()), 900,
                  "requests must not count as slow before about one second");
    cr_assert_leq(rejected, 3);
    for (size_t i = 0; i < SLOW_COUNT; i++) {
        (void)close(fds[i]);
    }
}

/*
 * Idle time between requests does not make a request count as slow. Neither the idle timeout nor
 * the request timeout depends on the wall clock.
 */
Test(request_limits, slow_requests_get_408_despite_wall_clock_jumps)
{
    static const char request[] = "GET /livez HTTP/1.1\r\nHost: x\r\n\r\n";
    /*
     * The clock jumps backward, then forward, then to 1970 (as on a machine without a clock
     * battery), and finally back to the correct time.
     */
    const int64_t steps_s[] = {-3600, -7200, 40000000, 60 - time(NULL), 0};
    const char *response;
    int idle;
    int slow;

    fixture.arrival_timeout_ms = 50;
    fixture_start(1000);
    idle = fixture_connect(fixture.port);
    fixture_expect_start(fixture_request(idle, request), "HTTP/1.1 200");
    for (size_t i = 0; i < sizeof(steps_s) / sizeof(steps_s[0]); i++) {
        slow = fixture_connect(fixture.port);
        fixture_send(slow, "PUT /a HTTP/1.1\r\nHost: x\r\nContent-Length: 2\r\n\r\nv");
        fixture_run_once();
        wall_step_s = steps_s[i];
        response = fixture_receive(slow, false);
        fixture_expect_start(response, "HTTP/1.1 408 Request Timeout\r\n");
        fixture_expect_part(response, "connection: close\r\n");
        (void)close(slow);
        fixture_expect_start(fixture_request(idle, request), "HTTP/1.1 200");
    }
    (void)close(idle);
}

Test(request_limits, idle_timeout_closes_the_connection)
{
    int fd;

    fixture.idle_timeout_ms = 50;
    fixture_start(1000);
    fd = fixture_connect(fixture.port);
    fixture_expect_start(fixture_request(fd, "GET /livez HTTP/1.1\r\nHost: x\r\n\r\n"),
                         "HTTP/1.1 200");
    cr_assert(fixture_is_closed(fd));
    (void)close(fd);
}

static void send_frame(int fd, uint8_t type, uint8_t flags, uint8_t stream, const void *payload,
                       size_t len_bytes)
{
    const char header[9] = {
        (char)(len_bytes >> 16), (char)(len_bytes >> 8), (char)len_bytes, (char)type, (char)flags,
        [8] = (char)stream};

    send_bytes(fd, header, sizeof(header));
    send_bytes(fd, payload, len_bytes);
}

/*
 * This test builds raw HTTP/2 frames. See section 6 of RFC 9113 for the frame types and flags, and
 * section 6 of RFC 7541 for the header encoding.
 */
static void expect_stalled_streams_get(struct ms_bytes head, struct ms_bytes response)
{
    static char responses[FIXTURE_RESPONSE_MAX];
    const struct ms_instant start = ms_clock_now();
    const size_t frame_bytes = 16384;
    size_t len_bytes = 0;
    int fd;

    fixture_start(1000);
    fd = fixture_connect(fixture.port);
    fixture_send(fd, "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n");
    send_frame(fd, 4, 0, 0, "", 0);
    for (uint8_t stream = 1; stream < 2 * STALLED_COUNT; stream += 2) {
        send_frame(fd, 1, 4, stream, ms_bytes_chars(head), head.len_bytes);
        send_frame(fd, 0, 0, stream, "\0\0\x0f\0\0", 5); /* The prefix of a long gRPC message. */
        for (size_t sent = 0; sent < STALLED_BYTES; sent += frame_bytes) {
            send_frame(fd, 0, 0, stream, stalled_body, frame_bytes);
        }
    }
    while (memmem(responses, len_bytes, response.data, response.len_bytes) == NULL) {
        ssize_t got = recv(fd, responses + len_bytes, sizeof(responses) - len_bytes, 0);

        cr_assert_lt(ms_clock_elapsed_ms(start, ms_clock_now()), FIXTURE_TIMEOUT_MS);
        cr_assert_neq(got, 0, "connection ended");
        len_bytes += got > 0 ? (size_t)got : 0;
        fixture_run_once();
    }
    /* Further data for a rejected stream must not disturb the server. */
    send_frame(fd, 0, 1, 1, stalled_body, frame_bytes);
    (void)close(fd);
    fd = fixture_connect(fixture.port);
    fixture_expect_start(fixture_request(fd, "GET /livez HTTP/1.1\r\nHost: x\r\n\r\n"),
                         "HTTP/1.1 200");
    (void)close(fd);
}

Test(request_limits, stalled_streams_get_503)
{
    /* The fields are :method, :scheme, :authority and :path. */
    expect_stalled_streams_get(MS_BYTES_LITERAL("\x02\x03PUT\x86\x01\x01x\x04\x02/a"),
                               MS_BYTES_LITERAL("\003503"));
}

/* The field "grpc-status: 8", with its name in Huffman code. */
#define EXHAUSTED MS_BYTES_LITERAL("\x88\x9a\xca\xc8\xb2\x12\x34\xda\x8f\0018")
#define GRPC_CALL(length, path) \
    MS_BYTES_LITERAL("\x83\x86\x01\x01x\x04" length path "\x0f\x10\020application/grpc")

Test(request_limits, a_stalled_grpc_call_gets_a_grpc_status)
{
    expect_stalled_streams_get(GRPC_CALL("\024", "/etcdserverpb.KV/Put"), EXHAUSTED);
}

Test(request_limits, a_stalled_grpc_stream_gets_a_grpc_status)
{
    expect_stalled_streams_get(GRPC_CALL("\031", "/etcdserverpb.Watch/Watch"), EXHAUSTED);
}

Test(request_limits, monitoring_clients_cannot_use_up_the_connections)
{
    uint16_t port;
    int fds[80]; /* More than the fixture's connection limit. */

    fixture_start(FIXTURE_TIMEOUT_MS);
    cr_assert_eq(http_listen_as(fixture.apid.http, fixture_listener(&port), MS_LISTENER_PLAIN,
                                MS_LISTENER_METRICS),
                 MS_OK);
    for (size_t i = 0; i < sizeof(fds) / sizeof(fds[0]); i++) {
        fds[i] = fixture_connect(port);
        fixture_send(fds[i], "GET /metr");
        fixture_run_once();
        cr_assert_lt(http_connections(fixture.apid.http), 16);
    }
    for (size_t i = 0; i < sizeof(fds) / sizeof(fds[0]); i++) {
        (void)close(fds[i]);
    }
}
