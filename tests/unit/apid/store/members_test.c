/*
 * Tests membership changes from an HTTP client to raftd, including rejections, raftd crashes and
 * timeouts.
 */
#include "apid/store/store.h"

#include "tests/unit/apid/api_fixture.h"
#include "tests/unit/apid/memory_fixture.h"

static void start_add(int fd, const char *id, const char *url)
{
    char request[512];

    (void)snprintf(request, sizeof(request),
                   "POST /%s HTTP/1.1\r\nHost: x\r\nContent-Length: %zu\r\n\r\n%s", id, strlen(url),
                   url);
    fixture_send(fd, request);
}

/* Receives the next MEMBER_REQUEST and copies its payload to url. */
static struct ms_member_request receive_request(char *url, size_t url_bytes)
{
    struct ms_ipc_message message = fixture_message(&fixture.raftd, MS_IPC_MEMBER_REQUEST);
    struct ms_member_request request;

    memcpy(&request, message.body, sizeof(request));
    cr_assert_lt(message.payload_bytes, url_bytes);
    memcpy(url, message.payload, message.payload_bytes);
    url[message.payload_bytes] = '\0';
    ms_link_release(&fixture.raftd);
    cr_assert_gt(request.deadline_ns, ms_clock_now().ns);
    return request;
}

static void respond(uint64_t request, uint32_t code, const char *text)
{
    struct ms_member_response *body;
    void *fixed;
    void *payload;

    cr_assert_eq(
        ms_link_begin(&fixture.raftd, MS_IPC_MEMBER_RESPONSE, strlen(text), &fixed, &payload),
        MS_OK);
    body = fixed;
    body->request = request;
    body->code = code;
    memcpy(payload, text, strlen(text));
    ms_link_commit(&fixture.raftd);
    ms_link_flush(&fixture.raftd);
}

TestSuite(members, .fini = memory_remove);

/* The HTTP/2 preface, an empty SETTINGS frame, and a HEADERS frame for "DELETE /4". */
static const char delete_over_http2[] = "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n"
                                        "\0\0\0\4\0\0\0\0\0"
                                        "\0\0\x10\1\5\0\0\0\1"
                                        "\2\6DELETE\x86\4\2/4\1\1x";

/* Starts apid as the only member, with the key "/5". A membership change first reads the store. */
static void start_node(uint64_t timeout_ms)
{
    const struct ms_raft_status status = {
        .self = 1, .leader = 1, .sole_voter = 1, .member_count = 1};

    memory_create();
    (void)memory_put("/5", "v", 1);
    memory_close_writer();
    fixture_start(timeout_ms);
    ms_status_page_write(fixture.status_page, &status, true);
    fixture_open_store(1, 0);
}

Test(members, requests_reach_raftd_and_complete)
{
    struct ms_member_request request;
    char url[256];
    int fd;

    start_node(1000);
    fd = fixture_connect(fixture.port);
    start_add(fd, "4", "http://127.0.0.1:42379\n");
    request = receive_request(url, sizeof(url));
    cr_assert_eq(request.operation, MS_MEMBER_ADD_VOTER);
    cr_assert_eq(request.id, 4);
    cr_assert_str_eq(url, "http://127.0.0.1:42379");
    respond(request.request, MS_MEMBER_OK, "");
    fixture_expect_start(fixture_receive(fd, false), "HTTP/1.1 204");

    fixture_send(fd, "DELETE /4 HTTP/1.1\r\nHost: x\r\n\r\n");
    request = receive_request(url, sizeof(url));
    cr_assert_eq(request.operation, MS_MEMBER_REMOVE);
    cr_assert_eq(request.id, 4);
    cr_assert_str_eq(url, "");
    respond(request.request, MS_MEMBER_OK, "");
    fixture_expect_start(fixture_receive(fd, false), "HTTP/1.1 204");
    cr_assert_eq(fixture.apid.store->deadlines.count, 0);
    cr_assert_eq(fixture.apid.store->changes_count, 0);

    /* "/5" is also an existing key, so the request is ambiguous. */
    fixture_expect_start(fixture_request(fd, "DELETE /5 HTTP/1.1\r\nHost: x\r\n\r\n"),
                         "HTTP/1.1 409");
    (void)close(fd);
}

Test(members, rejections_map_to_http_status_with_reason)
{
    static const struct {
        uint32_t code;
        const char *start;
    } rows[] = {
        {MS_MEMBER_INVALID, "HTTP/1.1 400"},   {MS_MEMBER_NOT_FOUND, "HTTP/1.1 404"},
        {MS_MEMBER_CONFLICT, "HTTP/1.1 409"},  {MS_MEMBER_NOT_READY, "HTTP/1.1 409"},
        {MS_MEMBER_NO_LEADER, "HTTP/1.1 503"}, {MS_MEMBER_BUSY, "HTTP/1.1 503"},
        {MS_MEMBER_UNKNOWN, "HTTP/1.1 504"},   {12345, "HTTP/1.1 500"},
    };
    char url[256];
    int fd;

    start_node(1000);
    fd = fixture_connect(fixture.port);
    for (size_t i = 0; i < sizeof(rows) / sizeof(rows[0]); i++) {
        const char *response;

        start_add(fd, "7", "http://h:1");
        respond(receive_request(url, sizeof(url)).request, rows[i].code, "because of \"this\"");
        response = fixture_receive(fd, false);
        fixture_expect_start(response, rows[i].start);
        cr_assert_not_null(strstr(response, "{\"error\":\"because of \\\"this\\\"\",\"code\":"),
                           "%s", response);
        cr_assert_eq(strcasestr(response, "retry-after: 1") != NULL,
                     strstr(response, "503") != NULL);
    }
    (void)close(fd);
}

Test(members, invalid_request_is_not_sent_to_raftd)
{
    struct ms_ipc_message message;
    int fd;

    start_node(1000);
    fd = fixture_connect(fixture.port);
    start_add(fd, "4", "127.0.0.1:42379");
    fixture_expect_start(fixture_receive(fd, false), "HTTP/1.1 400");
    fixture_send(fd, "DELETE /0 HTTP/1.1\r\nHost: x\r\n\r\n");
    fixture_expect_start(fixture_receive(fd, false), "HTTP/1.1 400");
    cr_assert_eq(ms_link_receive(&fixture.raftd, &message), MS_EAGAIN);
    (void)close(fd);
}

/*
 * A membership request must not be resent after raftd dies. raftd might already have forwarded it
 * to the leader, so the change could be applied twice.
 */
Test(members, a_raftd_that_dies_leaves_the_outcome_unknown)
{
    const struct ms_control_peer_down down = {.role = MS_ROLE_RAFTD, .end = MS_END_KILLED};
    struct ms_ipc_message message;
    const char *response;
    char url[256];
    int fd;

    start_node(2000);
    fd = fixture_connect(fixture.port);
    start_add(fd, "3", "http://h:1");
    (void)receive_request(url, sizeof(url));
    store_on_peer_down(fixture.apid.store, &down);
    response = fixture_receive(fd, false);
    fixture_expect_start(response, "HTTP/1.1 504");
    cr_assert_not_null(strstr(response, "the outcome is unknown"), "%s", response);
    fixture_link_raftd();
    fixture_run_once();
    cr_assert_eq(ms_link_receive(&fixture.raftd, &message), MS_EAGAIN,
                 "the request must not be resent");
    (void)close(fd);
}

Test(members, unsent_change_waits_for_the_next_raftd)
{
    const struct ms_control_peer_down down = {.role = MS_ROLE_RAFTD, .end = MS_END_KILLED};
    char url[256];
    int fd;

    start_node(2000);
    store_on_peer_down(fixture.apid.store, &down);
    fd = fixture_connect(fixture.port);
    start_add(fd, "3", "http://h:1");
    fixture_wait_for(1);
    fixture_link_raftd();
    respond(receive_request(url, sizeof(url)).request, MS_MEMBER_OK, "");
    fixture_expect_start(fixture_receive(fd, false), "HTTP/1.1 204");
    (void)close(fd);
}

Test(members, a_deadline_leaves_the_outcome_unknown)
{
    struct ms_member_request request;
    const char *response;
    int fd;

    start_node(100);
    fd = fixture_connect(fixture.port);
    start_add(fd, "4", "http://h:1");
    /* receive_request() would fail if the short deadline had already passed. */
    memcpy(&request, fixture_message(&fixture.raftd, MS_IPC_MEMBER_REQUEST).body, sizeof(request));
    ms_link_release(&fixture.raftd);
    response = fixture_receive(fd, false);
    fixture_expect_start(response, "HTTP/1.1 504");
    cr_assert_not_null(strstr(response, "the outcome is unknown"), "%s", response);
    /* This response arrives after the client's request has already timed out. */
    respond(request.request, MS_MEMBER_OK, "");
    respond(0, MS_MEMBER_OK, "");
    fixture_run_once();
    cr_assert_eq(fixture.apid.store->changes_count, 0);
    (void)close(fd);
}

Test(members, pending_changes_are_limited)
{
    char url[256];
    int fds[STORE_MEMBER_CHANGES_MAX];
    int fd;

    start_node(2000);
    for (size_t i = 0; i < STORE_MEMBER_CHANGES_MAX; i++) {
        fds[i] = fixture_connect(fixture.port);
        start_add(fds[i], "3", "http://h:1");
        fixture_wait_for(i + 1);
    }
    fd = fixture_connect(fixture.port);
    start_add(fd, "3", "http://h:1");
    fixture_expect_start(fixture_receive(fd, false), "HTTP/1.1 503");
    respond(receive_request(url, sizeof(url)).request, MS_MEMBER_NOT_FOUND, "");
    fixture_expect_start(fixture_receive(fds[0], false), "HTTP/1.1 404");
    start_add(fd, "3", "http://h:1");
    fixture_wait_for(STORE_MEMBER_CHANGES_MAX);
    for (size_t i = 0; i < STORE_MEMBER_CHANGES_MAX; i++) {
        (void)close(fds[i]);
    }
    (void)close(fd);
}

Test(members, a_client_can_disconnect_during_a_change)
{
    struct ms_member_request request;
    char url[256];
    int fd;

    start_node(FIXTURE_TIMEOUT_MS);
    fd = fixture_connect(fixture.port);
    /* Use HTTP/2, because only there does the server notice a client's disconnect at once. */
    cr_assert_eq(write(fd, delete_over_http2, sizeof(delete_over_http2) - 1),
                 sizeof(delete_over_http2) - 1);
    request = receive_request(url, sizeof(url));
    (void)close(fd);
    fixture_wait_for(0);
    respond(request.request, MS_MEMBER_OK, "");
    fixture_run_once();
    cr_assert_eq(fixture.apid.store->changes_count, 0);
}
