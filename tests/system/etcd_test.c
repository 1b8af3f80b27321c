/*
 * Tests for the etcd v3 JSON API over HTTP/1.1, focused on the guarantees that must hold during
 * failures. tests/conformance/etcd_replay.sh compares individual responses with those of etcd.
 */
#include "tests/system/fixture.h"

#include <poll.h>
#include <signal.h>
#include <unistd.h>

#include "common/base/base64.h"
#include "common/base/clock.h"
#include "tests/support/admin.h"

SYSTEM_SUITE(etcd);

static int call(const char *path, const char *body)
{
    return send_with("POST", path, body, "Content-Type: application/json");
}

/*
 * Returns the string field outer.inner of the last response, or "" if it is absent. inner may be
 * NULL.
 */
static const char *field(const char *outer, const char *inner)
{
    static char text[256];
    json_t *json = json_loads(response.body, 0, NULL);
    const json_t *value = json_object_get(json, outer);

    cr_assert_not_null(json, "not JSON: %s", response.body);
    if (inner != NULL) {
        value = json_object_get(value, inner);
    }
    (void)snprintf(text, sizeof(text), "%s", json_is_string(value) ? json_string_value(value) : "");
    json_decref(json);
    return text;
}

Test(etcd, both_apis_see_the_same_keys)
{
    node_start(&node, NULL);
    ASSERT_STATUS(call("/v3/kv/put", "{\"key\":\"L2E=\",\"value\":\"b25l\"}"), 200);
    cr_assert_str_eq(field("header", "revision"), "2");
    ASSERT_STATUS(http_get(client, "/a", &response), 200);
    assert_body("one");
    cr_assert_eq(http_revision(&response), 2);
    ASSERT_STATUS(http_put(client, "/a", "two", &response), 204);
    ASSERT_STATUS(call("/v3/kv/range", "{\"key\":\"L2E=\"}"), 200);
    cr_assert_not_null(strstr(response.body, "\"value\":\"dHdv\""), "%s", response.body);
    node_finish(&node);
}

Test(etcd, status_has_the_fields_of_etcd_3_6)
{
    node_start(&node, NULL);
    ASSERT_STATUS(call("/v3/maintenance/status", "{}"), 200);
    cr_assert_str_eq(field("storageVersion", NULL), "3.6.0");
    cr_assert_not_null(strstr(response.body, "\"downgradeInfo\":{}"), "%s", response.body);
    node_finish(&node);
}

Test(etcd, a_watch_from_a_negative_revision_is_canceled)
{
    const char *body = "{\"create_request\":{\"key\":\"aw==\",\"start_revision\":-1}}";

    node_start(&node, NULL);
    (void)http_send(client,
                    &(struct http_request){.method = "POST",
                                           .path = "/v3/watch",
                                           .body = body,
                                           .body_bytes = strlen(body),
                                           .is_stream = true},
                    &response);
    cr_assert_not_null(
        strstr(response.body,
               "\"watch_id\":\"-1\",\"created\":true,\"canceled\":true,\"cancel_reason\":"
               "\"etcdserver: mvcc: required revision has been compacted\""),
        "%s", response.body);
    node_finish(&node);
}

/*
 * A key attached to a lease exists as long as the lease is renewed, and is deleted when the lease
 * ends. Lock sessions rely on this behavior.
 */
Test(etcd, a_lease_outlives_the_workers_that_renew_it)
{
    char renew[64];
    char put[128];

    node_start(&node, NULL);
    ASSERT_STATUS(call("/v3/lease/grant", "{\"TTL\":60}"), 200);
    (void)snprintf(renew, sizeof(renew), "{\"ID\":\"%s\"}", field("ID", NULL));
    (void)snprintf(put, sizeof(put), "{\"key\":\"L2w=\",\"lease\":\"%s\"}", field("ID", NULL));
    ASSERT_STATUS(call("/v3/kv/put", put), 200);
    (void)admin_kill_worker(&node, "storaged", SIGKILL);
    ASSERT_STATUS(call("/v3/lease/keepalive", renew), 200);
    cr_assert_not_null(strstr(response.body, "\"TTL\":\"60\""), "%s", response.body);
    (void)admin_kill_worker(&node, "raftd", SIGKILL);
    ASSERT_STATUS(call("/v3/lease/revoke", renew), 200);
    ASSERT_STATUS(http_get(client, "/l", &response), 404);
    node_finish(&node);
}

/* Decodes the snapshot chunks and the checksum in the last response, and writes them to a file. */
static void save_snapshot(const char *path)
{
    FILE *file = fopen(path, "wb");
    char *rest = response.body;
    char *line;

    cr_assert_not_null(file);
    while ((line = strtok_r(rest, "\n", &rest)) != NULL) {
        json_t *json = json_loads(line, 0, NULL);
        const json_t *blob = json_object_get(json_object_get(json, "result"), "blob");
        const size_t len_bytes = json_string_length(blob);
        uint8_t *bytes = malloc(len_bytes);
        size_t count;

        cr_assert_gt(len_bytes, 0, "%s", line);
        cr_assert(ms_base64_decode(json_string_value(blob), len_bytes, bytes, &count));
        cr_assert_eq(fwrite(bytes, 1, count, file), count);
        free(bytes);
        json_decref(json);
    }
    cr_assert_eq(fclose(file), 0);
}

Test(etcd, a_saved_snapshot_can_be_restored)
{
    char path[FILES_PATH_BYTES];
    char data_dir[FILES_PATH_BYTES];
    char out[4096];

    node_start(&node, NULL);
    ASSERT_STATUS(http_put(client, "/a", "one", &response), 204);
    ASSERT_STATUS(call("/v3/maintenance/snapshot", "{}"), 200);
    files_path(path, sizeof(path), "%s/saved", node.dir);
    files_path(data_dir, sizeof(data_dir), "%s/restored", node.dir);
    save_snapshot(path);
    cr_assert_eq(node_command((const char *const[]){node_ctl(), "restore", path, "--data-dir",
                                                    data_dir, NULL},
                              out, sizeof(out)),
                 0, "%s", out);
    cr_assert_not_null(strstr(out, "revision 2, 1 keys"), "%s", out);
    node_finish(&node);
}

Test(etcd, leases_are_listed_in_order_of_expiry)
{
    node_start(&node, NULL);
    ASSERT_STATUS(call("/v3/lease/grant", "{\"TTL\":90,\"ID\":1}"), 200);
    ASSERT_STATUS(call("/v3/lease/grant", "{\"TTL\":30,\"ID\":3}"), 200);
    ASSERT_STATUS(call("/v3/lease/grant", "{\"TTL\":60,\"ID\":2}"), 200);
    ASSERT_STATUS(call("/v3/lease/leases", "{}"), 200);
    cr_assert_not_null(strstr(response.body, "[{\"ID\":\"3\"},{\"ID\":\"2\"},{\"ID\":\"1\"}]"),
                       "%s", response.body);
    node_finish(&node);
}

/* Alarms are part of the replicated state, which storaged rebuilds from the log after the crash. */
Test(etcd, an_alarm_outlives_a_crash_of_storaged)
{
    static const char alarm[] = "{\"action\":\"%s\",\"alarm\":\"NOSPACE\"}";
    char body[128];

    node_start(&node, NULL);
    (void)snprintf(body, sizeof(body), alarm, "ACTIVATE");
    ASSERT_STATUS(call("/v3/maintenance/alarm", body), 200);
    (void)admin_wait_replaced(&node, "storaged", admin_kill_worker(&node, "storaged", SIGSEGV));
    /* apid rejects a put by itself, but only the new storaged can complete a deletion. */
    ASSERT_STATUS(call("/v3/kv/deleterange", "{\"key\":\"L2E=\"}"), 200);
    ASSERT_STATUS(call("/v3/kv/put", "{\"key\":\"L2E=\"}"), 429);
    cr_assert_str_eq(field("error", NULL), "etcdserver: mvcc: database space exceeded");
    ASSERT_STATUS(http_put(client, "/a", "1", &response), 507);
    ASSERT_STATUS(http_get(client, "/health", &response), 503);
    ASSERT_STATUS(http_get(client, "/health?exclude=NOSPACE", &response), 200);
    (void)snprintf(body, sizeof(body), alarm, "DEACTIVATE");
    ASSERT_STATUS(call("/v3/maintenance/alarm", body), 200);
    ASSERT_STATUS(http_get(client, "/health", &response), 200);
    ASSERT_STATUS(http_put(client, "/a", "1", &response), 204);
    node_finish(&node);
}

Test(etcd, transactions_are_atomic)
{
    node_start(&node, NULL);
    ASSERT_STATUS(call("/v3/kv/txn", "{\"success\":[{\"request_put\":{\"key\":\"L3g=\"}},"
                                     "{\"request_put\":{\"key\":\"L3k=\",\"lease\":\"5\"}}]}"),
                  404);
    cr_assert_str_eq(field("error", NULL), "etcdserver: requested lease not found");
    ASSERT_STATUS(http_get(client, "/x", &response), 404);
    ASSERT_STATUS(call("/v3/kv/txn", "{\"compare\":[{\"key\":\"L3g=\",\"target\":\"CREATE\"}],"
                                     "\"success\":[{\"request_put\":{\"key\":\"L3g=\"}},"
                                     "{\"request_put\":{\"key\":\"L3k=\"}}]}"),
                  200);
    cr_assert_str_eq(field("header", "revision"), "2");
    node_finish(&node);
}

Test(etcd, invalid_requests_change_nothing)
{
    static const struct {
        const char *path;
        const char *body;
        int status;
    } cases[] = {
        {"/v3/kv/put", "{\"key\":\"a", 400},
        {"/v3/kv/put", "{\"key\":{\"a\":1}}", 400},
        {"/v3/kv/range", "{\"key\":\"YQ==\",\"sort_order\":7}", 400},
        {"/v3/kv/txn", "{\"compare\":[{\"key\":\"YQ==\",\"target\":9}]}", 400},
        {"/v3/kv/nothing", "{}", 404},
        {"/v3/auth/user/add", "{}", 400},
        {"/v3/maintenance/downgrade", "{\"action\":\"ENABLE\",\"version\":\"3.5\"}", 400},
        {"/v3/auth/authenticate", "{}", 400},
    };

    node_start(&node, NULL);
    for (size_t i = 0; i < sizeof(cases) / sizeof(cases[0]); i++) {
        ASSERT_STATUS(call(cases[i].path, cases[i].body), cases[i].status);
    }
    ASSERT_STATUS(call("/v3/kv/range", "{\"key\":\"AA==\",\"range_end\":\"AA==\"}"), 200);
    cr_assert_str_eq(field("header", "revision"), "1");
    node_finish(&node);
}

/* ---- locks and elections --------------------------------------------------------------------- */

/* Reads from fd until text has been received. */
static void expect_text(int fd, const char *text)
{
    struct pollfd wait = {.fd = fd, .events = POLLIN};
    char got[4096] = "";

    for (size_t at = 0; strstr(got, text) == NULL; at++) {
        cr_assert(at + 1 < sizeof(got) && poll(&wait, 1, NODE_DEADLINE_MS) == 1 &&
                      read(fd, got + at, 1) == 1,
                  "no %s in: %s", text, got);
    }
}

/* Starts the node, grants leases 1 to 3, and returns a connection that watches the lock "/l". */
static int start_lock_test(void)
{
    int events;

    node_start(&node, "--request-timeout", "60s", NULL);
    ASSERT_STATUS(call("/v3/lease/grant", "{\"TTL\":600,\"ID\":1}"), 200);
    ASSERT_STATUS(call("/v3/lease/grant", "{\"TTL\":600,\"ID\":2}"), 200);
    ASSERT_STATUS(call("/v3/lease/grant", "{\"TTL\":600,\"ID\":3}"), 200);
    events = http_raw_connect(node.port);
    cr_assert_gt(
        dprintf(events,
                "GET /l/?watch=true&prefix=true&from=1 HTTP/1.1\r\nHost: localhost\r\n\r\n"),
        0);
    return events;
}

/*
 * Waits until the node has `count` watches. Each client that is waiting for the lock uses two
 * watches.
 */
static void await_watches(const char *count)
{
    const struct ms_instant start = ms_clock_now();
    char line[64];

    (void)snprintf(line, sizeof(line), "\netcd_debugging_mvcc_watcher_total %s\n", count);
    do {
        cr_assert_lt(ms_clock_elapsed_ms(start, ms_clock_now()), NODE_DEADLINE_MS);
        ASSERT_STATUS(http_get(client, "/metrics", &response), 200);
    } while (strstr(response.body, line) == NULL);
}

Test(etcd, lock_passes_to_the_next_remaining_waiter)
{
    const int events = start_lock_test();
    int second;
    int third;

    ASSERT_STATUS(call("/v3/lock/lock", "{\"name\":\"L2w=\",\"lease\":1}"), 200);
    second = begin_call("/v3/lock/lock", "{\"name\":\"L2w=\",\"lease\":2}");
    await_watches("3");
    third = begin_call("/v3/lock/lock", "{\"name\":\"L2w=\",\"lease\":3}");
    await_watches("5");
    (void)close(second);
    expect_text(events, "event: delete\ndata: {\"key\":\"/l/2\"");
    (void)admin_kill_worker(&node, "storaged", SIGKILL);
    (void)admin_kill_worker(&node, "raftd", SIGKILL);
    ASSERT_STATUS(call("/v3/lease/revoke", "{\"ID\":1}"), 200);
    cr_assert_str_eq(field("header", "revision"), "6");
    /*
     * The third client acquires the lock at the revision of the lease revocation, and not earlier.
     */
    expect_text(third, "\"revision\":\"6\"");
    expect_text(third, "\"key\":\"L2wvMw==\"");
    (void)close(third);
    (void)close(events);
    node_finish(&node);
}

Test(etcd, a_candidate_whose_lease_ends_stops_waiting)
{
    const int events = start_lock_test();
    int second;

    ASSERT_STATUS(call("/v3/lock/lock", "{\"name\":\"L2w=\"}"), 200);
    second = begin_call("/v3/lock/lock", "{\"name\":\"L2w=\",\"lease\":2}");
    expect_text(events, "/l/2\"");
    ASSERT_STATUS(call("/v3/lease/revoke", "{\"ID\":2}"), 200);
    expect_text(second, "requested lease not found");
    (void)close(second);
    (void)close(events);
    node_finish(&node);
}

Test(etcd, observers_receive_leader_values)
{
    static const char first[] = "{\"leader\":{\"key\":\"L2wvMQ==\",\"rev\":2},\"value\":\"bbbb\"}";
    const int events = start_lock_test();
    const int observer = begin_call("/v3/election/observe", "{\"name\":\"L2w=\"}");
    int second;

    ASSERT_STATUS(
        call("/v3/election/campaign", "{\"name\":\"L2w=\",\"lease\":1,\"value\":\"aaaa\"}"), 200);
    expect_text(observer, "aaaa");
    second =
        begin_call("/v3/election/campaign", "{\"name\":\"L2w=\",\"lease\":2,\"value\":\"cccc\"}");
    expect_text(events, "/l/2\"");
    ASSERT_STATUS(call("/v3/election/proclaim", first), 200);
    expect_text(observer, "bbbb");
    ASSERT_STATUS(call("/v3/election/resign", first), 200);
    expect_text(observer, "cccc");
    expect_text(second, "\"rev\":\"3\"");
    ASSERT_STATUS(call("/v3/election/proclaim", first), 500);
    cr_assert_str_eq(field("message", NULL), "election: not leader");
    (void)close(second);
    (void)close(observer);
    (void)close(events);
    node_finish(&node);
}

/* ---- browsers -------------------------------------------------------------------------------- */

static bool may_be_read_by(const char *origin)
{
    const int fd = http_raw_connect(node.port);
    char reply[2048] = "";
    bool closed;

    cr_assert_gt(
        dprintf(fd,
                "OPTIONS /a HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\nOrigin: %s\r\n"
                "Access-Control-Request-Method: PUT\r\n\r\n",
                origin),
        0);
    (void)http_raw_read(fd, reply, sizeof(reply) - 1, NODE_DEADLINE_MS, &closed);
    (void)close(fd);
    return strstr(reply, " 200 ") != NULL && strstr(reply, "access-control-allow-origin: ") != NULL;
}

Test(etcd, cors_allows_only_configured_origins)
{
    char own[128];

    node_start(&node, "--cors", "https://a.example,https://b.example", NULL);
    cr_assert(may_be_read_by("https://b.example"));
    cr_assert_not(may_be_read_by("https://b.example.org"));
    ASSERT_STATUS(send_with("POST", "/v3/kv/put", "{\"key\":\"L2E=\"}", "Origin: null"), 403);
    (void)snprintf(own, sizeof(own), "Origin: %s", node.url);
    ASSERT_STATUS(send_with("GET", "/a", NULL, own), 404);
    node_finish(&node);
}
