/*
 * Tests metric updates and the Prometheus text output.
 */
#include "common/status/metrics.h"
#include "common/status/metrics_render.h"

#include <criterion/criterion.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

enum {
    TEXT_BYTES = 512 * 1024
};

struct metrics_fixture {
    int fds[MS_ROLE_COUNT];
    struct ms_metrics_page *page;
    char *text;
};

static void metrics_fixture_init(struct metrics_fixture *f)
{
    struct ms_err err;

    cr_assert_eq(ms_metrics_page_create(f->fds, &f->page, &err), MS_OK, "%s", err.text);
    f->text = calloc(1, TEXT_BYTES);
    cr_assert_not_null(f->text);
}

static void metrics_fixture_fini(struct metrics_fixture *f)
{
    free(f->text);
    ms_metrics_page_unmap(f->page);
    ms_role_page_close(f->fds);
}

static const char *render(struct metrics_fixture *f)
{
    size_t len_bytes =
        ms_metrics_render(ms_metrics_slot(f->page, MS_ROLE_APID, 0), f->text, TEXT_BYTES);

    cr_assert_lt(len_bytes, TEXT_BYTES);
    cr_assert_eq(len_bytes, strlen(f->text));
    return f->text;
}

static void assert_line(struct metrics_fixture *f, const char *line)
{
    char needle[256];

    (void)snprintf(needle, sizeof(needle), "\n%s\n", line);
    cr_assert_not_null(strstr(render(f), needle), "no line \"%s\" in\n%s", line, f->text);
}

Test(metrics, durations_are_shown_in_seconds)
{
    struct metrics_fixture f;

    metrics_fixture_init(&f);
    ms_metrics_add(ms_metrics_slot(f.page, MS_ROLE_SUPERVISOR, 0), MS_METRIC_DOWNTIME_APID,
                   1004000000);
    assert_line(&f, "# TYPE metastore_worker_downtime_seconds_total counter");
    assert_line(&f, "metastore_worker_downtime_seconds_total{worker=\"apid\"} 1.004000000");
    metrics_fixture_fini(&f);
}

Test(metrics, members_are_shown_until_they_are_replaced)
{
    const struct ms_member_metrics members[] = {{.id = 1, .is_connected = true},
                                                {.id = 7, .lag_entries = 42}};
    struct metrics_fixture f;
    struct ms_metrics *slot;

    metrics_fixture_init(&f);
    slot = ms_metrics_slot(f.page, MS_ROLE_RAFTD, 0);
    ms_metrics_set_members(slot, members, 2);
    assert_line(&f, "metastore_member_lag_entries{member=\"7\"} 42");
    assert_line(&f, "metastore_member_connected{member=\"7\"} 0");
    ms_metrics_set_members(slot, members, 1);
    assert_line(&f, "metastore_member_connected{member=\"1\"} 1");
    cr_assert_null(strstr(render(&f), "member=\"7\""));
    metrics_fixture_fini(&f);
}

Test(metrics, values_outlive_the_mapping_that_wrote_them)
{
    struct metrics_fixture f;
    struct ms_metrics_page *other;
    struct ms_metrics *slot;

    metrics_fixture_init(&f);
    slot = ms_metrics_slot(f.page, MS_ROLE_RAFTD, 0);
    ms_metrics_set(slot, MS_METRIC_RAFT_TERM, 7);
    ms_metrics_add(slot, MS_METRIC_RAFT_PROPOSALS, 3);
    ms_metrics_add(slot, MS_METRIC_RAFT_PROPOSALS, 4);
    cr_assert_eq(ms_metrics_page_map(MS_ROLE_APID, f.fds, &other, NULL), MS_OK);
    slot = ms_metrics_slot(other, MS_ROLE_RAFTD, 0);
    cr_assert_eq(ms_metrics_get(slot, MS_METRIC_RAFT_TERM), 7);
    cr_assert_eq(ms_metrics_get(slot, MS_METRIC_RAFT_PROPOSALS), 7);
    ms_metrics_page_unmap(other);
    assert_line(&f, "metastore_raft_term 7");
    assert_line(&f, "metastore_raft_proposals_total 7");
    metrics_fixture_fini(&f);
}

Test(metrics, page_can_be_found_from_any_slot)
{
    struct metrics_fixture f;

    metrics_fixture_init(&f);
    ms_metrics_set(ms_metrics_slot(f.page, MS_ROLE_STORAGED, 0), MS_METRIC_LEASES, 7);
    for (enum ms_role role = 0; role < MS_ROLE_COUNT; role++) {
        const uint32_t last = role == MS_ROLE_APID ? MS_API_WORKERS_MAX - 1 : 0;

        (void)ms_metrics_render(ms_metrics_slot(f.page, role, last), f.text, TEXT_BYTES);
        cr_assert_not_null(strstr(f.text, "\nmetastore_leases 7\n"));
    }
    metrics_fixture_fini(&f);
}

Test(metrics, several_api_processes_are_shown_as_their_sum)
{
    struct metrics_fixture f;

    metrics_fixture_init(&f);
    ms_metrics_set(ms_metrics_slot(f.page, MS_ROLE_APID, 0), MS_METRIC_WATCH_STREAMS, 2);
    ms_metrics_set(ms_metrics_slot(f.page, MS_ROLE_APID, 3), MS_METRIC_WATCH_STREAMS, 5);
    ms_metrics_count_request(ms_metrics_slot(f.page, MS_ROLE_APID, 0), MS_ROUTE_PUT, 204);
    ms_metrics_count_request(ms_metrics_slot(f.page, MS_ROLE_APID, 1), MS_ROUTE_PUT, 204);
    ms_metrics_count_request(ms_metrics_slot(f.page, MS_ROLE_APID, 1), MS_ROUTE_GET, 299);
    assert_line(&f, "etcd_debugging_mvcc_watch_stream_total 7");
    assert_line(&f, "metastore_http_requests_total{route=\"put\",code=\"204\"} 2");
    assert_line(&f, "metastore_http_requests_total{route=\"get\",code=\"other\"} 1");
    metrics_fixture_fini(&f);
}

Test(metrics, histogram_buckets_are_cumulative)
{
    struct metrics_fixture f;
    struct ms_metrics *slot;

    metrics_fixture_init(&f);
    slot = ms_metrics_slot(f.page, MS_ROLE_STORAGED, 0);
    ms_metrics_observe(slot, MS_HISTOGRAM_SNAPSHOT, 0);
    ms_metrics_observe(slot, MS_HISTOGRAM_SNAPSHOT, 10000);
    ms_metrics_observe(slot, MS_HISTOGRAM_SNAPSHOT, 10001);
    ms_metrics_observe(slot, MS_HISTOGRAM_SNAPSHOT, 40000);
    ms_metrics_observe(slot, MS_HISTOGRAM_SNAPSHOT, UINT64_C(100000000000));
    assert_line(&f, "metastore_snapshot_duration_seconds_bucket{le=\"1e-05\"} 2");
    assert_line(&f, "metastore_snapshot_duration_seconds_bucket{le=\"2e-05\"} 3");
    assert_line(&f, "metastore_snapshot_duration_seconds_bucket{le=\"4e-05\"} 4");
    assert_line(&f, "metastore_snapshot_duration_seconds_bucket{le=\"20.97152\"} 4");
    assert_line(&f, "metastore_snapshot_duration_seconds_bucket{le=\"+Inf\"} 5");
    assert_line(&f, "metastore_snapshot_duration_seconds_sum 100.000060001");
    assert_line(&f, "metastore_snapshot_duration_seconds_count 5");
    metrics_fixture_fini(&f);
}

Test(metrics, a_full_table_drops_the_peer_that_was_updated_least_recently)
{
    const struct ms_peer_traffic traffic = {.sent_bytes = 1};
    struct metrics_fixture f;
    struct ms_metrics *slot;

    metrics_fixture_init(&f);
    slot = ms_metrics_slot(f.page, MS_ROLE_RAFTD, 0);
    for (node_id id = 2; id <= 0xff; id++) {
        ms_metrics_add_peer(slot, 1, &traffic);
        ms_metrics_add_peer(slot, id, &traffic);
    }
    assert_line(&f, "etcd_network_peer_sent_bytes_total{To=\"1\"} 254");
    assert_line(&f, "etcd_network_peer_sent_bytes_total{To=\"ff\"} 1");
    cr_assert_null(strstr(f.text, "To=\"2\""));
    metrics_fixture_fini(&f);
}

Test(metrics, histogram_combines_labels_with_le)
{
    struct metrics_fixture f;

    metrics_fixture_init(&f);
    ms_metrics_observe(ms_metrics_slot(f.page, MS_ROLE_APID, 0), MS_HISTOGRAM_HTTP_PUT, 15000);
    assert_line(&f, "metastore_http_request_duration_seconds_bucket{route=\"put\",le=\"2e-05\"} 1");
    assert_line(&f, "metastore_http_request_duration_seconds_count{route=\"put\"} 1");
    metrics_fixture_fini(&f);
}

Test(metrics, request_latency_is_recorded_by_route)
{
    struct metrics_fixture f;
    struct ms_metrics *apid;

    metrics_fixture_init(&f);
    apid = ms_metrics_slot(f.page, MS_ROLE_APID, 0);
    ms_metrics_observe_request(apid, MS_ROUTE_DELETE, 204, 15000);
    /* Health checks are counted in the "other" histogram. */
    ms_metrics_observe_request(apid, MS_ROUTE_HEALTH, 200, 15000);
    assert_line(&f, "metastore_http_request_duration_seconds_count{route=\"delete\"} 1");
    assert_line(&f, "metastore_http_request_duration_seconds_count{route=\"other\"} 1");
    assert_line(&f, "metastore_http_request_duration_seconds_count{route=\"get\"} 0");
    metrics_fixture_fini(&f);
}

/*
 * The Prometheus format requires one HELP line and one TYPE line per metric name, before the first
 * sample of that metric. All samples of a metric must be adjacent.
 */
Test(metrics, each_name_has_one_help_line_and_adjacent_samples)
{
    struct metrics_fixture f;
    char seen[256][96];
    size_t seen_count = 0;
    char current[96] = "";
    char *rest;

    metrics_fixture_init(&f);
    (void)render(&f);
    for (char *line = strtok_r(f.text, "\n", &rest); line != NULL;
         line = strtok_r(NULL, "\n", &rest)) {
        if (strncmp(line, "# HELP ", 7) == 0) {
            cr_assert_eq(sscanf(line, "# HELP %95s", current), 1);
            cr_assert_gt(strlen(line), strlen("# HELP  ") + strlen(current), "%s: no help", line);
            for (size_t i = 0; i < seen_count; i++) {
                cr_assert_str_neq(seen[i], current, "described twice");
            }
            cr_assert_lt(seen_count, 256);
            (void)strcpy(seen[seen_count++], current);
        } else if (strncmp(line, "# TYPE ", 7) == 0) {
            cr_assert_eq(strncmp(line + 7, current, strlen(current)), 0, "%s", line);
        } else {
            cr_assert_eq(strncmp(line, current, strlen(current)), 0, "%s is not a %s", line,
                         current);
            cr_assert_not_null(strchr(line, ' '));
        }
    }
    metrics_fixture_fini(&f);
}

Test(metrics, short_buffer_is_truncated_and_full_length_returned)
{
    struct metrics_fixture f;
    size_t whole;
    char small[100];

    metrics_fixture_init(&f);
    whole = ms_metrics_render(ms_metrics_slot(f.page, MS_ROLE_APID, 0), NULL, 0);
    cr_assert_gt(whole, sizeof(small));
    memset(small, 'x', sizeof(small));
    cr_assert_eq(
        ms_metrics_render(ms_metrics_slot(f.page, MS_ROLE_APID, 0), small, sizeof(small) - 1),
        whole);
    cr_assert_eq(small[sizeof(small) - 1], 'x');
    cr_assert_eq(small[sizeof(small) - 2], '\0');
    metrics_fixture_fini(&f);
}
