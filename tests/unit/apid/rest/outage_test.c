/*
 * Tests how the REST API behaves while this member cannot serve current data.
 */
#include "tests/unit/apid/api_fixture.h"

#define WATCH "GET /a?watch=true HTTP/1.1\r\nHost: x\r\n\r\n"

/* Runs apid until it has sent `text` on fd. */
static void await_text(int fd, const char *text)
{
    const struct ms_instant start = ms_clock_now();
    char received[4096] = "";

    while (strstr(received, text) == NULL) {
        cr_assert_lt(ms_clock_elapsed_ms(start, ms_clock_now()), FIXTURE_TIMEOUT_MS, "%s",
                     received);
        fixture_run_once();
        (void)recv(fd, received, sizeof(received) - 1, MSG_PEEK);
    }
}

static void expect_response(const char *request, const char *status, const char *text)
{
    const int fd = fixture_connect(fixture.port);
    const char *response = fixture_request(fd, request);

    fixture_expect_start(response, status);
    cr_assert_not_null(strstr(response, text), "%s", response);
    (void)close(fd);
}

static void halt(enum ms_outage outage)
{
    const struct ms_store_space space = {.halt = outage};

    cr_assert_eq(ms_link_send(&fixture.storaged, MS_IPC_STORE_SPACE, &space), MS_OK);
    ms_link_flush(&fixture.storaged);
    fixture_run_once();
    cr_assert_eq(ms_status_page_outage(fixture.status_page), outage);
}

Test(rest_outage, watches_end_and_are_rejected_without_a_leader)
{
    static const struct ms_raft_status leaderless = {.self = 1, .leaderless_since_ns = 1};
    int fd;

    fixture_start(FIXTURE_TIMEOUT_MS);
    fixture_status(1, 1);
    fd = fixture_connect(fixture.port);
    fixture_send(fd, WATCH);
    while (http_open_exchanges(fixture.apid.http) == 0) {
        fixture_run_once();
    }
    ms_status_page_write(fixture.status_page, &leaderless, true);
    await_text(fd, "{\"error\":\"no leader\",\"code\":503}");
    expect_response(WATCH, "HTTP/1.1 503", "no leader");
    (void)close(fd);
}

Test(rest_outage, a_halted_member_says_why_it_does_not_serve)
{
    fixture_start(FIXTURE_TIMEOUT_MS);
    fixture_status(1, 1);
    halt(MS_OUTAGE_CORRUPT);
    expect_response("GET /readyz HTTP/1.1\r\nHost: x\r\n\r\n", "HTTP/1.1 503", "differs");
    expect_response("GET /health HTTP/1.1\r\nHost: x\r\n\r\n", "HTTP/1.1 503", "false");
    expect_response(WATCH, "HTTP/1.1 503", "differs");
    expect_response("GET /a?consistency=serializable HTTP/1.1\r\nHost: x\r\n\r\n", "HTTP/1.1 503",
                    "stopped serving");
    expect_response("DELETE /a HTTP/1.1\r\nHost: x\r\n\r\n", "HTTP/1.1 503", "stopped serving");
    halt(MS_OUTAGE_NONE);
    expect_response("GET /health?serializable=true HTTP/1.1\r\nHost: x\r\n\r\n", "HTTP/1.1 200",
                    "true");
}
