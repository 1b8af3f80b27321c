/*
 * Tests that long-lived streaming calls cannot crowd out other calls, and that they work behind a
 * proxy.
 */
#include "tests/unit/apid/http/http2_fixture.h"

#define WATCH      "/grpc.health.v1.Health/Watch"
#define KEEP_ALIVE "/etcdserverpb.Lease/LeaseKeepAlive"
#define REJECTED   "grpc-status=8 grpc-message=etcdserver: too many streams"

static struct http2_client client;

static void start(uint32_t streams_max)
{
    fixture.streams_max = streams_max;
    fixture_start(FIXTURE_TIMEOUT_MS);
    fixture_status(1, 1);
    http2_client_start(&client, NULL, 0);
    client.content_type = "application/grpc";
    client.timeout = "5M";
    client.run_server = fixture_run_once;
}

/* Starts a gRPC call with one empty request message. */
static int32_t call(const char *path)
{
    client.body = "\0\0\0\0\0";
    client.body_bytes = 5;
    return http2_request(&client, "POST", path, true);
}

static void wait_for_open_calls(size_t count)
{
    const struct ms_instant begun = ms_clock_now();

    while (http_open_exchanges(fixture.apid.http) != count) {
        cr_assert_lt(ms_clock_elapsed_ms(begun, ms_clock_now()), FIXTURE_TIMEOUT_MS,
                     "%zu calls are open, not %zu", http_open_exchanges(fixture.apid.http), count);
        cr_assert_eq(client.goaway_count, 0, "error %u with %zu open calls", client.goaway,
                     http_open_exchanges(fixture.apid.http));
        http2_run_once(&client);
        client.log_bytes = 0;
    }
    memset(client.log, 0, sizeof(client.log));
}

Test(streams, watches_leave_space_for_renewals_and_short_calls)
{
    start(8);
    for (size_t open = 1; open <= 6; open++) {
        (void)call(WATCH);
        wait_for_open_calls(open);
    }
    (void)call(WATCH);
    http2_expect(&client, REJECTED);
    (void)call("/v3lockpb.Lock/Lock");
    http2_expect(&client, REJECTED);
    client.content_type = "text/plain";
    (void)http2_request(&client, "GET", "/key?watch=true", false);
    http2_expect(&client, "see --max-concurrent-streams\",\"code\":503");

    client.content_type = "application/grpc";
    (void)call(KEEP_ALIVE);
    wait_for_open_calls(7);
    (void)call(KEEP_ALIVE);
    http2_expect(&client, REJECTED);
    (void)call("/etcdserverpb.KV/Put");
    http2_expect(&client, "key is not provided");

    cr_assert_eq(nghttp2_submit_rst_stream(client.session, 0, 1, NGHTTP2_CANCEL), 0);
    wait_for_open_calls(6);
    (void)call(KEEP_ALIVE);
    wait_for_open_calls(7);
}

Test(streams, a_client_may_cancel_all_its_watches_at_once)
{
    const size_t count = 1020;

    fixture.bodies_max = 16 << 20;
    start(2000);
    client.body = "";
    client.body_ends = false;
    for (size_t i = 0; i < count; i++) {
        (void)http2_request(&client, "POST", "/etcdserverpb.Watch/Watch", true);
    }
    wait_for_open_calls(count);
    client.body_ends = true;
    for (size_t i = 0; i < count; i++) {
        cr_assert_eq(
            nghttp2_submit_rst_stream(client.session, 0, (int32_t)(2 * i + 1), NGHTTP2_CANCEL), 0);
    }
    wait_for_open_calls(0);
    (void)call("/etcdserverpb.KV/Put");
    http2_expect(&client, "key is not provided");
    cr_assert_eq(client.goaway_count, 0);
}

/* Starts a JSON stream that has nothing to send, and returns the first bytes that it receives. */
static const char *idle_json_stream(const char *request)
{
    static char text[1024];
    const struct ms_instant begun = ms_clock_now();
    ssize_t got;
    int fd;

    fixture_start(FIXTURE_TIMEOUT_MS);
    fd = fixture_connect(fixture.port);
    fixture_send(fd, request);
    while ((got = recv(fd, text, sizeof(text) - 1, MSG_DONTWAIT)) <= 0) {
        cr_assert_lt(ms_clock_elapsed_ms(begun, ms_clock_now()), FIXTURE_TIMEOUT_MS);
        fixture.apid.v3.keepalive_at.ns = 0;
        fixture_run_once();
    }
    text[got] = '\0';
    return text;
}

Test(streams, an_idle_json_stream_keeps_nginx_alive_and_is_not_buffered)
{
    const char *text = idle_json_stream(
        "POST /v3/watch HTTP/1.0\r\nContent-Length: 21\r\n\r\n{\"create_request\":{}}");

    fixture_expect_part(text, "x-accel-buffering: no\r\n");
    fixture_expect_part(text, "\r\n\r\n ");
}

Test(streams, a_forwarding_header_identifies_a_proxy)
{
    fixture_expect_part(
        idle_json_stream("POST /v3/watch HTTP/1.1\r\nHost: x\r\nX-Forwarded-For: 10.0.0.1\r\n"
                         "Content-Length: 21\r\n\r\n{\"create_request\":{}}"),
        "\r\n\r\n1\r\n \r\n");
}
