/*
 * etcd's v3 API in JSON, as its clients use it over HTTP/1.1. What each call answers is compared
 * with etcd's own answers by tests/conformance/etcd_pairs.sh; here it is about what a client relies
 * on while the node lives through something.
 */
#include "tests/system/fixture.h"

#include <signal.h>

#include "common/base64.h"
#include "tests/support/admin.h"

SYSTEM_SUITE(etcd);

static int call(const char *path, const char *body)
{
    return send_with("POST", path, body, "Content-Type: application/json");
}

/* The string at a path of names in the last answer; "" if there is none. */
static const char *field(const char *outer, const char *inner)
{
    static char text[256];
    json_t *json = json_loads(answer.body, 0, NULL);
    const json_t *value = json_object_get(json, outer);

    cr_assert_not_null(json, "not JSON: %s", answer.body);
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
    ASSERT_STATUS(http_get(client, "/a", &answer), 200);
    assert_body("one");
    cr_assert_eq(http_revision(&answer), 2);
    ASSERT_STATUS(http_put(client, "/a", "two", &answer), 204);
    ASSERT_STATUS(call("/v3/kv/range", "{\"key\":\"L2E=\"}"), 200);
    cr_assert_not_null(strstr(answer.body, "\"value\":\"dHdv\""), "%s", answer.body);
    node_finish(&node);
}

/* The session of a lock: the key goes with its lease, and stays while that is renewed. */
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
    cr_assert_not_null(strstr(answer.body, "\"TTL\":\"60\""), "%s", answer.body);
    (void)admin_kill_worker(&node, "raftd", SIGKILL);
    ASSERT_STATUS(call("/v3/lease/revoke", renew), 200);
    ASSERT_STATUS(http_get(client, "/l", &answer), 404);
    node_finish(&node);
}

/* Writes what is in the last answer's lines to a file: the pieces, and the sum of them. */
static void save_snapshot(const char *path)
{
    FILE *file = fopen(path, "wb");
    char *rest = answer.body;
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
    ASSERT_STATUS(http_put(client, "/a", "one", &answer), 204);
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

Test(etcd, leases_are_listed_as_they_run_out)
{
    node_start(&node, NULL);
    ASSERT_STATUS(call("/v3/lease/grant", "{\"TTL\":90,\"ID\":1}"), 200);
    ASSERT_STATUS(call("/v3/lease/grant", "{\"TTL\":30,\"ID\":3}"), 200);
    ASSERT_STATUS(call("/v3/lease/grant", "{\"TTL\":60,\"ID\":2}"), 200);
    ASSERT_STATUS(call("/v3/lease/leases", "{}"), 200);
    cr_assert_not_null(strstr(answer.body, "[{\"ID\":\"3\"},{\"ID\":\"2\"},{\"ID\":\"1\"}]"), "%s",
                       answer.body);
    node_finish(&node);
}

/* What is refused is decided by the state, which is made anew from the log here. */
Test(etcd, an_alarm_outlives_a_crash_of_storaged)
{
    static const char alarm[] = "{\"action\":\"%s\",\"alarm\":\"NOSPACE\"}";
    char body[128];

    node_start(&node, NULL);
    (void)snprintf(body, sizeof(body), alarm, "ACTIVATE");
    ASSERT_STATUS(call("/v3/maintenance/alarm", body), 200);
    (void)admin_kill_worker(&node, "storaged", SIGSEGV);
    ASSERT_STATUS(call("/v3/kv/put", "{\"key\":\"L2E=\"}"), 429);
    cr_assert_str_eq(field("error", NULL), "etcdserver: mvcc: database space exceeded");
    ASSERT_STATUS(http_put(client, "/a", "1", &answer), 507);
    ASSERT_STATUS(http_get(client, "/health", &answer), 503);
    ASSERT_STATUS(http_get(client, "/health?exclude=NOSPACE", &answer), 200);
    (void)snprintf(body, sizeof(body), alarm, "DEACTIVATE");
    ASSERT_STATUS(call("/v3/maintenance/alarm", body), 200);
    ASSERT_STATUS(http_get(client, "/health", &answer), 200);
    ASSERT_STATUS(http_put(client, "/a", "1", &answer), 204);
    node_finish(&node);
}

Test(etcd, all_of_a_transaction_or_nothing)
{
    node_start(&node, NULL);
    ASSERT_STATUS(call("/v3/kv/txn", "{\"success\":[{\"request_put\":{\"key\":\"L3g=\"}},"
                                     "{\"request_put\":{\"key\":\"L3k=\",\"lease\":\"5\"}}]}"),
                  404);
    cr_assert_str_eq(field("error", NULL), "etcdserver: requested lease not found");
    ASSERT_STATUS(http_get(client, "/x", &answer), 404);
    ASSERT_STATUS(call("/v3/kv/txn", "{\"compare\":[{\"key\":\"L3g=\",\"target\":\"CREATE\"}],"
                                     "\"success\":[{\"request_put\":{\"key\":\"L3g=\"}},"
                                     "{\"request_put\":{\"key\":\"L3k=\"}}]}"),
                  200);
    cr_assert_str_eq(field("header", "revision"), "2");
    node_finish(&node);
}

Test(etcd, requests_that_make_no_sense_change_nothing)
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
        {"/v3/watch", "{}", 501},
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
