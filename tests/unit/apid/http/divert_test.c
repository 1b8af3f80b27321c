/*
 * Tests what HTTP/2 clients see while the server diverts them.
 */
#include "common/v3/extensions.h"
#include "tests/unit/apid/http/http2_fixture.h"

#define IDLE_TIMEOUT_MS 2500
#define QUIET_MS        300 /* Several checks of the connections. */

static struct http2_client client;

static void on_request(void *, struct http_exchange *exchange, const struct request_input *)
{
    http_respond(exchange, &(struct response){.status = 200, .type = RESPONSE_TEXT, .body = ""});
}

static void set_up(void)
{
    http2_server_start(&(struct http_options){.body_max = 1000,
                                              .bodies_max = 1 << 20,
                                              .responses_max = 1 << 20,
                                              .connections_max = 4,
                                              .streams_max = 100,
                                              .arrival_timeout_ms = 10000,
                                              .idle_timeout_ms = IDLE_TIMEOUT_MS,
                                              .on_request = on_request});
    http_set_diverting(server, true);
    http2_client_start(&client, NULL, 0);
}

static void clean_up(void)
{
    http2_client_end(&client);
}

TestSuite(divert, .init = set_up, .fini = clean_up);

static bool has_handshake(void)
{
    return nghttp2_session_get_remote_settings(client.session,
                                               NGHTTP2_SETTINGS_MAX_HEADER_LIST_SIZE) != UINT32_MAX;
}

static bool has_goaway(void)
{
    return client.goaway_count > 0;
}

static bool is_closed(void)
{
    return client.closed;
}

/* Runs the client and the server until `event` has happened, for at most limit_ms. */
static bool happens_within(bool (*event)(void), uint64_t limit_ms)
{
    const struct ms_instant began = ms_clock_now();

    while (!event() && ms_clock_elapsed_ms(began, ms_clock_now()) < limit_ms) {
        http2_run_once(&client);
    }
    return event();
}

static void expect_service(void)
{
    (void)http2_request(&client, "GET", "/", false);
    http2_expect(&client, "[:status=200 ]");
    cr_assert_not(happens_within(has_goaway, QUIET_MS));
}

static void expect_silent_end(void)
{
    cr_assert(happens_within(is_closed, FIXTURE_TIMEOUT_MS));
    cr_assert_not(has_handshake());
    cr_assert_eq(http_connections(server), 0);
}

Test(divert, the_handshake_waits_until_the_server_serves)
{
    cr_assert_not(happens_within(has_handshake, 4 * QUIET_MS));
    http_set_diverting(server, false);
    cr_assert(happens_within(has_handshake, FIXTURE_TIMEOUT_MS));
    expect_service();
}

Test(divert, a_request_that_does_not_wait_for_the_handshake_is_served)
{
    cr_assert_not(happens_within(has_handshake, QUIET_MS));
    expect_service();
}

Test(divert, a_client_with_its_own_failover_is_served)
{
    const nghttp2_settings_entry setting = {V3_SETTING_OWN_FAILOVER, 1};

    cr_assert_eq(nghttp2_submit_settings(client.session, 0, &setting, 1), 0);
    cr_assert(happens_within(has_handshake, FIXTURE_TIMEOUT_MS));
    expect_service();
}

Test(divert, an_open_connection_is_asked_to_close_before_its_next_request)
{
    http_set_diverting(server, false);
    expect_service();
    http_set_diverting(server, true);
    http2_server_run_once();
    http2_run_once(&client);
    cr_assert(has_goaway());
    cr_assert_eq(client.goaway, NGHTTP2_NO_ERROR);
}

Test(divert, a_held_connection_ends_at_the_idle_timeout)
{
    expect_silent_end();
}

Test(divert, a_held_connection_ends_when_the_server_stops)
{
    cr_assert_not(happens_within(has_handshake, QUIET_MS));
    http_drain(server);
    cr_assert(happens_within(is_closed, QUIET_MS));
    expect_silent_end();
}

Test(divert, a_held_connection_ends_after_a_protocol_error)
{
    static const uint8_t data_without_stream[9] = {};

    cr_assert_not(happens_within(has_handshake, QUIET_MS));
    cr_assert_eq(send(client.fd, data_without_stream, 9, 0), 9);
    cr_assert(happens_within(is_closed, IDLE_TIMEOUT_MS / 2));
    expect_silent_end();
}
