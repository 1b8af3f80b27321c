/*
 * Tests a node's network exposure: the rejection of requests from malicious web pages, the metrics
 * listener, and the warning about an unprotected client port.
 */
#include <signal.h>
#include <stdio.h>

#include "tests/support/free_port.h"
#include "tests/system/fixture.h"

SYSTEM_SUITE(exposure);

#define DELETE_ALL "{\"key\":\"AA==\",\"range_end\":\"AA==\"}"

static int get_with(const char *path, const char *first_header, const char *second_header)
{
    const struct http_request request = {.path = path, .headers = {first_header, second_header}};

    return http_send(client, &request, &response);
}

Test(exposure, other_web_pages_can_neither_read_nor_write_by_default)
{
    node_start(&node, NULL);
    ASSERT_STATUS(http_put(client, "/secret", "s", &response), 204);
    ASSERT_STATUS(send_with("GET", "/secret", NULL, "Origin: https://other.example"), 403);
    cr_assert_null(http_header(&response, "access-control-allow-origin"));
    ASSERT_STATUS(send_with("POST", "/v3/kv/deleterange", DELETE_ALL, "Origin: null"), 403);
    ASSERT_STATUS(send_with("POST", "/2", "http://127.0.0.1:1", "Origin: http://127.0.0.1"), 403);
    /* A web page on another site tries to load the key through a <script> element. */
    ASSERT_STATUS(get_with("/secret", "Sec-Fetch-Site: cross-site", "Sec-Fetch-Mode: no-cors"),
                  403);
    /* A user follows a link to the console. */
    ASSERT_STATUS(get_with("/ui/", "Sec-Fetch-Site: cross-site", "Sec-Fetch-Mode: navigate"), 200);
    ASSERT_STATUS(http_get(client, "/secret", &response), 200);
    cr_assert_str_eq(http_header(&response, "x-content-type-options"), "nosniff");
    node_finish(&node);
}

Test(exposure, a_foreign_host_name_is_rejected_in_every_http_api)
{
    static const char host[] = "Host: rebound.example:9121";

    node_start(&node, "--advertise", "http://db1.example:9121", NULL);
    ASSERT_STATUS(send_with("PUT", "/k", "v", "Host: DB1.example:9121"), 204);
    ASSERT_STATUS(send_with("GET", "/k", NULL, host), 421);
    assert_error_body(421);
    ASSERT_STATUS(send_with("GET", "/ui/", NULL, host), 421);
    ASSERT_STATUS(send_with("POST", "/v3/kv/deleterange", DELETE_ALL, host), 421);
    /*
     * Real gRPC requests, which use HTTP/2, skip the Host check. The gRPC content type alone must
     * not be enough to skip it, because a web page can set any content type.
     */
    ASSERT_STATUS(get_with("/k", host, "Content-Type: application/grpc"), 421);
    ASSERT_STATUS(send_with("GET", "/k", NULL, "Host: localhost"), 200);
    node_finish(&node);
}

/*
 * An HTTP/1.0 request without a Host header must be accepted, because HAProxy sends its health
 * checks in this form.
 */
Test(exposure, http_1_0_needs_no_host)
{
    static const char bare[] = "GET /livez HTTP/1.0\r\n\r\n";
    static const char named[] = "GET /livez HTTP/1.0\r\nHost: default\r\n\r\n";
    char reply[1024];

    node_start(&node, NULL);
    cr_assert_eq(http_raw_exchange(node.port, bare, strlen(bare), reply, sizeof(reply)), 200);
    cr_assert_eq(http_raw_exchange(node.port, named, strlen(named), reply, sizeof(reply)), 421);
    node_finish(&node);
}

Test(exposure, allowed_hosts_can_be_reloaded)
{
    static const char allowed[] = "allowed-hosts = *.svc.example\n";
    char path[FILES_PATH_BYTES];
    char out[256];

    files_path(path, sizeof(path), "%s/node.ini", node.dir);
    files_write(path, "\n", 1);
    node_start(&node, "--config", path, NULL);
    ASSERT_STATUS(send_with("PUT", "/k", "v", "Host: db.svc.example"), 421);
    files_write(path, allowed, strlen(allowed));
    admin_command(&node, "reload", out, sizeof(out));
    ASSERT_STATUS(send_with("PUT", "/k", "v", "Host: db.svc.example"), 204);
    node_finish(&node);
}

Test(exposure, the_metrics_listener_serves_nothing_else)
{
    static const char *const served[] = {"/livez",
                                         "/readyz",
                                         "/health?serializable=true",
                                         "/metrics",
                                         "/livez/serializable_read",
                                         "/readyz/non_learner?verbose",
                                         "/readyz?verbose&exclude=data_corruption"};
    static const char *const hidden[] = {"/k",        "/?prefix=true",     "/k?watch=true",
                                         "/ui/",      "/version",          "/metrics/../k",
                                         "/readyz/k", "/livez/non_learner"};
    struct http_client *api = client;
    char url[64];

    (void)snprintf(url, sizeof(url), "http://127.0.0.1:%u", free_port());
    node_start(&node, "--listen-metrics", url, NULL);
    ASSERT_STATUS(http_put(api, "/k", "v", &response), 204);
    ASSERT_STATUS(http_put(api, "/readyz/k", "v", &response), 204);
    (void)admin_kill_worker(&node, "apid", SIGKILL);
    ASSERT_STATUS(http_get(api, "/k", &response), 200);
    client = http_client_create(url);
    for (size_t i = 0; i < sizeof(served) / sizeof(served[0]); i++) {
        ASSERT_STATUS(send_with("GET", served[i], NULL, "Host: any.example"), 200);
    }
    for (size_t i = 0; i < sizeof(hidden) / sizeof(hidden[0]); i++) {
        ASSERT_STATUS(http_get(client, hidden[i], &response), 404);
    }
    ASSERT_STATUS(send_with("POST", "/v3/kv/deleterange", DELETE_ALL, NULL), 404);
    ASSERT_STATUS(send_with("POST", "/2", "http://127.0.0.1:1", NULL), 404);
    ASSERT_STATUS(send_with("PUT", "/metrics", "v", NULL), 405);
    ASSERT_STATUS(send_with("PATCH", "/metrics", "{\"/k\":\"v\"}", NULL), 405);
    ASSERT_STATUS(http_delete(client, "/metrics?prefix=true", &response), 405);
    ASSERT_STATUS(http_get(client, "/metrics?prefix=true", &response), 200);
    ASSERT_STATUS(http_get(client, "/metrics?watch=true", &response), 200);
    ASSERT_STATUS(http_get(api, "/k", &response), 200);
    http_client_destroy(api);
    node_finish(&node);
}

Test(exposure, a_loopback_listener_causes_no_warning)
{
    node_start(&node, NULL);
    ASSERT_STATUS(http_get(client, "/metrics", &response), 200);
    cr_assert_not_null(strstr(response.body, "\nmetastore_api_unprotected 0\n"));
    cr_assert_not(node_log_has(&node, "beyond loopback"));
    node_finish(&node);
}
