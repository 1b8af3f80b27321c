/*
 * Serves /health, /livez, /readyz, /metrics and /version. This file collects the node's state, and
 * health.c evaluates it.
 */
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "apid/rest/health.h"
#include "apid/rest/rest.h"
#include "common/kv/alarm.h"
#include "common/node/etcd_version.h"
#include "common/status/metrics_render.h"
#include "common/status/promotion.h"

/* Space for the metrics text to grow before its buffer must be replaced. */
#define METRICS_SPARE_BYTES ((size_t)16 << 10)

/* Above this rate, untrusted connections get the metrics text that was rendered last. */
#define METRICS_BURST       50
#define METRICS_INTERVAL_MS 20

static struct health_state collect_health(const struct rest *rest, struct ms_instant now)
{
    const struct ms_status_page *page = store_status_page(rest->store);
    bool in_memory = rest->storage == MS_STORAGE_MEMORY;
    const uint32_t gate_state = store_gate_state(rest->store);
    struct store_health store;
    struct health_state state;

    store_get_health(rest->store, now, &store);
    state = (struct health_state){
        .outage = store_outage(rest->store),
        .memory_full = store.is_full && in_memory,
        /*
         * log_full is also set if the RocksDB store is full, because a full RocksDB store and a
         * full Raft log both mean that the disk is full.
         */
        .log_full = store.is_full && !in_memory,
        .alarms = store.alarms,
        .store_open = store.is_open,
        .draining = rest->draining || (gate_state & GATE_BIT(GATE_REMOVED)) != 0,
        .awaits_auth = ms_status_get(&page->supervisor.awaits_auth) != 0,
        .is_standby = ms_status_get(&page->storaged.is_standby) != 0,
        .applied = store.applied,
        .raftd_down_ms = store.raftd_down_ms,
        .storaged_down_ms = store.storaged_down_ms,
        .storaged_unavailable_ms = store.storaged_silent_ms,
        .down_limit_ms = rest->down_limit_ms,
        .gate_state = gate_state,
    };
    if (store.has_raft) {
        /*
         * While raftd is down or hangs, the status page still names the last known leader. Report
         * that there is no leader once this has lasted for longer than an election timeout.
         */
        const uint64_t unavailable_ms = MAX(store.raftd_down_ms, store.raftd_overdue_ms);

        state.has_leader = store.raft.leader != 0 && store.raft.is_cut_off == 0 &&
                           unavailable_ms <= rest->election_timeout_ms;
        state.log_full = state.log_full || store.raft.log_full != 0;
        state.is_learner = store.raft.is_learner != 0;
        state.awaits_promotion = state.is_learner && ms_promotion_is_pending(page);
        state.log_stalled = store.raft.log_stalled != 0;
        state.quorum_stalled = store.raft.quorum_stalled != 0;
        state.catch_up_index = store.raft.catch_up_index;
    }
    return state;
}

/*
 * Updates the metrics for cluster health. apid computes them instead of raftd, so that they are
 * correct even if raftd is down or suspended.
 */
static void sample_cluster_health(const struct rest *rest, struct ms_instant now)
{
    struct ms_cluster_health health;
    struct ms_node_status node;

    store_get_node_status(rest->store, now, &node);
    ms_cluster_health_assess(&node, &health);
    ms_metrics_set(rest->metrics, MS_METRIC_CLUSTER_VOTERS, health.voters);
    ms_metrics_set(rest->metrics, MS_METRIC_CLUSTER_VOTERS_HEALTHY, health.voters_healthy);
    ms_metrics_set(rest->metrics, MS_METRIC_CLUSTER_UNREACHABLE, health.members_unreachable);
    ms_metrics_set(rest->metrics, MS_METRIC_CLUSTER_TOLERANCE, health.failure_tolerance);
    ms_metrics_set(rest->metrics, MS_METRIC_CLUSTER_ZONES, health.zones_with_voters);
    ms_metrics_set(rest->metrics, MS_METRIC_CLUSTER_ZONES_CRITICAL, health.zones_critical);
}

/* Updates the gauges whose values the processes publish on the status page. */
static void sample_status_page(struct ms_metrics *metrics, const struct ms_status_page *page)
{
    const struct {
        enum ms_metric metric;
        const struct ms_status_value *value;
    } gauges[] = {
        {MS_METRIC_STORE_APPLIED, &page->storaged.applied},
        {MS_METRIC_STORE_REVISION, &page->storaged.revision},
        {MS_METRIC_STORE_COMPACTED, &page->storaged.compact_revision},
        {MS_METRIC_AUTH_ENABLED, &page->storaged.is_auth_enabled},
        {MS_METRIC_STORE_FULL, &page->storaged.is_full},
        {MS_METRIC_DB_BYTES, &page->storaged.size_bytes},
        {MS_METRIC_DB_BYTES_IN_USE, &page->storaged.size_bytes},
        {MS_METRIC_QUOTA_BYTES, &page->storaged.quota_bytes},
        {MS_METRIC_STANDBY_INCONSISTENT, &page->storaged.is_standby_inconsistent},
        {MS_METRIC_STANDBY_DIVERGED, &page->storaged.has_standby_diverged},
        {MS_METRIC_STANDBY_DIFFERENCE, &page->storaged.has_standby_difference},
        {MS_METRIC_STANDBY_SOURCE_ID, &page->storaged.standby_source_id},
        {MS_METRIC_STANDBY_REVISION, &page->storaged.standby_revision},
        {MS_METRIC_STANDBY_LAG_REVISIONS, &page->storaged.standby_lag_revisions},
        {MS_METRIC_STANDBY_LAG_SECONDS, &page->storaged.standby_lag_s},
        {MS_METRIC_STANDBY_VERIFIED_REVISION, &page->storaged.standby_verified_revision},
        {MS_METRIC_STANDBY_SOURCE_BYTES, &page->storaged.standby_source_bytes},
        {MS_METRIC_STANDBY_TAKEOVER, &page->storaged.is_standby_taking_over},
        {MS_METRIC_STANDBY, &page->storaged.is_standby},
        {MS_METRIC_LOG_FIRST_INDEX, &page->storaged.log_first_index},
        {MS_METRIC_LOG_LAST_INDEX, &page->storaged.log_last_index},
        {MS_METRIC_SNAPSHOT_INDEX, &page->storaged.snapshot_index},
        {MS_METRIC_PEER_LEADER_LINK_SATURATED, &page->raftd.is_leader_link_saturated},
        {MS_METRIC_RAFT_FOLLOWER_FULL, &page->raftd.has_full_follower},
        {MS_METRIC_HUNG_RAFTD, &page->supervisor.is_hung[MS_ROLE_RAFTD]},
        {MS_METRIC_HUNG_STORAGED, &page->supervisor.is_hung[MS_ROLE_STORAGED]},
        {MS_METRIC_HUNG_APID, &page->supervisor.is_hung[MS_ROLE_APID]},
        {MS_METRIC_ARCHIVE_INTERVAL, &page->supervisor.archive_interval_s},
        {MS_METRIC_BACKUP_RESTORABLE, &page->supervisor.restorable_time_s},
        {MS_METRIC_BACKUP_INTERVAL, &page->supervisor.backup_interval_s},
        {MS_METRIC_BACKUP_LAST_SUCCESS, &page->supervisor.backup_time_s},
        {MS_METRIC_BACKUP_LAST_SIZE, &page->supervisor.backup_size_bytes},
    };
    const uint64_t alarms = ms_status_get(&page->storaged.alarms);
    uint64_t connections = 0;
    uint64_t watches = 0;

    for (size_t i = 0; i < sizeof(gauges) / sizeof(gauges[0]); i++) {
        ms_metrics_set(metrics, gauges[i].metric, ms_status_get(gauges[i].value));
    }
    ms_metrics_set(metrics, MS_METRIC_ARCHIVE_LAG, ms_status_page_archive_lag_s(page));
    ms_metrics_set(metrics, MS_METRIC_ALARM_NO_SPACE,
                   (alarms & MS_ALARM_BIT(MS_ALARM_NO_SPACE)) != 0);
    ms_metrics_set(metrics, MS_METRIC_ALARM_CORRUPT,
                   (alarms & MS_ALARM_BIT(MS_ALARM_CORRUPT)) != 0);
    for (size_t i = 0; i < MS_API_WORKERS_MAX; i++) {
        connections += ms_status_get(&page->apids[i].connections);
        watches += ms_status_get(&page->apids[i].watches);
    }
    ms_metrics_set(metrics, MS_METRIC_API_CONNECTIONS, connections);
    ms_metrics_set(metrics, MS_METRIC_WATCHES, watches);
}

/* Renders the metrics into `cache`. Returns false if memory is exhausted. */
static bool render_metrics(const struct rest *rest, struct rest_metrics *cache)
{
    while ((cache->len_bytes = ms_metrics_render(rest->metrics, cache->text,
                                                 cache->capacity_bytes)) >= cache->capacity_bytes) {
        free(cache->text);
        cache->text = malloc(cache->len_bytes + METRICS_SPARE_BYTES);
        cache->capacity_bytes = cache->text != NULL ? cache->len_bytes + METRICS_SPARE_BYTES : 0;
        if (cache->text == NULL) {
            return false;
        }
    }
    return true;
}

struct response status_endpoints_metrics(struct rest *rest, const struct http_exchange *exchange,
                                         struct ms_instant now)
{
    struct rest_metrics *cache = &rest->last_metrics;

    if (cache->text == NULL || !http_is_limited(exchange) ||
        ms_clock_take_token(&cache->bucket, now, METRICS_INTERVAL_MS, METRICS_BURST)) {
        sample_cluster_health(rest, now);
        sample_status_page(rest->metrics, store_status_page(rest->store));
        if (!render_metrics(rest, cache)) {
            return response_error(API_ERROR_BUSY);
        }
    }
    return (struct response){.status = 200,
                             .type = RESPONSE_PROMETHEUS,
                             .body = cache->text,
                             .body_bytes = cache->len_bytes};
}

struct response status_endpoints_version(enum ms_storage_kind storage)
{
#define VERSION_BODY(storage_)                                  \
    "{\"metastore\":\"" MS_VERSION "\",\"storage\":\"" storage_ \
    "\",\"etcdserver\":\"" MS_ETCD_VERSION "\",\"etcdcluster\":\"" MS_ETCD_VERSION "\"}\n"
    const char *body =
        storage == MS_STORAGE_ROCKSDB ? VERSION_BODY("rocksdb") : VERSION_BODY("memory");
#undef VERSION_BODY

    return (struct response){.status = 200,
                             .type = RESPONSE_JSON,
                             .body = body,
                             .body_bytes = strlen(body),
                             .body_is_stable = true};
}

struct response status_endpoints_probe(const struct rest *rest, struct http_exchange *exchange,
                                       const struct api_request *request, bool is_unconfirmed)
{
    const bool excludes_no_space = (request->excluded & MS_ALARM_BIT(MS_ALARM_NO_SPACE)) != 0;
    const struct health_probe probe = {.is_liveness = request->kind == API_LIVEZ,
                                       .excludes_no_space = excludes_no_space,
                                       .is_verbose = request->is_verbose,
                                       .checks = request->checks};
    struct health_state state = collect_health(rest, ms_clock_now());

    state.is_unconfirmed = is_unconfirmed;
    if (request->kind == API_HEALTH) {
        /* As in etcd, a serializable health check does not require a leader. */
        state.has_leader = request->serializable ||
                           (state.has_leader && !is_unconfirmed && !state.awaits_promotion &&
                            gate_serves(gate_decide(state.gate_state, GATE_LOCAL)));
        return health_response(&state, request->excluded);
    }
    if (request->has_checks) {
        return health_probe_response(&state, &probe, http_alloc(exchange, HEALTH_REPORT_BYTES));
    }
    return probe.is_liveness ? livez_response(&state) : readyz_response(&state);
}
