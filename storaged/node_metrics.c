/*
 * Publishes the gauges that describe the store, the Raft log and their file systems.
 */
#include <sys/statvfs.h>

#include "common/auth/state.h"
#include "common/clock.h"
#include "common/kv/standby.h"
#include "storaged/apply/lease_table.h"
#include "storaged/disk/node_dirs.h"
#include "storaged/node_private.h"
#include "storaged/rocks/setup.h"

static void publish_standby(struct ms_metrics *metrics, const struct ms_standby *standby)
{
    static const struct ms_standby_position none;
    const bool is_active = standby->role == MS_STANDBY_ACTIVE;
    const struct ms_standby_position *position = is_active ? &standby->position : &none;
    const uint64_t now_ms = is_active ? ms_clock_wall_ms() : 0;

    ms_metrics_set(metrics, MS_METRIC_STANDBY_INCONSISTENT,
                   (position->flags & MS_STANDBY_INCONSISTENT) != 0);
    ms_metrics_set(metrics, MS_METRIC_STANDBY_DIVERGED,
                   (position->flags & MS_STANDBY_DIVERGED) != 0);
    ms_metrics_set(metrics, MS_METRIC_STANDBY_SOURCE_ID, position->source_id);
    ms_metrics_set(metrics, MS_METRIC_STANDBY_REVISION, position->revision);
    ms_metrics_set(metrics, MS_METRIC_STANDBY_LAG_REVISIONS, ms_standby_lag_revisions(position));
    ms_metrics_set(metrics, MS_METRIC_STANDBY_LAG_SECONDS,
                   now_ms > standby->synced_ms ? (now_ms - standby->synced_ms) / 1000 : 0);
    ms_metrics_set(metrics, MS_METRIC_STANDBY, is_active);
}

void node_metrics_publish_store(struct store_node *node)
{
    const struct ms_store_meta *meta = applier_meta(node->applier);
    struct ms_metrics *metrics = node->options.metrics;
    struct engine_stats stats;

    engine_stats(node->parts.engine, &stats);
    if (metrics == NULL) {
        return;
    }
    /*
     * Set AUTH_ENABLED before STORE_APPLIED. Once STORE_APPLIED reaches the end of the log, the
     * supervisor assumes that AUTH_ENABLED is up to date.
     */
    ms_metrics_set(metrics, MS_METRIC_AUTH_ENABLED, apply_auth(node->parts.apply)->is_enabled);
    publish_standby(metrics, apply_standby(node->parts.apply));
    ms_metrics_set(metrics, MS_METRIC_STORE_APPLIED, meta->applied);
    ms_metrics_set(metrics, MS_METRIC_STORE_REVISION, meta->revision);
    ms_metrics_set(metrics, MS_METRIC_STORE_COMPACTED, meta->compact_revision);
    ms_metrics_set(metrics, MS_METRIC_STORE_KEYS, meta->keys);
    ms_metrics_set(metrics, MS_METRIC_LEASES, lease_table_count(apply_leases(node->parts.apply)));
    ms_metrics_set(metrics, MS_METRIC_STORE_BYTES, stats.used_bytes);
    ms_metrics_set(metrics, MS_METRIC_STORE_LIMIT_BYTES, stats.limit_bytes);
    ms_metrics_set(metrics, MS_METRIC_STORE_FULL, node->api.memory_full);
    ms_metrics_set(metrics, MS_METRIC_ALARM_NO_SPACE,
                   (node->api.alarms & MS_ALARM_BIT(MS_ALARM_NO_SPACE)) != 0);
    ms_metrics_set(metrics, MS_METRIC_ALARM_CORRUPT,
                   (node->api.alarms & MS_ALARM_BIT(MS_ALARM_CORRUPT)) != 0);
    ms_metrics_set(metrics, MS_METRIC_RING_RESULT, api_links_backlog_bytes(&node->api));
}

void node_metrics_publish_log(struct store_node *node)
{
    struct log_state state;

    if (node->options.metrics == NULL) {
        return;
    }
    log_store_state(node->parts.store, &state);
    ms_metrics_set(node->options.metrics, MS_METRIC_LOG_FIRST_INDEX, state.first_index);
    ms_metrics_set(node->options.metrics, MS_METRIC_LOG_LAST_INDEX, state.last_index);
    ms_metrics_set(node->options.metrics, MS_METRIC_SNAPSHOT_INDEX, state.snapshot_index);
}

/* Publishes the space of the file system that holds `path`. On an error, keeps the old values. */
static void publish_space(struct ms_metrics *metrics, const char *path, enum ms_metric free_metric,
                          enum ms_metric size_metric)
{
    struct statvfs fs;

    if (statvfs(path, &fs) == 0) {
        ms_metrics_set(metrics, free_metric, (uint64_t)fs.f_bavail * fs.f_frsize);
        ms_metrics_set(metrics, size_metric, (uint64_t)fs.f_blocks * fs.f_frsize);
    }
}

void node_metrics_publish_periodic(struct store_node *node)
{
    const struct ms_config *config = node->options.config;
    const char *log_dir =
        config->raft_log == MS_RAFT_LOG_ROCKSDB ? NODE_DIR_ROCKS_LOG : NODE_DIR_WAL;
    struct ms_metrics *metrics = node->options.metrics;
    struct ms_err err = {.status = MS_OK};
    char path[MS_CONFIG_PATH_BYTES];

    if (metrics == NULL) {
        return;
    }
    if (config->storage == MS_STORAGE_ROCKSDB) {
        rocks_setup_update_metrics(node->parts.engine, &node->rocks_published, metrics);
    }
    publish_space(metrics, config->node_dir, MS_METRIC_DATA_FREE_BYTES, MS_METRIC_DATA_SIZE_BYTES);
    /* With --wal-dir, the log directory is a symbolic link to another file system. */
    if (node_dirs_path(config, log_dir, path, &err) == MS_OK) {
        publish_space(metrics, path, MS_METRIC_LOG_FREE_BYTES, MS_METRIC_LOG_SIZE_BYTES);
    }
}
