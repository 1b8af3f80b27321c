/*
 * Tests the pacing of TLS handshakes.
 */
#include "apid/http/handshakes.h"

#include <poll.h>

#include "apid/http/protocol.h"
#include "tests/support/pki.h"
#include "tests/support/tls_bundle.h"
#include "tests/unit/apid/api_fixture.h"

enum {
    CLIENTS = 4 * HANDSHAKES_TURNS_MAX
};

static struct http_server *server;
static SSL *clients[CLIENTS + 1];

static void connect_client(size_t number)
{
    static SSL_CTX *context;

    context = context != NULL ? context : SSL_CTX_new(TLS_client_method());
    clients[number] = SSL_new(context);
    SSL_set1_groups_list(clients[number], "X25519");
    SSL_set_fd(clients[number], fixture_connect(fixture.port));
}

static void wait_for_connections(size_t count)
{
    const struct ms_instant began = ms_clock_now();

    while (http_connections(server) != count) {
        cr_assert_lt(ms_clock_elapsed_ms(began, ms_clock_now()), FIXTURE_TIMEOUT_MS);
        fixture_run_once();
    }
}

/* Starts a server that has accepted all clients, none of which has sent anything. */
static void start_with(enum ms_listener_security security)
{
    const struct pki_identity own = pki_issue(NULL, "server", NULL);
    const struct test_credentials credentials = {
        .files = {[MS_TLS_CERT] = own.cert, [MS_TLS_KEY] = own.key}};

    fixture_start_tls(FIXTURE_TIMEOUT_MS, test_bundle_create(&credentials));
    server = fixture.apid.http;
    server->listeners[0].security = security;
    server->options.connections_max = CLIENTS + 2;
    server->options.arrival_timeout_ms = FIXTURE_TIMEOUT_MS;
    server->options.idle_timeout_ms = FIXTURE_TIMEOUT_MS;
    for (size_t i = 0; i < CLIENTS; i++) {
        connect_client(i);
        wait_for_connections(i + 1);
    }
}

static void start(void)
{
    start_with(MS_LISTENER_TLS);
}

static void wait_for_input(short events)
{
    MS_QUEUE_FOR_EACH(at, &server->connections, struct http_connection, node) {
        struct pollfd input = {.fd = h2o_socket_get_fd(at->socket), .events = events};

        cr_assert_eq(poll(&input, 1, FIXTURE_TIMEOUT_MS), 1);
    }
}

/* Sends the next flight of every client, and waits until the server's kernel has them all. */
static void send_flights(void)
{
    for (size_t i = 0; i < CLIENTS; i++) {
        struct pollfd input = {.fd = SSL_get_fd(clients[i]), .events = POLLIN};

        cr_assert(SSL_in_before(clients[i]) || poll(&input, 1, FIXTURE_TIMEOUT_MS) == 1);
        (void)SSL_connect(clients[i]);
    }
    wait_for_input(POLLIN);
}

/* Returns the number of flights that the server has processed. A handshake has two. */
static size_t flights_done(void)
{
    size_t count = 0;

    MS_QUEUE_FOR_EACH(at, &server->connections, struct http_connection, node) {
        count += (size_t)(at->tls_session != NULL) + (size_t)!at->is_negotiating;
    }
    return count;
}

Test(handshakes, each_iteration_processes_few_flights_and_the_loop_then_sleeps)
{
    start();
    for (size_t flight = 1; flight <= 2; flight++) {
        send_flights();
        fixture_run_once();
        cr_assert_lt(flights_done(), flight * CLIENTS);
        for (size_t done; (done = flights_done()) < flight * CLIENTS;) {
            fixture_run_once();
            cr_assert_gt(flights_done(), done);
            cr_assert_leq(flights_done(), done + HANDSHAKES_TURNS_MAX);
        }
        cr_assert_not(server->has_responded);
    }
}

Test(handshakes, a_long_iteration_gives_more_turns)
{
    start();
    send_flights();
    fixture_run_once();
    cr_assert_eq(flights_done(), 0);
    server->handshakes.pumped_at.ns -= 1000 * MS_CLOCK_NS_PER_MS;
    fixture_run_once();
    cr_assert_eq(flights_done(), 1);
    fixture_run_once();
    cr_assert_eq(flights_done(), 1 + HANDSHAKES_TURNS_MAX);
}

Test(handshakes, silent_and_slow_clients_do_not_block_a_new_one)
{
    start();
    for (size_t i = 0; i < CLIENTS / 2; i++) {
        fixture_send(SSL_get_fd(clients[i]), "\x16\x03\x01\x3f\xff"); /* Begins a long record. */
    }
    fixture_run_once();
    connect_client(CLIENTS);
    for (size_t iteration = 0; SSL_connect(clients[CLIENTS]) != 1; iteration++) {
        cr_assert_lt(iteration, 0x3fff);
        for (size_t i = 0; i < CLIENTS / 2; i++) {
            fixture_send(SSL_get_fd(clients[i]), "x");
        }
        fixture_run_once();
    }
    cr_assert_eq(http_connections(server), CLIENTS + 1);
}

Test(handshakes, the_rest_of_a_flight_starts_no_round)
{
    start();
    for (size_t part = 0; part < 2; part++) {
        for (size_t i = 0; i < CLIENTS; i++) {
            fixture_send(SSL_get_fd(clients[i]), part == 0 ? "\x16\x03\x01\x3f\xff" : "x");
        }
        wait_for_input(POLLIN);
        fixture_run_once();
        cr_assert_eq(server->handshakes.is_in_round, part == 0);
        while (server->has_responded) {
            fixture_run_once();
        }
    }
    cr_assert_eq(http_connections(server), CLIENTS);
}

static void assert_departed_clients_take_no_turn(void)
{
    send_flights();
    for (size_t i = 0; i < CLIENTS; i++) {
        cr_assert_eq(close(SSL_get_fd(clients[i])), 0);
    }
    wait_for_input(POLLRDHUP);
    fixture_run_once();
    cr_assert_eq(http_connections(server), 0);
}

Test(handshakes, a_client_that_has_given_up_takes_no_turn)
{
    start();
    assert_departed_clients_take_no_turn();
}

Test(handshakes, a_client_that_has_given_up_takes_no_turn_on_a_port_that_accepts_plain_text)
{
    start_with(MS_LISTENER_TLS | MS_LISTENER_PLAIN);
    assert_departed_clients_take_no_turn();
}

Test(handshakes, a_plain_request_gets_its_response_after_the_client_has_shut_down_its_side)
{
    static const char request[] = "GET /livez HTTP/1.1\r\nHost: h\r\n\r\n";
    struct pollfd response = {.events = POLLIN};
    char version[sizeof("HTTP/1.1")] = "";

    start_with(MS_LISTENER_TLS | MS_LISTENER_PLAIN);
    response.fd = SSL_get_fd(clients[0]);
    cr_assert_eq(write(response.fd, request, sizeof(request) - 1), sizeof(request) - 1);
    cr_assert_eq(shutdown(response.fd, SHUT_WR), 0);
    wait_for_connections(CLIENTS - 1);
    cr_assert_eq(poll(&response, 1, FIXTURE_TIMEOUT_MS), 1);
    cr_assert_eq(read(response.fd, version, sizeof(version) - 1), sizeof(version) - 1);
    cr_assert_str_eq(version, "HTTP/1.1");
}

Test(handshakes, an_evicted_connection_does_not_wait_for_its_turn)
{
    start();
    send_flights();
    fixture_run_once();
    for (size_t i = 0; i < CLIENTS; i++) {
        struct http_connection *first =
            MS_QUEUE_FIRST(&server->connections, struct http_connection, node);

        first->protocol->abort(first);
    }
    cr_assert_eq(http_connections(server), 0);
    connect_client(CLIENTS);
    wait_for_connections(1);
}
