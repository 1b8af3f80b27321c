/*
 * Tests the limit on unsent responses, and the eviction of the clients that do not read them.
 */
#include "apid/http/private.h"
#include "apid/http/protocol.h"
#include "tests/unit/apid/http/http2_fixture.h"

#define RESPONSES_MAX ((size_t)1 << 20)

static struct http_exchange *last_exchange;
static unsigned gone_count;

static void on_gone(void *memory)
{
    (void)memory;
    gone_count++;
}

static void on_request(void *ctx, struct http_exchange *exchange, const struct request_input *input)
{
    static const struct http_stream_events events = {.on_gone = on_gone};

    (void)ctx;
    (void)input;
    (void)http_stream(exchange, 1, &events);
    last_exchange = exchange;
}

static bool wants_stream(void *ctx, const struct request_input *input)
{
    (void)ctx;
    (void)input;
    return false;
}

/*
 * Opens a stream whose client has read nothing for a long time. The stream holds `unsent_bytes` of
 * unsent response data.
 */
static struct http_exchange *pause_reader(struct http2_client *client, size_t unsent_bytes)
{
    static const nghttp2_settings_entry closed = {NGHTTP2_SETTINGS_INITIAL_WINDOW_SIZE, 0};
    static const struct response headers = {.status = 200, .type = RESPONSE_JSON};
    static const char data[RESPONSES_MAX];

    last_exchange = NULL;
    http2_client_start(client, &closed, 1);
    (void)http2_request(client, "GET", "/stream", false);
    while (last_exchange == NULL) {
        http2_run_once(client);
    }
    http_send(last_exchange, &headers, data, unsent_bytes);
    http2_expect(client, ":status=200");
    last_exchange->connection->last_sent_at = (struct ms_instant){0};
    return last_exchange;
}

/*
 * All streaming responses share half of the server's limit on unsent data. A slow reader that uses
 * up this half blocks the other streams. The server must therefore close the slow reader's stream.
 */
Test(exchange, a_slow_reader_is_closed_once_it_blocks_other_streams)
{
    const struct http_options options = {.body_max = 4096,
                                         .bodies_max = 1 << 20,
                                         .responses_max = RESPONSES_MAX,
                                         .connections_max = 16,
                                         .streams_max = 1000,
                                         .arrival_timeout_ms = FIXTURE_TIMEOUT_MS,
                                         .idle_timeout_ms = FIXTURE_TIMEOUT_MS,
                                         .stall_timeout_ms = FIXTURE_TIMEOUT_MS,
                                         .on_request = on_request,
                                         .wants_stream = wants_stream};
    struct http2_client modest;
    struct http2_client greedy;
    struct http_exchange *kept;
    struct ms_instant start;
    size_t left_bytes;

    http2_server_start(&options);
    kept = pause_reader(&modest, 1000);
    (void)pause_reader(&greedy, RESPONSES_MAX / 8 * 3);
    left_bytes = RESPONSES_MAX / 2 - server->responses.bytes;

    cr_assert(http_streams_have_space(server, left_bytes));
    http2_server_run_once();
    cr_assert_eq(gone_count, 0);

    /* As after a long iteration of the event loop, which is not the client's fault. */
    server->polled_since = (struct ms_instant){0};
    cr_assert_not(http_streams_have_space(server, left_bytes + 1));
    http2_server_run_once();
    http2_server_run_once();
    cr_assert_eq(gone_count, 0);

    server->evicted_at = (struct ms_instant){0};
    cr_assert_not(http_streams_have_space(server, left_bytes + 1));
    start = ms_clock_now();
    while (gone_count == 0) {
        cr_assert_lt(ms_clock_elapsed_ms(start, ms_clock_now()), FIXTURE_TIMEOUT_MS / 4);
        http2_server_run_once();
    }
    cr_assert_eq(gone_count, 1);
    cr_assert_eq(http_unsent(kept), 1000, "a client within its share must keep its stream");
    cr_assert(http_streams_have_space(server, left_bytes + 1));
    http2_client_end(&greedy);
    http2_client_end(&modest);
}
