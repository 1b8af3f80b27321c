/*
 * Tests REST reads and writes end to end, including when raftd or storaged dies, is out of space,
 * is slow or rejects a request.
 */
#include "apid/rest/rest.h"

#include "common/kv/command.h"
#include "tests/unit/apid/api_fixture.h"
#include "tests/unit/apid/memory_fixture.h"

Test(rest, put_is_proposed_and_succeeds_when_applied)
{
    struct ms_command command;
    struct ms_op_id id;
    const char *response;
    int fd;

    fixture_start(1000);
    fd = fixture_connect(fixture.port);
    fixture_start_put(fd, "/a", "value");
    id = fixture_expect_proposal("/a", &command);
    cr_assert_eq(command.kind, MS_COMMAND_PUT);
    cr_assert_eq(command.value_bytes, 5);
    cr_assert_arr_eq(command.value, "value", 5);
    cr_assert_eq(command.ack_seq, id.seq);
    fixture_apply(id, MS_RESULT_OK, 42);
    response = fixture_receive(fd, false);
    fixture_expect_start(response, "HTTP/1.1 204 No Content\r\n");
    fixture_expect_part(response, "etag: \"42\"\r\n");
    cr_assert_null(strcasestr(response, "content-length"));
    cr_assert_eq(fixture.apid.store->deadlines.count, 0);
    fixture_start_put(fd, "/b", "");
    id = fixture_expect_proposal("/b", &command);
    cr_assert_eq(command.ack_seq, 2, "the first operation must be acknowledged");
    (void)close(fd);
}

Test(rest, results_become_status_codes)
{
    struct ms_command command;
    int fd;

    fixture_start(1000);
    fd = fixture_connect(fixture.port);
    fixture_send(fd, "DELETE /a HTTP/1.1\r\nHost: x\r\n\r\n");
    fixture_apply(fixture_expect_proposal("/a", &command), MS_RESULT_OK, 3);
    cr_assert_eq(command.kind, MS_COMMAND_DELETE);
    fixture_expect_start(fixture_receive(fd, false), "HTTP/1.1 204");
    fixture_send(fd, "DELETE /a HTTP/1.1\r\nHost: x\r\n\r\n");
    fixture_apply(fixture_expect_proposal("/a", &command), MS_RESULT_NOT_FOUND, 3);
    fixture_expect_start(fixture_receive(fd, false), "HTTP/1.1 404");
    fixture_send(fd, "DELETE /a HTTP/1.1\r\nHost: x\r\nIf-Match: \"9\"\r\n\r\n");
    fixture_apply(fixture_expect_proposal("/a", &command), MS_RESULT_CONDITION_FAILED, 3);
    cr_assert_eq(command.condition, MS_CONDITION_MOD_REVISION);
    cr_assert_eq(command.revision, 9);
    fixture_expect_start(fixture_receive(fd, false), "HTTP/1.1 412");
    fixture_send(fd, "DELETE /a HTTP/1.1\r\nHost: x\r\n\r\n");
    fixture_apply(fixture_expect_proposal("/a", &command), MS_RESULT_ALREADY_ACKED, 3);
    fixture_expect_start(fixture_receive(fd, false), "HTTP/1.1 500");
    (void)close(fd);
}

Test(rest, rejections_become_status_codes)
{
    static const struct {
        enum ms_reject_reason reason;
        const char *start;
    } rows[] = {{MS_REJECTED_NO_LEADER, "HTTP/1.1 503"},
                {MS_REJECTED_NO_SPACE, "HTTP/1.1 507"},
                {MS_REJECTED_BUSY, "HTTP/1.1 503"},
                {MS_REJECTED_REMOVED, "HTTP/1.1 503"},
                {MS_REJECTED_TOO_LARGE, "HTTP/1.1 413"}};
    struct ms_command command;
    const char *response;
    int fd;

    fixture_start(1000);
    fd = fixture_connect(fixture.port);
    for (size_t i = 0; i < sizeof(rows) / sizeof(rows[0]); i++) {
        fixture_start_put(fd, "/a", "v");
        fixture_reject(fixture_expect_proposal("/a", &command), rows[i].reason);
        response = fixture_receive(fd, false);
        fixture_expect_start(response, rows[i].start);
        if (rows[i].reason == MS_REJECTED_NO_LEADER) {
            fixture_expect_part(response, "retry-after: 1\r\n");
        }
    }
    (void)close(fd);
}

Test(rest, result_sent_before_storaged_died_is_delivered)
{
    const struct ms_control_peer_down down = {.role = MS_ROLE_STORAGED, .end = MS_END_KILLED};
    struct ms_command command;
    int fd;

    fixture_start(2000);
    fd = fixture_connect(fixture.port);
    fixture_start_put(fd, "/a", "v");
    fixture_apply(fixture_expect_proposal("/a", &command), MS_RESULT_OK, 2);
    store_on_peer_down(fixture.apid.store, &down);
    cr_assert_not(ms_link_is_open(&fixture.apid.store->storaged.link));
    fixture_expect_start(fixture_receive(fd, false), "HTTP/1.1 204");
    (void)close(fd);
}

Test(rest, requests_wait_while_raftd_is_down)
{
    const struct ms_control_peer_down down = {.role = MS_ROLE_RAFTD, .end = MS_END_KILLED};
    struct ms_command command;
    int fd;

    fixture_start(2000);
    store_on_peer_down(fixture.apid.store, &down);
    fd = fixture_connect(fixture.port);
    fixture_start_put(fd, "/a", "v");
    fixture_wait_for(1);
    fixture_link_raftd();
    fixture_apply(fixture_expect_proposal("/a", &command), MS_RESULT_OK, 2);
    fixture_expect_start(fixture_receive(fd, false), "HTTP/1.1 204");
    cr_assert_eq(ms_metrics_get(fixture.apid.rest.metrics, MS_METRIC_API_RESENT), 0);
    (void)close(fd);
}

Test(rest, proposal_larger_than_the_link_gets_413)
{
    static char value[FIXTURE_BODY_MAX + 1];
    char *request = malloc(3 * MS_KEY_BYTES_MAX + sizeof(value) + 256);
    int at;
    int fd;

    fixture_start(1000);
    at = sprintf(request, "PUT /");
    memset(request + at, 'k', MS_KEY_BYTES_MAX - 2);
    at += MS_KEY_BYTES_MAX - 2;
    memset(value, 'v', FIXTURE_BODY_MAX);
    (void)sprintf(request + at, " HTTP/1.1\r\nHost: x\r\nContent-Length: %d\r\n\r\n%s",
                  FIXTURE_BODY_MAX, value);
    fd = fixture_connect(fixture.port);
    fixture_expect_start(fixture_request(fd, request), "HTTP/1.1 413");
    cr_assert_eq(fixture.apid.store->deadlines.count, 0);
    free(request);
    (void)close(fd);
}

/* Sends STORE_SPACE, with which storaged reports whether the store is full. */
static void send_store_space(uint32_t memory_full)
{
    struct ms_store_space space = {.memory_full = memory_full};

    cr_assert_eq(ms_link_send(&fixture.storaged, MS_IPC_STORE_SPACE, &space), MS_OK);
    ms_link_flush(&fixture.storaged);
    fixture_run_once();
}

Test(rest, full_memory_rejects_puts_and_accepts_deletes)
{
    struct ms_command command;
    int fd;

    fixture_start(1000);
    send_store_space(1);
    fd = fixture_connect(fixture.port);
    fixture_start_put(fd, "/a", "v");
    fixture_expect_start(fixture_receive(fd, false), "HTTP/1.1 507 Insufficient Storage\r\n");
    fixture_send(fd, "DELETE /a HTTP/1.1\r\nHost: x\r\n\r\n");
    fixture_apply(fixture_expect_proposal("/a", &command), MS_RESULT_OK, 3);
    fixture_expect_start(fixture_receive(fd, false), "HTTP/1.1 204");
    (void)close(fd);
}

Test(rest, full_rocksdb_store_is_reported_as_full_disk)
{
    int fd;

    fixture.storage = MS_STORAGE_ROCKSDB;
    fixture_start(1000);
    fixture_status(1, 0);
    send_store_space(1);
    fd = fixture_connect(fixture.port);
    fixture_start_put(fd, "/a", "v");
    fixture_expect_part(fixture_receive(fd, false), "the disk is full");
    fixture_expect_part(fixture_request(fd, "GET /health HTTP/1.1\r\nHost: x\r\n\r\n"), "false");
    (void)close(fd);
}

/*
 * When storaged dies, apid keeps using that process's last report about free space until the next
 * storaged process sends a report.
 */
Test(rest, puts_resume_when_a_new_storaged_reports_space)
{
    struct ms_command command;
    int fd;

    fixture_start(1000);
    send_store_space(1);
    fixture_link_storaged();
    fd = fixture_connect(fixture.port);
    fixture_start_put(fd, "/a", "v");
    fixture_expect_start(fixture_receive(fd, false), "HTTP/1.1 507 Insufficient Storage\r\n");
    send_store_space(0);
    fixture_start_put(fd, "/a", "v");
    fixture_apply(fixture_expect_proposal("/a", &command), MS_RESULT_OK, 3);
    fixture_expect_start(fixture_receive(fd, false), "HTTP/1.1 204");
    (void)close(fd);
}

Test(rest, reads_without_a_store_wait_until_their_deadline)
{
    const char *response;
    int fd;

    fixture_start(50);
    fd = fixture_connect(fixture.port);
    response = fixture_request(fd, "GET /a HTTP/1.1\r\nHost: x\r\n\r\n");
    fixture_expect_start(response, "HTTP/1.1 504");
    fixture_expect_part(response, "read request timed out");
    cr_assert_eq(fixture.apid.store->deadlines.count, 0);
    (void)close(fd);
}

/*
 * Starts apid as the only member, on the database of the memory fixture. Returns a client
 * connection.
 */
static int start_single_node(void)
{
    struct ms_raft_status status = {.self = 1, .leader = 1, .sole_voter = 1, .member_count = 1};

    fixture_start(2000);
    ms_status_page_write(fixture.status_page, &status, true);
    fixture_open_store(1, 0);
    return fixture_connect(fixture.port);
}

static const char *get(int fd, const char *target, const char *header)
{
    char request[256];

    (void)snprintf(request, sizeof(request), "GET %s HTTP/1.1\r\nHost: x\r\n%s\r\n", target,
                   header);
    return fixture_request(fd, request);
}

/* After a HEAD response, the client expects the next response directly after the headers. */
Test(rest, head_response_never_has_a_body)
{
    static const char *const targets[] = {"/%", "/k?x", "/v3/x", "/livez", "*"};
    int fd;

    fixture_start(1000);
    fd = fixture_connect(fixture.port);
    for (size_t i = 0; i < sizeof(targets) / sizeof(targets[0]); i++) {
        char request[64];
        const char *response;

        (void)snprintf(request, sizeof(request), "HEAD %s HTTP/1.1\r\nHost: x\r\n\r\n", targets[i]);
        response = fixture_request(fd, request);
        fixture_expect_part(response, "content-length: ");
        fixture_expect_part(response, "cache-control: no-cache\r\n");
        cr_assert_str_eq(strstr(response, "\r\n\r\n"), "\r\n\r\n", "%s", targets[i]);
    }
    (void)close(fd);
}

Test(rest, conditions_of_a_get)
{
    static const struct {
        const char *target;
        const char *header;
        const char *start;
    } rows[] = {{"/a", "If-None-Match: \"2\"\r\n", "HTTP/1.1 304"},
                {"/a", "If-None-Match: \"3\"\r\n", "HTTP/1.1 200"},
                {"/a", "If-None-Match: *\r\n", "HTTP/1.1 304"},
                {"/a", "If-Match: \"3\"\r\n", "HTTP/1.1 412"},
                {"/a", "If-Match: \"2\"\r\n", "HTTP/1.1 200"},
                {"/absent", "If-Match: *\r\n", "HTTP/1.1 412"},
                {"/absent", "", "HTTP/1.1 404"}};
    const char *response;
    int fd;

    memory_create();
    cr_assert_eq(memory_put("/a", "v", 1), 2);
    memory_close_writer();
    fd = start_single_node();
    for (size_t i = 0; i < sizeof(rows) / sizeof(rows[0]); i++) {
        response = get(fd, rows[i].target, rows[i].header);
        fixture_expect_start(response, rows[i].start);
        if (strstr(rows[i].start, "304") != NULL) {
            fixture_expect_part(response, "etag: \"2\"\r\n");
            cr_assert_str_eq(strstr(response, "\r\n\r\n"), "\r\n\r\n");
        }
    }
    view_close(&fixture.apid.store->view);
    memory_remove();
    (void)close(fd);
}

Test(rest, listing_keeps_prefix_order_and_limit)
{
    const char *response;
    int fd;

    memory_create();
    (void)memory_put("/a/3", "3", 1);
    (void)memory_put("/a/1", "1", 1);
    (void)memory_put("/b", "b", 1);
    (void)memory_put("/a/2", "2", 1);
    memory_close_writer();
    fd = start_single_node();
    response = get(fd, "/a/?prefix=true&limit=2", "");
    fixture_expect_start(response, "HTTP/1.1 200");
    fixture_expect_part(response, "content-type: application/json");
    fixture_expect_part(response, "x-metastore-more: true");
    fixture_expect_part(response,
                        "\r\n\r\n[{\"key\":\"/a/1\",\"value\":\"MQ==\",\"create_revision\":3,"
                        "\"mod_revision\":3,\"version\":1},"
                        "{\"key\":\"/a/2\",\"value\":\"Mg==\",\"create_revision\":5,"
                        "\"mod_revision\":5,\"version\":1}]\n");
    response = get(fd, "/a/?prefix=true&limit=2&after=/a/2", "");
    cr_assert_null(strcasestr(response, "x-metastore-more"));
    cr_assert_not_null(strstr(response, "\"/a/3\""));
    cr_assert_null(strstr(response, "\"/a/2\""));
    cr_assert_null(strstr(response, "\"/b\""));
    fixture_expect_part(get(fd, "/none?prefix=true", ""), "\r\n\r\n[]\n");
    fixture_expect_part(get(fd, "/a/?prefix=true&after=/b", ""), "\r\n\r\n[]\n");
    fixture_expect_part(get(fd, "/a/?prefix=true&after=/A", ""), "\"/a/1\"");
    view_close(&fixture.apid.store->view);
    memory_remove();
    (void)close(fd);
}

static void respond_to_read_index(raft_index index)
{
    struct ms_ipc_message message = fixture_message(&fixture.raftd, MS_IPC_READ_INDEX);
    struct ms_read_ready ready = {.index = index};

    memcpy(&ready.request, message.body, sizeof(ready.request));
    ms_link_release(&fixture.raftd);
    cr_assert_eq(ms_link_send(&fixture.raftd, MS_IPC_READ_READY, &ready), MS_OK);
    ms_link_flush(&fixture.raftd);
}

Test(rest, linearizable_read_asks_for_an_index)
{
    const char *response;
    int fd;

    memory_create();
    (void)memory_put("/a", "value", 5);
    memory_close_writer();
    fixture_start(2000);
    fixture_status(2, MEMORY_APPLIED); /* Another node is the leader. */
    fixture_open_store(1, 0);
    fd = fixture_connect(fixture.port);
    response = fixture_request(fd, "GET /a?consistency=serializable HTTP/1.1\r\nHost: x\r\n\r\n");
    fixture_expect_start(response, "HTTP/1.1 200");
    fixture_expect_part(response, "\r\netag: \"2\"\r\n");
    fixture_expect_part(response, "\r\n\r\nvalue");
    fixture_send(fd, "GET /a HTTP/1.1\r\nHost: x\r\n\r\n");
    respond_to_read_index(MEMORY_APPLIED);
    fixture_expect_start(fixture_receive(fd, false), "HTTP/1.1 200");
    fixture_send(fd, "HEAD /b HTTP/1.1\r\nHost: x\r\n\r\n");
    respond_to_read_index(MEMORY_APPLIED);
    fixture_expect_start(fixture_receive(fd, true), "HTTP/1.1 404");
    view_close(&fixture.apid.store->view);
    memory_remove();
    (void)close(fd);
}

/* Sends a probe that must wait, and returns its connection. */
static int start_probe(void)
{
    const size_t waiting = http_open_exchanges(fixture.apid.http);
    const int fd = fixture_connect(fixture.port);

    fixture_send(fd, "GET /readyz HTTP/1.1\r\nHost: x\r\n\r\n");
    while (http_open_exchanges(fixture.apid.http) == waiting) {
        fixture_run_once();
    }
    return fd;
}

Test(rest, probes_share_one_read_that_began_after_they_arrived)
{
    int fds[4];

    memory_create();
    (void)memory_put("/a", "value", 5);
    memory_close_writer();
    fixture_start(1000);
    fixture_status(2, MEMORY_APPLIED);
    fixture_open_store(1, 0);
    fds[0] = start_probe();
    fds[1] = start_probe();
    fds[2] = start_probe();
    cr_assert_eq(fixture.apid.store->deadlines.count, 1);
    respond_to_read_index(MEMORY_APPLIED);
    fixture_expect_start(fixture_receive(fds[0], false), "HTTP/1.1 200");
    fds[3] = start_probe();
    /* Nobody responds to the second read. */
    for (size_t i = 1; i < 4; i++) {
        fixture_expect_part(fixture_receive(fds[i], false), "a linearizable read did not succeed");
        (void)close(fds[i]);
    }
    fixture_wait_for(0);
    view_close(&fixture.apid.store->view);
    memory_remove();
    (void)close(fds[0]);
}

Test(rest, read_waits_for_the_store_to_catch_up)
{
    struct ms_ipc_message message;
    struct ms_wait_applied wait;
    struct ms_wait_done done = {.applied = MEMORY_APPLIED + 1};
    int fd;

    memory_create();
    (void)memory_put("/a", "value", 5);
    memory_close_writer();
    fixture_start(2000);
    fixture_status(2, MEMORY_APPLIED);
    fixture_open_store(1, 0);
    fd = fixture_connect(fixture.port);
    fixture_send(fd, "GET /a HTTP/1.1\r\nHost: x\r\n\r\n");
    respond_to_read_index(MEMORY_APPLIED + 1);
    message = fixture_message(&fixture.storaged, MS_IPC_WAIT_APPLIED);
    memcpy(&wait, message.body, sizeof(wait));
    ms_link_release(&fixture.storaged);
    cr_assert_eq(wait.index, MEMORY_APPLIED + 1);
    done.request = wait.request;
    cr_assert_eq(ms_link_send(&fixture.storaged, MS_IPC_WAIT_DONE, &done), MS_OK);
    ms_link_flush(&fixture.storaged);
    fixture_expect_start(fixture_receive(fd, false), "HTTP/1.1 200");
    view_close(&fixture.apid.store->view);
    memory_remove();
    (void)close(fd);
}

Test(rest, reads_continue_without_storaged_unless_it_crashed)
{
    static const char request[] = "GET /a?consistency=serializable HTTP/1.1\r\nHost: x\r\n\r\n";
    struct ms_control_peer_down down = {.role = MS_ROLE_STORAGED, .end = MS_END_KILLED};
    int fd;

    memory_create();
    (void)memory_put("/a", "value", 5);
    memory_close_writer();
    fixture_start(2000);
    fixture_open_store(1, 0);
    fd = fixture_connect(fixture.port);
    store_on_peer_down(fixture.apid.store, &down);
    fixture_expect_start(fixture_request(fd, request), "HTTP/1.1 200");
    fixture_link_storaged();
    down.end = MS_END_CRASHED;
    store_on_peer_down(fixture.apid.store, &down);
    fixture_send(fd, request);
    fixture_wait_for(1);
    fixture_link_storaged();
    fixture_open_store(2, 0);
    fixture_expect_start(fixture_receive(fd, false), "HTTP/1.1 200");
    view_close(&fixture.apid.store->view);
    memory_remove();
    (void)close(fd);
}

/*
 * Many large concurrent reads are spread over several event loop iterations, so that apid does not
 * appear hung.
 */
Test(rest, reads_per_iteration_are_bounded)
{
    enum {
        CLIENTS = 20
    };
    static char value[900];
    int fds[CLIENTS];

    memory_create();
    (void)memory_put("/a", value, sizeof(value));
    memory_close_writer();
    fixture_start(2000);
    fixture_open_store(1, 0);
    for (size_t i = 0; i < CLIENTS; i++) {
        fds[i] = fixture_connect(fixture.port);
        fixture_expect_start(fixture_request(fds[i], "GET /livez HTTP/1.1\r\nHost: x\r\n\r\n"),
                             "HTTP/1.1");
    }
    for (size_t i = 0; i < CLIENTS; i++) {
        fixture_send(fds[i], "GET /a?consistency=serializable HTTP/1.1\r\nHost: x\r\n\r\n");
    }
    fixture_run_once();
    cr_assert_geq(fixture.apid.store->deadlines.count, CLIENTS / 2);
    for (size_t i = 0; i < CLIENTS; i++) {
        fixture_expect_start(fixture_receive(fds[i], false), "HTTP/1.1 200");
        (void)close(fds[i]);
    }
    cr_assert_eq(fixture.apid.store->deadlines.count, 0);
    view_close(&fixture.apid.store->view);
    memory_remove();
}

/*
 * Installing a snapshot on a follower creates a new database file (a new store epoch). Later reads
 * must use that file.
 */
Test(rest, reads_switch_to_a_new_store_epoch)
{
    static const char request[] = "GET /a?consistency=serializable HTTP/1.1\r\nHost: x\r\n\r\n";
    int fd;

    memory_create();
    (void)memory_put("/a", "value", 5);
    memory_close_writer();
    fixture_start(2000);
    fixture_status_of(MS_RAFT_FOLLOWER, 2, MEMORY_APPLIED);
    fixture_open_store(1, 0);
    fd = fixture_connect(fixture.port);
    fixture_expect_start(fixture_request(fd, request), "HTTP/1.1 200");
    fixture_send(fd, "GET /a HTTP/1.1\r\nHost: x\r\n\r\n");
    fixture_wait_for(1);
    /* storaged switches to a new database while a read waits for its read index. */
    fixture_open_store(2, 0);
    respond_to_read_index(MEMORY_APPLIED);
    fixture_expect_start(fixture_receive(fd, false), "HTTP/1.1 200");
    cr_assert_eq(fixture.apid.store->view.epoch, 2);
    fixture_expect_start(fixture_request(fd, request), "HTTP/1.1 200");
    view_close(&fixture.apid.store->view);
    memory_remove();
    (void)close(fd);
}

/*
 * If an HTTP/2 client keeps its flow control window closed, the server has to buffer the responses
 * for that client. The memory for those responses must be bounded.
 */
Test(rest, unread_responses_are_bounded)
{
    static const char start[] = "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n"
                                /* SETTINGS with an initial window of 0. */
                                "\0\0\x06\x04\0\0\0\0\0\0\x04\0\0\0\0";
    /* HEADERS: GET http x /?prefix=true&consistency=serializable */
    static char list[] = "\0\0\x2d\x01\x05\0\0\0\x01\x82\x86\x01\x01x\x04\x26"
                         "/?prefix=true&consistency=serializable";
    static const char list_by_http1[] =
        "GET /?prefix=true&consistency=serializable HTTP/1.1\r\nHost: x\r\n\r\n";
    static const char rejected[] = "\x03"
                                   "503";
    static char value[900];
    const struct ms_instant begun = ms_clock_now();
    char responses[4096];
    size_t len_bytes = 0;
    int other;
    int fd;

    memory_create();
    for (char key[] = "/a"; key[1] <= 't'; key[1]++) {
        (void)memory_put(key, value, sizeof(value));
    }
    memory_close_writer();
    fixture_start(2000);
    fixture_open_store(1, 0);
    fd = fixture_connect(fixture.port);
    cr_assert_eq(send(fd, start, sizeof(start) - 1, MSG_NOSIGNAL), (ssize_t)sizeof(start) - 1);
    for (char stream = 1; stream < 10; stream += 2) {
        list[8] = stream;
        cr_assert_eq(send(fd, list, sizeof(list) - 1, MSG_NOSIGNAL), (ssize_t)sizeof(list) - 1);
    }
    while (memmem(responses, len_bytes, rejected, sizeof(rejected) - 1) == NULL) {
        ssize_t got = recv(fd, responses + len_bytes, sizeof(responses) - len_bytes, 0);

        cr_assert_lt(ms_clock_elapsed_ms(begun, ms_clock_now()), FIXTURE_TIMEOUT_MS);
        cr_assert_neq(got, 0, "connection ended");
        len_bytes += got > 0 ? (size_t)got : 0;
        fixture_run_once();
    }
    /*
     * Other clients get status 503 until the server disconnects the client that does not read its
     * responses. That takes only a short time.
     */
    other = fixture_connect(fixture.port);
    while (strncmp(fixture_request(other, list_by_http1), "HTTP/1.1 200", 12) != 0) {
        cr_assert_lt(ms_clock_elapsed_ms(begun, ms_clock_now()), FIXTURE_TIMEOUT_MS);
    }
    cr_assert(fixture_is_closed(fd));
    view_close(&fixture.apid.store->view);
    memory_remove();
    (void)close(other);
    (void)close(fd);
}

/* Sends raw HTTP/2 frames (RFC 9113 4.1, RFC 7541): PUT /a on stream 1, followed by RST_STREAM. */
Test(rest, stream_reset_cancels_the_request)
{
    static const uint8_t preface[] = "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n";
    static const uint8_t settings[] = {0, 0, 0, 4, 0, 0, 0, 0, 0};
    static const uint8_t headers[] = {0, 0, 13, 1, 5, 0, 0, 0, 1, /* Frame header. */
                                      /* :method PUT, :scheme http, :authority x */
                                      2, 3, 'P', 'U', 'T', 0x86, 1, 1, 'x', 4, 2, '/', 'a'};
    static const uint8_t reset[] = {0, 0, 4, 3, 0, 0, 0, 0, 1, 0, 0, 0, 8};
    struct ms_command command;
    struct ms_op_id id;
    int fd;

    fixture_start(2000);
    fd = fixture_connect(fixture.port);
    cr_assert_eq(send(fd, preface, sizeof(preface) - 1, 0), (ssize_t)sizeof(preface) - 1);
    cr_assert_eq(send(fd, settings, sizeof(settings), 0), (ssize_t)sizeof(settings));
    cr_assert_eq(send(fd, headers, sizeof(headers), 0), (ssize_t)sizeof(headers));
    id = fixture_expect_proposal("/a", &command);
    cr_assert_eq(http_open_exchanges(fixture.apid.http), 1);
    cr_assert_eq(send(fd, reset, sizeof(reset), 0), (ssize_t)sizeof(reset));
    fixture_wait_for(0);
    cr_assert_eq(http_open_exchanges(fixture.apid.http), 0);
    fixture_apply(id, MS_RESULT_OK, 2);
    fixture_run_once();
    (void)close(fd);
}
