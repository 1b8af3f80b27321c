/*
 * Tests the gauges that /metrics takes from the status page.
 */
#include "common/kv/alarm.h"
#include "tests/unit/apid/api_fixture.h"

Test(status_endpoints, metrics_show_the_status_page)
{
    static const char *const lines[] = {
        "\netcd_server_proposals_applied_total 41\n",
        "\nmetastore_alarm_active{alarm=\"NOSPACE\"} 0\n",
        "\nmetastore_alarm_active{alarm=\"CORRUPT\"} 1\n",
        "\nmetastore_peer_leader_link_saturated 1\n",
        "\nmetastore_worker_hung{worker=\"raftd\"} 0\n",
        "\nmetastore_worker_hung{worker=\"apid\"} 1\n",
        "\nmetastore_http_connections 7\n",
        "\netcd_debugging_mvcc_watcher_total 9\n",
    };
    struct ms_status_page *page;
    const char *response;
    int fd;

    fixture_start(FIXTURE_TIMEOUT_MS);
    page = fixture.status_page;
    ms_status_set(&page->storaged.applied, 41);
    ms_status_set(&page->storaged.alarms, MS_ALARM_BIT(MS_ALARM_CORRUPT));
    ms_status_set(&page->raftd.is_leader_link_saturated, 1);
    ms_status_set(&page->supervisor.is_hung[MS_ROLE_APID], 1);
    ms_status_set(&page->apids[1].connections, 2);
    ms_status_set(&page->apids[1].watches, 3);
    ms_status_set(&page->apids[MS_API_WORKERS_MAX - 1].connections, 5);
    ms_status_set(&page->apids[MS_API_WORKERS_MAX - 1].watches, 6);
    fd = fixture_connect(fixture.port);
    response = fixture_request(fd, "GET /metrics HTTP/1.1\r\nHost: x\r\n\r\n");
    for (size_t i = 0; i < sizeof(lines) / sizeof(lines[0]); i++) {
        cr_expect_not_null(strstr(response, lines[i]), "missing: %s", lines[i]);
    }
    (void)close(fd);
}
