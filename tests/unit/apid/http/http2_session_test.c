/*
 * Tests when the server acknowledges a PING, and the bandwidth probe of gRPC's Go client in
 * particular.
 */
#include "tests/unit/apid/http/http2_fixture.h"

static const uint8_t probe[] = {2, 4, 16, 16, 9, 14, 7, 7};
static struct http2_client client;

static void on_request(void *ctx, struct http_exchange *exchange, const struct request_input *input)
{
    static char body[40000];

    (void)ctx;
    memset(body, 'x', sizeof(body));
    http_respond(exchange,
                 &(struct response){.status = 200,
                                    .type = RESPONSE_TEXT,
                                    .body = body,
                                    .body_bytes = ms_bytes_equal_text(input->target, "/large")
                                                      ? sizeof(body)
                                                      : 0});
}

static void set_up(void)
{
    http2_server_start(&(struct http_options){.body_max = 1000,
                                              .bodies_max = 1 << 20,
                                              .responses_max = 1 << 20,
                                              .connections_max = 4,
                                              .streams_max = 100,
                                              .arrival_timeout_ms = 10000,
                                              .idle_timeout_ms = 60000,
                                              .on_request = on_request});
    http2_client_start(&client, NULL, 0);
}

static void clean_up(void)
{
    http2_client_end(&client);
}

TestSuite(http2_session, .init = set_up, .fini = clean_up);

/* Sends a PING and a request. Returns the number of acknowledgments up to the response. */
static unsigned ping_and_get(const uint8_t *payload, const char *path)
{
    cr_assert_eq(nghttp2_submit_ping(client.session, NGHTTP2_FLAG_NONE, payload), 0);
    (void)http2_request(&client, "GET", path, false);
    http2_expect(&client, "[:status=200 ]");
    (void)http2_request(&client, "GET", "/", false);
    client.log_bytes = 0;
    http2_expect(&client, "[:status=200 ]end");
    return client.ping_acks;
}

Test(http2_session, other_pings_are_acknowledged_at_once_and_after_a_waiting_probe)
{
    cr_assert_eq(ping_and_get(NULL, "/"), 1);
    cr_assert_eq(ping_and_get(probe, "/"), 1);
    cr_assert_eq(ping_and_get(NULL, "/"), 3);
}

Test(http2_session, a_probe_is_acknowledged_with_enough_data_or_after_a_while)
{
    const struct ms_instant began = ms_clock_now();

    cr_assert_eq(ping_and_get(probe, "/"), 0);
    while (client.ping_acks == 0) {
        cr_assert_lt(ms_clock_elapsed_ms(began, ms_clock_now()), FIXTURE_TIMEOUT_MS);
        http2_run_once(&client);
    }
    cr_assert_eq(ping_and_get(probe, "/large"), 2);
}
