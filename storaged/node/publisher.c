#include "storaged/node/publisher.h"

#include "common/auth/ensured.h"
#include "common/base/clock.h"
#include "common/kv/standby.h"
#include "common/os/disk.h"
#include "storaged/disk/node_dirs.h"
#include "storaged/state_machine/lease_table.h"

/* Only metrics use these measurements of the disk space, so they can be rare. */
#define SPACE_EVERY_TICKS 10u

static void publish_standby(struct ms_storaged_status *status, const struct ms_standby *standby)
{
    static const struct ms_standby_position none;
    const bool is_active = standby->role == MS_STANDBY_ACTIVE;
    const struct ms_standby_position *position = is_active ? &standby->position : &none;
    const uint64_t now_ms = is_active ? ms_clock_wall_ms() : 0;
    const char *difference = (position->flags & MS_STANDBY_FENCING) == 0 ? position->note : "";

    for (size_t i = 0; i < MS_STATUS_DIFFERENCE_BYTES && (i == 0 || difference[i - 1] != '\0');
         i++) {
        atomic_store_explicit(&status->standby_difference[i], difference[i], memory_order_relaxed);
    }
    ms_status_set(&status->has_standby_difference, difference[0] != '\0');
    ms_status_set(&status->is_standby_inconsistent,
                  (position->flags & MS_STANDBY_INCONSISTENT) != 0);
    ms_status_set(&status->has_standby_diverged, (position->flags & MS_STANDBY_DIVERGED) != 0);
    ms_status_set(&status->standby_source_id, position->source_id);
    ms_status_set(&status->standby_revision, position->revision);
    ms_status_set(&status->standby_verified_revision, position->verified_revision);
    ms_status_set(&status->standby_source_bytes, position->source_bytes);
    ms_status_set(&status->is_standby_taking_over, (position->flags & MS_STANDBY_FENCING) != 0);
    ms_status_set(&status->standby_lag_revisions, ms_standby_lag_revisions(position));
    ms_status_set(&status->standby_lag_s,
                  now_ms > standby->synced_ms ? (now_ms - standby->synced_ms) / 1000 : 0);
    ms_status_set(&status->copied_cluster_id, standby->position.source_id);
    ms_status_set(&status->is_standby, is_active);
    ms_status_set(&status->is_promoted, standby->role == MS_STANDBY_PROMOTED);
}

static void publish_auth(struct ms_storaged_status *status, const struct ms_auth *auth)
{
    if (auth->is_enabled) {
        const struct ms_ensured ensured = ms_ensured_find(auth);

        ms_status_set(&status->ensured_cluster_id, ensured.cluster_id);
        ms_status_set(&status->ensured_digest, ensured.digest);
    }
    ms_status_set(&status->is_auth_enabled, auth->is_enabled);
}

void publisher_publish_store(const struct publisher *publisher)
{
    const struct ms_store_meta *meta = applier_meta(publisher->options.applier);
    struct apply *apply = applier_state_machine(publisher->options.applier);
    struct ms_storaged_status *status = publisher->options.status;
    struct ms_metrics *metrics = publisher->options.metrics;
    struct engine_stats stats;

    publish_standby(status, apply_standby(apply));
    publish_auth(status, apply_auth(apply));
    ms_status_set(&status->is_full, publisher->options.api->memory_full);
    ms_status_set(&status->cannot_apply, applier_is_out_of_space(publisher->options.applier));
    ms_status_set(&status->alarms, publisher->options.api->alarms);
    ms_status_set(&status->compact_revision, meta->compact_revision);
    ms_status_set(&status->revision, meta->revision);
    /* This release store comes last, so that a reader of `applied` finds the rest up to date. */
    ms_status_set(&status->applied, meta->applied);
    engine_stats(applier_engine(publisher->options.applier), &stats);
    if (metrics == NULL) {
        return;
    }
    ms_metrics_set(metrics, MS_METRIC_STORE_KEYS, meta->keys);
    ms_metrics_set(metrics, MS_METRIC_LEASES, lease_table_count(apply_leases(apply)));
    ms_metrics_set(metrics, MS_METRIC_STORE_BYTES, stats.used_bytes);
    ms_metrics_set(metrics, MS_METRIC_STORE_LIMIT_BYTES, stats.limit_bytes);
    ms_metrics_set(metrics, MS_METRIC_RING_RESULT, api_links_backlog_bytes(publisher->options.api));
}

void publisher_publish_log(const struct publisher *publisher)
{
    struct ms_storaged_status *status = publisher->options.status;
    struct log_state state;

    log_store_state(publisher->options.store, &state);
    ms_status_set(&status->log_first_index, state.first_index);
    ms_status_set(&status->log_last_index, state.last_index);
    ms_status_set(&status->snapshot_index, state.snapshot_index);
}

/* Publishes the space of the file system that holds `path`. On an error, keeps the old values. */
static void publish_space(struct ms_metrics *metrics, const char *path, enum ms_metric free_metric,
                          enum ms_metric size_metric)
{
    const struct ms_disk disk = ms_disk_measure(-1, path);

    if (disk.total_bytes > 0) {
        ms_metrics_set(metrics, free_metric, disk.free_bytes);
        ms_metrics_set(metrics, size_metric, disk.total_bytes);
    }
}

void publisher_publish_periodic(struct publisher *publisher)
{
    const struct ms_config *config = publisher->options.config;
    const char *log_dir =
        config->raft_log == MS_RAFT_LOG_ROCKSDB ? NODE_DIR_ROCKS_LOG : NODE_DIR_WAL;
    struct ms_metrics *metrics = publisher->options.metrics;
    struct ms_err err = {.status = MS_OK};
    char path[MS_CONFIG_PATH_BYTES];

    if (metrics == NULL) {
        return;
    }
    if (config->storage == MS_STORAGE_ROCKSDB) {
        rocks_setup_update_metrics(applier_engine(publisher->options.applier),
                                   &publisher->rocks_published, metrics);
    }
    if (publisher->ticks++ % SPACE_EVERY_TICKS != 0) {
        return;
    }
    publish_space(metrics, config->node_dir, MS_METRIC_DATA_FREE_BYTES, MS_METRIC_DATA_SIZE_BYTES);
    /* With --wal-dir, the log directory is a symbolic link to another file system. */
    if (node_dirs_path(config, log_dir, path, &err) == MS_OK) {
        publish_space(metrics, path, MS_METRIC_LOG_FREE_BYTES, MS_METRIC_LOG_SIZE_BYTES);
    }
}
