/*
 * Tests HTTP/1 on the wire: headers, keep-alive, pipelining, and the errors that libh2o generates.
 */
#include "apid/http/http.h"

#include "apid/http/request_limits.h"
#include "tests/unit/apid/api_fixture.h"

static void expect_start(const char *response, const char *start)
{
    cr_assert_eq(strncmp(response, start, strlen(start)), 0, "%s", response);
}

static void expect_part(const char *response, const char *part)
{
    cr_assert_not_null(strcasestr(response, part), "no %s in: %s", part, response);
}

Test(http, status_endpoints_share_a_keep_alive_connection)
{
    const char *response;
    int fd;

    fixture_start(1000);
    fixture_status(1, 0);
    fd = fixture_connect(fixture.port);
    response = fixture_request(fd, "GET /version HTTP/1.1\r\nHost: x\r\n\r\n");
    expect_start(response, "HTTP/1.1 200 OK\r\n");
    expect_part(response, "content-type: application/json\r\n");
    expect_part(response, "\r\nServer: metastore\r\n");
    expect_part(response, "{\"metastore\":\"" MS_VERSION "\"");
    response = fixture_request(fd, "GET /health?serializable=true HTTP/1.1\r\nHost: x\r\n\r\n");
    expect_start(response, "HTTP/1.1 200 OK\r\n");
    expect_part(response, "\r\n\r\n{\"health\":\"true\"}");
    response = fixture_request(fd, "GET /livez HTTP/1.1\r\nHost: x\r\n\r\n");
    expect_part(response, "\r\n\r\nok\n");
    response = fixture_request(fd, "GET /readyz HTTP/1.1\r\nHost: x\r\n\r\n");
    expect_start(response, "HTTP/1.1 503 Service Unavailable\r\n");
    expect_part(response, "retry-after: 1\r\n");
    response = fixture_request(fd, "GET /metrics HTTP/1.1\r\nHost: x\r\n\r\n");
    expect_part(response, "content-type: text/plain; version=0.0.4");
    expect_part(response, "metastore_http_requests_total{route=\"health\",code=\"503\"} 1\n");
    (void)close(fd);
}

static size_t other_worker_connections;

static size_t fewest_connections(void *ctx)
{
    (void)ctx;
    return other_worker_connections;
}

Test(http, connections_are_left_to_a_worker_that_has_fewer_unless_it_takes_none)
{
    enum {
        CLIENTS = 12
    };
    int fds[CLIENTS];

    fixture.fewest_connections = fewest_connections;
    fixture_start(1000);
    for (size_t i = 0; i < CLIENTS; i++) {
        fds[i] = fixture_connect(fixture.port);
    }
    for (size_t others = 0; others < CLIENTS / 2; others++) {
        other_worker_connections = others;
        while (http_connections(fixture.apid.http) <= others) {
            fixture_run_once();
        }
        fixture_run_once();
        fixture_run_once();
        cr_assert_eq(http_connections(fixture.apid.http), others + 1);
    }
    expect_start(fixture_request(fds[CLIENTS - 1], "GET /livez HTTP/1.1\r\nHost: x\r\n\r\n"),
                 "HTTP/1.1 200");
    for (size_t i = 0; i < CLIENTS; i++) {
        (void)close(fds[i]);
    }
}

Test(http, head_has_content_length_and_no_body)
{
    const char *response;
    int fd;

    fixture_start(1000);
    fd = fixture_connect(fixture.port);
    response = fixture_request(fd, "HEAD /livez HTTP/1.1\r\nHost: x\r\n\r\n");
    expect_part(response, "content-length: 3\r\n");
    cr_assert_str_eq(strstr(response, "\r\n\r\n"), "\r\n\r\n");
    response = fixture_request(fd, "GET /livez HTTP/1.1\r\nHost: x\r\n\r\n");
    expect_start(response, "HTTP/1.1 200");
    (void)close(fd);
}

Test(http, pipelined_responses_are_in_order)
{
    static char request[4096];
    unsigned responses = 0;
    int fd;

    fixture_start(1000);
    for (int i = 0; i < 20; i++) {
        strcat(request, "GET /livez HTTP/1.1\r\nHost: x\r\n\r\n");
    }
    strcat(request, "GET /version HTTP/1.1\r\nHost: x\r\nConnection: close\r\n\r\n");
    fd = fixture_connect(fixture.port);
    fixture_send(fd, request);
    for (struct ms_instant start = ms_clock_now();
         ms_clock_elapsed_ms(start, ms_clock_now()) < FIXTURE_TIMEOUT_MS;) {
        static char text[FIXTURE_RESPONSE_MAX];
        static size_t len_bytes;
        ssize_t got = recv(fd, text + len_bytes, sizeof(text) - 1 - len_bytes, 0);

        if (got == 0) {
            for (const char *at = text; (at = strstr(at, "HTTP/1.1 200")) != NULL; at++) {
                responses++;
            }
            cr_assert_not_null(strstr(text, "\"metastore\""));
            break;
        }
        if (got > 0) {
            len_bytes += (size_t)got;
        } else {
            fixture_run_once();
        }
    }
    cr_assert_eq(responses, 21);
    (void)close(fd);
}

/*
 * A second request arrives while the first is pending, and does not fit into the connection's input
 * buffer. The buffer must not be reallocated. It still holds the first request, which apid needs if
 * it has to resend the proposal.
 */
Test(http, read_ahead_preserves_the_pending_request)
{
    static char next[20000];
    struct ms_command command;
    int fd;

    fixture_start(FIXTURE_TIMEOUT_MS);
    fd = fixture_connect(fixture.port);
    fixture_start_put(fd, "/first", "v");
    (void)fixture_expect_proposal("/first", &command);
    (void)snprintf(next, sizeof(next), "DELETE /second HTTP/1.1\r\nHost: x\r\nX: %019000d\r\n\r\n",
                   0);
    fixture_send(fd, next);
    cr_assert_eq(shutdown(fd, SHUT_WR), 0);
    fixture_run_once();
    fixture_link_raftd();
    fixture_apply(fixture_expect_proposal("/first", &command), MS_RESULT_OK, 2);
    expect_part(fixture_receive(fd, false), "etag: \"2\"");
    fixture_apply(fixture_expect_proposal("/second", &command), MS_RESULT_OK, 3);
    expect_start(fixture_receive(fd, false), "HTTP/1.1 204");
    cr_assert(fixture_is_closed(fd));
    (void)close(fd);
}

Test(http, a_pipeline_is_read_no_faster_than_it_is_served)
{
    static const char request[] = "DELETE /a HTTP/1.1\r\nHost: x\r\n\r\n";
    const size_t request_bytes = sizeof(request) - 1;
    const int buffer_bytes = 65536;
    struct ms_command command;
    size_t sent_bytes = 0;
    int fd;

    fixture_start(FIXTURE_TIMEOUT_MS);
    fd = fixture_connect(fixture.port);
    cr_assert_eq(setsockopt(fd, SOL_SOCKET, SO_SNDBUF, &buffer_bytes, sizeof(buffer_bytes)), 0);
    for (uint64_t revision = 2; revision < 100; revision++) {
        for (ssize_t sent = 0; sent >= 0;) {
            size_t at;

            sent_bytes += (size_t)sent;
            at = sent_bytes % request_bytes;
            sent = send(fd, request + at, request_bytes - at, MSG_NOSIGNAL);
        }
        fixture_apply(fixture_expect_proposal("/a", &command), MS_RESULT_OK, revision);
        expect_start(fixture_receive(fd, false), "HTTP/1.1 204");
    }
    cr_assert_lt(sent_bytes, 2 << 20, "the server accepted %zu bytes", sent_bytes);
    (void)close(fd);
}

Test(http, an_encoded_value_is_rejected)
{
    struct ms_command command;
    int fd;

    fixture_start(FIXTURE_TIMEOUT_MS);
    fd = fixture_connect(fixture.port);
    expect_start(
        fixture_request(fd, "PUT /a HTTP/1.1\r\nHost: x\r\nContent-Encoding: gzip\r\n\r\n"),
        "HTTP/1.1 400");
    fixture_send(fd, "PUT /b HTTP/1.1\r\nHost: x\r\nContent-Encoding: Identity\r\n\r\n");
    (void)fixture_expect_proposal("/b", &command);
    (void)close(fd);
}

/*
 * The server ignores an upgrade to HTTP/2, because later requests could otherwise bypass a proxy
 * that inspects only HTTP/1.
 */
Test(http, upgrade_to_http2_is_ignored)
{
    const char *response;
    int fd;

    fixture_start(1000);
    fd = fixture_connect(fixture.port);
    response = fixture_request(
        fd, "GET /livez HTTP/1.1\r\nHost: x\r\nConnection: Upgrade, HTTP2-Settings\r\n"
            "Upgrade: h2c\r\nHTTP2-Settings: AAMAAABkAAQAAP__\r\n\r\n");
    expect_start(response, "HTTP/1.1 200 OK\r\n");
    (void)close(fd);
}

Test(http, errors_are_json)
{
    const char *response;
    int fd;

    fixture_start(1000);
    fd = fixture_connect(fixture.port);
    response = fixture_request(fd, "GET /a%zz HTTP/1.1\r\nHost: x\r\n\r\n");
    expect_start(response, "HTTP/1.1 400 Bad Request\r\n");
    expect_part(response, "content-type: application/json\r\n");
    expect_part(response, "\"code\":400}");
    response = fixture_request(fd, "POST /a HTTP/1.1\r\nHost: x\r\n\r\n");
    expect_start(response, "HTTP/1.1 405 Method Not Allowed\r\n");
    expect_part(response, "allow: GET, HEAD, PUT, PATCH, DELETE\r\n");
    response = fixture_request(fd, "GET /ui/x HTTP/1.1\r\nHost: x\r\n\r\n");
    expect_start(response, "HTTP/1.1 404 Not Found\r\n");
    (void)close(fd);
}

Test(http, long_keys_get_414)
{
    char *request = malloc(70000);
    const char *response;
    int fd;

    fixture_start(1000);
    fd = fixture_connect(fixture.port);
    strcpy(request, "PUT /");
    memset(request + 5, 'k', 60000);
    strcpy(request + 60005, " HTTP/1.1\r\nHost: x\r\nContent-Length: 1\r\n\r\nv");
    response = fixture_request(fd, request);
    expect_start(response, "HTTP/1.1 414 URI Too Long\r\n");
    expect_part(response, "\"code\":414}");
    free(request);
    (void)close(fd);
}

Test(http, client_receives_413_for_a_large_body)
{
    /* This body is too large for the server to read completely. */
    const size_t body_bytes = 8 << 20;
    char *request = malloc(body_bytes + 256);
    const char *response;
    int header_bytes;
    int fd;

    fixture_start(1000);
    fd = fixture_connect(fixture.port);
    header_bytes =
        sprintf(request, "PUT /a HTTP/1.1\r\nHost: x\r\nContent-Length: %zu\r\n\r\n", body_bytes);
    memset(request + header_bytes, 'v', body_bytes);
    request[(size_t)header_bytes + body_bytes] = '\0';
    /*
     * The server rejects the oversized body, but still reads and discards all of it before closing
     * the connection.
     */
    fixture_send(fd, request);
    response = fixture_receive(fd, false);
    expect_start(response, "HTTP/1.1 413 Content Too Large\r\n");
    expect_part(response, "content-type: application/json\r\n");
    expect_part(response, "connection: close\r\n");
    expect_part(response, "\"code\":413}");
    (void)shutdown(fd, SHUT_WR);
    cr_assert(fixture_is_closed(fd));
    (void)close(fd);
    free(request);
}

Test(http, body_limit_is_exact)
{
    char request[FIXTURE_BODY_MAX + 256];
    const char *response;
    int fd;

    fixture_start(1000);
    fd = fixture_connect(fixture.port);
    for (size_t body_bytes = FIXTURE_BODY_MAX; body_bytes <= FIXTURE_BODY_MAX + 1; body_bytes++) {
        int header_bytes =
            sprintf(request, "PUT /%s HTTP/1.1\r\nHost: x\r\nContent-Length: %zu\r\n\r\n",
                    body_bytes == FIXTURE_BODY_MAX ? "v3/x" : "a", body_bytes);

        memset(request + header_bytes, 'v', body_bytes);
        request[(size_t)header_bytes + body_bytes] = '\0';
        response = fixture_request(fd, request);
        expect_start(response, body_bytes == FIXTURE_BODY_MAX ? "HTTP/1.1 404" : "HTTP/1.1 413");
    }
    (void)close(fd);
}

Test(http, broken_chunks_get_400)
{
    const char *response;
    int fd;

    fixture_start(1000);
    fd = fixture_connect(fixture.port);
    response =
        fixture_request(fd, "PUT /a HTTP/1.1\r\nHost: x\r\nTransfer-Encoding: chunked\r\n\r\n"
                            "zz\r\n");
    expect_start(response, "HTTP/1.1 400 Bad Request\r\n");
    expect_part(response, "\"code\":400}");
    (void)close(fd);
}

/*
 * The bytes after a request with ambiguous framing could be its body or another request, so the
 * server must not process them.
 */
Test(http, ambiguous_framing_gets_400_and_closes_the_connection)
{
    static const char *const requests[] = {
        "PUT /a HTTP/1.1\r\nHost: x\r\nContent-Length: 4\r\nTransfer-Encoding: chunked\r\n\r\n"
        "0\r\n\r\nGET /livez HTTP/1.1\r\nHost: x\r\n\r\n",
        "PUT /a HTTP/1.1\r\nTransfer-Encoding: chunked\r\nContent-Length: 4\r\nHost: x\r\n\r\n"
        "3\r\nabc\r\n0\r\n\r\nGET /livez HTTP/1.1\r\nHost: x\r\n\r\n",
        "PUT /a HTTP/1.1\r\nHost: x\r\nContent-Length: 3\r\nContent-Length: 4\r\n\r\nabc"
        "GET /livez HTTP/1.1\r\nHost: x\r\n\r\n",
        "GET /livez HTTP/1.1\r\n\r\nGET /livez HTTP/1.1\r\nHost: x\r\n\r\n",
        "GET /livez HTTP/1.1\r\nHost: x\r\nHost: y\r\n\r\n",
        "PUT /a HTTP/1.0\r\nConnection: keep-alive\r\nTransfer-Encoding: chunked\r\n\r\n"
        "0\r\n\r\n",
    };

    fixture_start(1000);
    for (size_t i = 0; i < sizeof(requests) / sizeof(requests[0]); i++) {
        int fd = fixture_connect(fixture.port);
        const char *response = fixture_request(fd, requests[i]);

        expect_start(response, "HTTP/1.1 400 Bad Request\r\n");
        expect_part(response, "connection: close\r\n");
        expect_part(response, "\"code\":400}");
        cr_assert_null(strstr(response + 1, "HTTP/1.1"), "unexpected second response: %s",
                       response);
        (void)shutdown(fd, SHUT_WR);
        cr_assert(fixture_is_closed(fd), "request %zu", i);
        (void)close(fd);
    }
}

/* Every request on a connection is checked for an ambiguous body length, not only the first. */
Test(http, framing_is_checked_for_every_request)
{
    int fd;

    fixture_start(1000);
    fd = fixture_connect(fixture.port);
    expect_start(fixture_request(fd, "\r\nGET /livez HTTP/1.1\r\nHost: x\r\n\r\n"), "HTTP/1.1 200");
    expect_start(fixture_request(fd, "GET /livez HTTP/1.1\r\nHost: x\r\nContent-Length: 9\r\n\r\n"
                                     "Host: y\r\n"),
                 "HTTP/1.1 200");
    expect_start(fixture_request(fd, "POST /a HTTP/1.1\r\nHost: x\r\nTransfer-Encoding: chunked\r\n"
                                     "\r\n3\r\nabc\r\n0\r\n\r\n"),
                 "HTTP/1.1 405");
    expect_start(fixture_request(fd, "GET /livez HTTP/1.1\r\nHost: x\r\n\r\n"), "HTTP/1.1 200");
    expect_start(fixture_request(fd, "GET /livez HTTP/1.1\r\nHost: x\r\nHost: x\r\n\r\n"),
                 "HTTP/1.1 400");
    (void)close(fd);
}

/* Covers requests that client libraries do not send but that RFC 9112 specifies. */
Test(http, unusual_requests_follow_rfc_9112)
{
    static const struct {
        const char *request;
        const char *start;
    } rows[] = {
        {"GET /livez HTTP/1.1\nHost: x\n\n", "HTTP/1.1 200"},                   /* RFC 9112 2.2 */
        {"GET http://other/livez HTTP/1.1\r\nHost: x\r\n\r\n", "HTTP/1.1 200"}, /* RFC 9112 3.2.2 */
        {"GET  /livez HTTP/1.1\r\nHost: x\r\n\r\n", "HTTP/1.1 400"},            /* RFC 9112 3 */
        {"GET /livez HTTP/1.1\r\nHost : x\r\n\r\n", "HTTP/1.1 400"},            /* RFC 9112 5.1 */
        {"GET /livez HTTP/1.1\r\nHost: x\r\nA: b\r\n c\r\n\r\n", "HTTP/1.1 400"}, /* RFC 9112 5.2 */
        {"GET /livez HTTP/1.1\r\nHost: x\r\nA: b\rc\r\n\r\n", "HTTP/1.1 400"},
        {"GET /v3/\xd0\xba%2F%00 HTTP/1.1\r\nHost: x\r\n\r\n", "HTTP/1.1 404"},
        {"PUT /v3/ HTTP/1.1\r\nHost: x\r\nTransfer-Encoding: Chunked\r\n\r\n"
         "1;a=\"b\"\r\nx\r\n0\r\nTrailer: y\r\n\r\n",
         "HTTP/1.1 404"}, /* RFC 9112 7.1 */
        {"PUT /v3/ HTTP/1.1\r\nHost: x\r\nTransfer-Encoding: chunked, chunked\r\n\r\n",
         "HTTP/1.1 400"},
        {"PUT /v3/ HTTP/1.1\r\nHost: x\r\nContent-Length: +1\r\n\r\nx", "HTTP/1.1 400"},
        {"PUT /v3/ HTTP/1.1\r\nHost: x\r\nContent-Length: 1, 1\r\n\r\nx", "HTTP/1.1 400"},
        {"PUT /v3/ HTTP/1.1\r\nHost: x\r\nExpect: 100-continue\r\nContent-Length: 1\r\n\r\n",
         "HTTP/1.1 100"},
        {"PUT /v3/ HTTP/1.1\r\nHost: x\r\nExpect: more\r\nContent-Length: 1\r\n\r\n",
         "HTTP/1.1 417"},
    };

    fixture_start(1000);
    for (size_t i = 0; i < sizeof(rows) / sizeof(rows[0]); i++) {
        int fd = fixture_connect(fixture.port);

        expect_start(fixture_request(fd, rows[i].request), rows[i].start);
        (void)close(fd);
    }
}

Test(http, garbage_closes_only_its_own_connection)
{
    static const char *const garbage[] = {"\x16\x03\x01\x02", "GET\r\n\r\n", "\r\n\r\n\r\n\r\n\r\n",
                                          "GET / HTTP/9.9\r\n\r\n", "PRI * HTTP/2.0\r\n\r\nxx"};
    int fd;

    fixture_start(1000);
    for (size_t i = 0; i < sizeof(garbage) / sizeof(garbage[0]); i++) {
        fd = fixture_connect(fixture.port);
        fixture_send(fd, garbage[i]);
        (void)shutdown(fd, SHUT_WR);
        cr_assert(fixture_is_closed(fd), "garbage %zu", i);
        (void)close(fd);
    }
    fd = fixture_connect(fixture.port);
    expect_start(fixture_request(fd, "GET /livez HTTP/1.1\r\nHost: x\r\n\r\n"), "HTTP/1.1 200");
    (void)close(fd);
}

Test(http, connections_over_the_limit_wait_in_the_backlog)
{
    int fds[65];

    fixture_start(1000);
    for (size_t i = 0; i < 65; i++) {
        fds[i] = fixture_connect(fixture.port);
        /* An incomplete request keeps the connection busy. */
        fixture_send(fds[i], "GET /livez HTTP/1.1\r\nHo");
    }
    expect_start(fixture_request(fds[63], "st: x\r\n\r\nG"), "HTTP/1.1 200");
    fixture_send(fds[64], "st: x\r\n\r\n");
    for (int i = 0; i < 20; i++) {
        fixture_run_once();
    }
    cr_assert_eq(http_connections(fixture.apid.http), 64);
    (void)close(fds[0]);
    expect_start(fixture_receive(fds[64], false), "HTTP/1.1 200");
    for (size_t i = 1; i < 65; i++) {
        (void)close(fds[i]);
    }
}

/* At the connection limit, the least recently used idle connections are closed. */
Test(http, idle_connections_are_closed_at_the_limit)
{
    int fds[65];

    fixture_start(1000);
    for (size_t i = 0; i < 65; i++) {
        fds[i] = fixture_connect(fixture.port);
        expect_start(fixture_request(fds[i], "GET /livez HTTP/1.1\r\nHost: x\r\n\r\n"),
                     "HTTP/1.1 200");
    }
    cr_assert(fixture_is_closed(fds[0]), "the least recently used connection must be closed");
    expect_start(fixture_request(fds[63], "GET /livez HTTP/1.1\r\nHost: x\r\n\r\n"),
                 "HTTP/1.1 200");
    for (size_t i = 0; i < 65; i++) {
        (void)close(fds[i]);
    }
}

Test(http, health_fails_if_storaged_never_starts_serving)
{
    static const char request[] = "GET /health?serializable=true HTTP/1.1\r\nHost: x\r\n\r\n";
    const struct ms_instant start = ms_clock_now();
    int fd;

    fixture_start(1000);
    fixture_status(1, 0);
    fixture.apid.rest.down_limit_ms = 100;
    fd = fixture_connect(fixture.port);
    do {
        cr_assert_lt(ms_clock_elapsed_ms(start, ms_clock_now()), FIXTURE_TIMEOUT_MS);
        fixture_link_storaged();
    } while (strstr(fixture_request(fd, request), "{\"health\":\"false\"}") == NULL);
    cr_assert_geq(ms_clock_elapsed_ms(start, ms_clock_now()), 100,
                  "a brief restart must not fail the health check");
    (void)close(fd);
}

Test(http, connection_with_unread_input_is_not_closed_as_idle)
{
    int fds[65];

    fixture_start(1000);
    for (size_t i = 0; i < 63; i++) {
        fds[i] = fixture_connect(fixture.port);
        expect_start(fixture_request(fds[i], "GET /livez HTTP/1.1\r\nHost: x\r\n\r\n"),
                     "HTTP/1.1 200");
    }
    /* Run the server's periodic check now, so that it marks the connections as idle. */
    http_request_limits_enforce(fixture.apid.http, fixture.apid.http->check_at);
    /*
     * The next three calls open two new connections and send data on an existing idle connection.
     * apid sees all three events in one event loop iteration, and handles the new connections
     * first.
     */
    fds[63] = fixture_connect(fixture.port);
    fds[64] = fixture_connect(fixture.port);
    cr_assert_eq(send(fds[0], "GET ", 4, 0), 4);
    cr_assert(fixture_is_closed(fds[1]));
    expect_start(fixture_request(fds[0], "/livez HTTP/1.1\r\nHost: x\r\n\r\n"), "HTTP/1.1 200");
    for (size_t i = 0; i < 65; i++) {
        (void)close(fds[i]);
    }
}

Test(http, drain_closes_idle_connections_and_listeners)
{
    struct sockaddr_in address = {.sin_family = AF_INET, .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
    const char *response;
    int idle;
    int busy;
    int late;

    fixture_start(1000);
    idle = fixture_connect(fixture.port);
    busy = fixture_connect(fixture.port);
    (void)fixture_request(idle, "GET /livez HTTP/1.1\r\nHost: x\r\n\r\n");
    (void)fixture_request(busy, "GET /livez HTTP/1.1\r\nHost: x\r\n\r\n");
    http_drain(fixture.apid.http);
    response = fixture_request(busy, "GET /livez HTTP/1.1\r\nHost: x\r\n\r\n");
    expect_part(response, "connection: close\r\n");
    cr_assert(fixture_is_closed(busy));
    http_close_idle(fixture.apid.http);
    cr_assert(fixture_is_closed(idle));
    cr_assert_eq(http_connections(fixture.apid.http), 0);
    address.sin_port = htons(fixture.port);
    late = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
    cr_assert_neq(connect(late, (struct sockaddr *)&address, sizeof(address)), 0);
    (void)close(late);
    (void)close(idle);
    (void)close(busy);
}
