#include "storaged/disk_budget.h"

#include <sys/param.h>

#include "storaged/apply/history_size.h"

/*
 * The log size is measured again after this many entries or bytes have been applied. Each
 * measurement costs several system calls.
 */
#define MEASURE_INTERVAL_ENTRIES 256
#define MEASURE_INTERVAL_BYTES   (UINT64_C(1) << 20)

/* Returns a - b, or 0 if b is greater than a. */
static uint64_t sub_saturating(uint64_t a, uint64_t b)
{
    return a > b ? a - b : 0;
}

static bool is_on_disk(const struct disk_budget *budget)
{
    return engine_is_on_disk(budget->options.engine);
}

static uint64_t used_bytes(const struct disk_budget *budget)
{
    struct engine_stats stats;

    engine_stats(budget->options.engine, &stats);
    return stats.used_bytes;
}

/* Returns 1/share of the state size (including history), but at least bytes_min. */
static uint64_t share_of_state(const struct disk_budget *budget, uint64_t share, uint64_t bytes_min)
{
    uint64_t bytes = is_on_disk(budget) ? MIN(used_bytes(budget), budget->needed_bytes)
                                        : budget->newest.content_bytes;

    return MAX(bytes / share, bytes_min);
}

/*
 * Returns the net growth of the keys and their history since startup: bytes stored minus bytes
 * compacted. The result wraps around if the data has shrunk.
 */
static uint64_t kept_bytes(const struct disk_budget *budget)
{
    const struct history_size *history_size = applier_history_size(budget->options.applier);

    return history_size->stored_bytes - history_size->dropped_bytes;
}

/* ---- reclaimable space in an on-disk engine ---- */

/*
 * Updates needed_bytes, an estimate of the disk space that the engine needs for live data. Any
 * space that the engine uses beyond this estimate counts as reclaimable.
 *
 * The estimate is the engine's size minus the size of the compacted history. When an automatic
 * RocksDB compaction frees some of that history, the engine shrinks, but the same amount is still
 * subtracted. To keep the estimate from dropping too low, it may only grow until the next manual
 * compaction finishes.
 */
static void update_needed_bytes(struct disk_budget *budget)
{
    const uint64_t dropped = applier_history_size(budget->options.applier)->dropped_bytes;
    struct engine_stats stats;

    engine_stats(budget->options.engine, &stats);
    if (budget->compacting && !stats.manual_compaction_running) {
        budget->compacting = false;
        budget->dropped_at_finished_compaction = budget->dropped_at_compaction;
        budget->needed_bytes = 0;
    }
    budget->needed_bytes =
        MAX(budget->needed_bytes,
            sub_saturating(stats.used_bytes, dropped - budget->dropped_at_finished_compaction));
}

/*
 * Returns true if the reclaimable disk space is at least `times` * T, where T is the threshold that
 * triggers a manual RocksDB compaction.
 */
static bool has_waste(const struct disk_budget *budget, uint64_t times)
{
    return sub_saturating(used_bytes(budget), budget->needed_bytes) >=
           times * MAX(budget->needed_bytes, DISK_BUDGET_WASTE_BYTES);
}

bool disk_budget_compaction_is_overdue(const struct disk_budget *budget)
{
    return is_on_disk(budget) && has_waste(budget, DISK_BUDGET_OVERDUE_FACTOR);
}

/* ---- snapshots ------------------------------------------------------------------------------ */

static bool is_much_larger(uint64_t old_bytes, uint64_t new_bytes)
{
    return old_bytes > new_bytes * DISK_BUDGET_SHRUNK_FACTOR + DISK_BUDGET_CATCH_UP_BYTES;
}

/*
 * Returns the net growth of the state since startup, modulo 2^64. That is the bytes applied minus
 * the bytes removed by history compaction.
 */
static uint64_t net_growth_bytes(const struct disk_budget *budget)
{
    return applier_bytes(budget->options.applier) -
           applier_history_size(budget->options.applier)->dropped_bytes;
}

/*
 * Returns the number of bytes by which the state is now smaller than its peak size. The peak is
 * measured since the last manual RocksDB compaction.
 */
static uint64_t shrunk_bytes(const struct disk_budget *budget)
{
    const int64_t lost = (int64_t)(budget->net_growth_peak - net_growth_bytes(budget));

    return lost > 0 ? (uint64_t)lost : 0;
}

/* Returns an upper bound on the size of a snapshot taken now. */
static uint64_t next_snapshot_bytes(const struct disk_budget *budget)
{
    uint64_t bytes = MIN(budget->newest.size_bytes + budget->growth.bytes, used_bytes(budget));

    return budget->newest_content_known
               ? MIN(bytes, budget->newest.content_bytes + net_growth_bytes(budget) -
                                budget->net_growth_at_newest)
               : bytes;
}

/*
 * Returns the disk space that the Raft log must leave free for snapshots or for the on-disk engine.
 *
 * While a snapshot is being written, space is needed both to finish it and to write the next one.
 * The space that finishing it will free is subtracted from the amount for the next one.
 */
static uint64_t reserve_bytes(const struct disk_budget *budget)
{
    const struct disk_budget_pending_snapshot *pending = &budget->pending;

    if (is_on_disk(budget)) {
        struct engine_stats stats;

        engine_stats(budget->options.engine, &stats);
        /*
         * Leave space for the engine's scratch space and for its reserve. A Raft log in RocksDB
         * already keeps a reserve of that size free, so add the reserve only for a Raft log in
         * the WAL.
         */
        return stats.scratch_bytes +
               (budget->options.config->raft_log == MS_RAFT_LOG_WAL ? stats.reserve_bytes : 0);
    }
    if (pending->file.index == 0) {
        return next_snapshot_bytes(budget) + DISK_BUDGET_IN_FLIGHT_BYTES;
    }
    return sub_saturating(pending->bytes,
                          snapshot_files_allocated_bytes(budget->options.files, &pending->file)) +
           sub_saturating(budget->growth.bytes + DISK_BUDGET_IN_FLIGHT_BYTES, pending->freed_bytes);
}

/* ---- log growth ---- */

static void measure_log(struct disk_budget *budget)
{
    struct disk_budget_log_growth *growth = &budget->growth;

    growth->bytes = sub_saturating(log_store_disk_bytes(budget->options.store, growth->since),
                                   growth->baseline_bytes);
    growth->measured_at_index = applier_meta(budget->options.applier)->applied;
    growth->measured_at_bytes = applier_bytes(budget->options.applier);
    if (!is_on_disk(budget)) {
        /*
         * The log has grown by at least the size of the entries applied since the last snapshot.
         * The measurement above can be lower than that, because the RocksDB log store
         * underestimates its size while it is reclaiming space.
         */
        uint64_t before = budget->pending.file.index != 0 ? budget->pending.applied_bytes
                                                          : budget->applied_at_newest;

        growth->bytes = MAX(growth->bytes, growth->measured_at_bytes - before);
        if (budget->pending.file.index == 0) {
            budget->disk_bytes = snapshot_files_free_bytes(budget->options.files) +
                                 budget->newest.size_bytes +
                                 log_store_disk_bytes(budget->options.store, 0);
        }
    }
    budget->reserve_bytes = reserve_bytes(budget);
    log_store_reserve(budget->options.store, budget->reserve_bytes);
}

/*
 * Restarts the measurement of log growth at the entry with index `since`. baseline_bytes is the
 * size of the log data that already follows that entry.
 */
static void measure_from(struct disk_budget *budget, raft_index since, uint64_t baseline_bytes)
{
    budget->growth.since = since;
    budget->growth.baseline_bytes = baseline_bytes;
    measure_log(budget);
}

/*
 * Sets the amount by which the log may grow before a snapshot or flush is due. The limit is
 * proportional to the state size, because each snapshot rewrites the whole state. The limit is
 * capped so that both the log and the snapshot fit on disk.
 */
static void update_growth_limit(struct disk_budget *budget)
{
    const struct snapshot_file *newest = &budget->newest;
    uint64_t wanted = MAX(sub_saturating(newest->content_bytes, budget->excess_in_newest) *
                              DISK_BUDGET_LOG_FACTOR,
                          DISK_BUDGET_LOG_BYTES);
    uint64_t available =
        sub_saturating(snapshot_files_free_bytes(budget->options.files), newest->size_bytes) / 2;

    budget->growth_max = MIN(wanted, MAX(available, DISK_BUDGET_LOG_BYTES_MIN));
}

void disk_budget_init(struct disk_budget *budget, const struct disk_budget_options *options,
                      const struct snapshot_file *newest, raft_index durable_index)
{
    *budget = (struct disk_budget){.options = *options,
                                   .dropped_at_compaction =
                                       applier_history_size(options->applier)->dropped_bytes};
    if (!is_on_disk(budget)) {
        budget->newest = *newest;
    }
    budget->history_in_newest = applier_history_size(options->applier)->bytes;
    budget->net_growth_peak = net_growth_bytes(budget);
    budget->applied_at_newest = applier_bytes(options->applier);
    budget->kept_at_newest = kept_bytes(budget);
    budget->dropped_at_finished_compaction = budget->dropped_at_compaction;
    budget->needed_bytes = used_bytes(budget);
    update_growth_limit(budget);
    measure_from(budget, durable_index, 0);
}

void disk_budget_update(struct disk_budget *budget)
{
    const struct applier *applier = budget->options.applier;

    budget->net_growth_peak = net_growth_bytes(budget) + shrunk_bytes(budget);
    if (is_on_disk(budget)) {
        update_needed_bytes(budget);
    }
    if (applier_meta(applier)->applied - budget->growth.measured_at_index >=
            MEASURE_INTERVAL_ENTRIES ||
        applier_bytes(applier) - budget->growth.measured_at_bytes >= MEASURE_INTERVAL_BYTES ||
        (is_on_disk(budget) && reserve_bytes(budget) != budget->reserve_bytes)) {
        measure_log(budget);
    }
}

bool disk_budget_log_is_long(const struct disk_budget *budget)
{
    return budget->growth.bytes >= budget->growth_max;
}

bool disk_budget_log_is_overdue(const struct disk_budget *budget)
{
    const int64_t grown = (int64_t)(kept_bytes(budget) - budget->kept_at_newest);
    uint64_t bytes = budget->growth.bytes;
    uint64_t due = budget->growth_max;

    if (budget->pending.file.index != 0) {
        bytes += budget->pending.log_bytes;
    } else if (applier_meta(budget->options.applier)->applied <= budget->growth.since) {
        /*
         * Do not pause writes while the log has nothing to compact, because the pause could
         * deadlock. Only a log compaction ends the pause. That compaction needs a newly committed
         * entry, and committing an entry can require the paused writes.
         */
        return false;
    }
    if (is_on_disk(budget)) {
        /*
         * Allow a larger log for a larger state. A larger snapshot takes longer to send to a
         * follower, and the log entries written during that time cannot be compacted.
         */
        due = MAX(due, budget->needed_bytes);
    } else if (grown > 0) {
        /*
         * Allow a larger log if the state has grown. Otherwise a workload that only adds data could
         * push the log past the limit below, which would pause writes.
         */
        due += (uint64_t)grown * DISK_BUDGET_LOG_FACTOR;
    }
    return bytes >= due * DISK_BUDGET_OVERDUE_FACTOR;
}

void disk_budget_snapshot_started(struct disk_budget *budget)
{
    const struct ms_store_meta *meta = applier_meta(budget->options.applier);
    struct log_store *store = budget->options.store;
    uint64_t unapplied_bytes = log_store_disk_bytes(store, meta->applied);
    uint64_t bytes;

    if (is_on_disk(budget)) {
        /*
         * do not track the snapshot: with an on-disk engine, snapshots are written only on request
         * and free no disk space
         */
        return;
    }
    measure_log(budget);
    bytes = next_snapshot_bytes(budget);
    budget->pending = (struct disk_budget_pending_snapshot){
        .file = {.index = meta->applied, .term = meta->applied_term},
        .bytes = bytes,
        .freed_bytes =
            sub_saturating(budget->newest.size_bytes +
                               sub_saturating(log_store_disk_bytes(store, 0), unapplied_bytes),
                           bytes),
        .net_growth = net_growth_bytes(budget),
        .log_bytes = budget->growth.bytes,
        .kept_bytes = kept_bytes(budget),
        .history_bytes = applier_history_size(budget->options.applier)->bytes,
        .excess_bytes = sub_saturating(applier_history_size(budget->options.applier)->bytes,
                                       disk_budget_history_bytes_max(budget)),
        .applied_bytes = applier_bytes(budget->options.applier),
    };
    measure_from(budget, meta->applied, unapplied_bytes);
}

void disk_budget_snapshot_written(struct disk_budget *budget, const struct snapshot_file *file)
{
    if (!is_on_disk(budget)) {
        budget->newest_is_much_smaller =
            is_much_larger(budget->newest.size_bytes, file->size_bytes);
        budget->newest = *file;
        budget->net_growth_at_newest = budget->pending.net_growth;
        budget->applied_at_newest = budget->pending.applied_bytes;
        budget->kept_at_newest = budget->pending.kept_bytes;
        budget->history_in_newest = budget->pending.history_bytes;
        budget->excess_in_newest = budget->pending.excess_bytes;
        /*
         * Stop counting the disk space of the log entries that the snapshot covers. Those entries
         * are still on disk, but the log thread removes them before the next append.
         */
        budget->pending.log_bytes = 0;
        budget->newest_content_known = true;
        update_growth_limit(budget);
    }
}

void disk_budget_snapshot_failed(struct disk_budget *budget)
{
    if (!is_on_disk(budget)) {
        budget->pending.file.index = 0;
        measure_from(budget, budget->newest.index, 0);
    }
}

void disk_budget_flushed(struct disk_budget *budget, raft_index index)
{
    measure_from(budget, index, log_store_disk_bytes(budget->options.store, index));
}

void disk_budget_log_compacted(struct disk_budget *budget, bool busy)
{
    if (!busy) {
        budget->pending.file.index = 0;
    }
    update_growth_limit(budget);
    measure_log(budget);
}

/* ---- compaction targets ---- */

raft_index disk_budget_log_compact_index(const struct disk_budget *budget, raft_index index)
{
    struct log_store *store = budget->options.store;
    uint64_t bytes_max =
        log_store_disk_bytes(store, index) +
        MIN(share_of_state(budget, DISK_BUDGET_CATCH_UP_SHARE, DISK_BUDGET_CATCH_UP_BYTES),
            budget->growth_max / 2);
    raft_index low = sub_saturating(index, budget->options.config->snapshot_catch_up_entries);
    raft_index high = index;

    while (low < high) {
        raft_index middle = low + (high - low) / 2;

        if (log_store_disk_bytes(store, middle) <= bytes_max) {
            high = middle;
        } else {
            low = middle + 1;
        }
    }
    return high;
}

bool disk_budget_has_shrunk(const struct disk_budget *budget)
{
    return budget->newest.size_bytes + budget->growth.bytes >
           next_snapshot_bytes(budget) * DISK_BUDGET_SHRUNK_FACTOR + DISK_BUDGET_SHRUNK_BYTES;
}

bool disk_budget_has_stale_snapshot(const struct disk_budget *budget,
                                    const struct snapshot_file *newest)
{
    return is_on_disk(budget) ? is_much_larger(newest->size_bytes, used_bytes(budget))
                              : budget->newest_is_much_smaller;
}

uint64_t disk_budget_dead_bytes(const struct disk_budget *budget)
{
    return applier_history_size(budget->options.applier)->dropped_bytes -
           budget->dropped_at_compaction;
}

bool disk_budget_compaction_is_due(const struct disk_budget *budget, bool is_full)
{
    const uint64_t dead = disk_budget_dead_bytes(budget);
    struct engine_stats stats;

    if (is_full) {
        return dead > 0 || !budget->has_compacted;
    }
    engine_stats(budget->options.engine, &stats);
    /*
     * RocksDB eventually reclaims overwritten data by itself. Force a compaction only if much space
     * can be reclaimed or free space is low.
     */
    return has_waste(budget, 1) ||
           stats.used_bytes >
               sub_saturating(stats.used_bytes, shrunk_bytes(budget)) * DISK_BUDGET_SHRUNK_FACTOR +
                   DISK_BUDGET_SHRUNK_BYTES ||
           dead > MAX(sub_saturating(stats.limit_bytes, stats.used_bytes) / 2,
                      stats.used_bytes / DISK_BUDGET_COMPACTION_SHARE);
}

uint64_t disk_budget_take_compaction_retry(struct disk_budget *budget)
{
    if (budget->compaction_retries == 0 ||
        used_bytes(budget) + budget->expected_reclaim_bytes / 2 <= budget->used_at_compaction) {
        budget->compaction_retries = 0;
        return 0;
    }
    budget->compaction_retries--;
    return budget->expected_reclaim_bytes;
}

void disk_budget_compaction_started(struct disk_budget *budget)
{
    budget->used_at_compaction = used_bytes(budget);
    budget->expected_reclaim_bytes =
        MIN(disk_budget_dead_bytes(budget), budget->used_at_compaction);
    budget->compaction_retries = DISK_BUDGET_COMPACTION_RETRIES;
    budget->has_compacted = true;
    budget->compacting = true;
    budget->net_growth_peak = net_growth_bytes(budget);
    budget->dropped_at_compaction = applier_history_size(budget->options.applier)->dropped_bytes;
}

/* ---- history ---- */

/*
 * Returns how many bytes of MVCC history fit on disk with the memory engine. Each byte of history
 * costs several bytes of disk space: it is stored in two snapshots, and the Raft log may grow in
 * proportion to the snapshot size.
 */
static uint64_t history_bytes_on_disk(const struct disk_budget *budget)
{
    const uint64_t keys_bytes =
        sub_saturating(budget->newest.size_bytes, budget->history_in_newest);

    return sub_saturating(budget->disk_bytes / 2, keys_bytes) / DISK_BUDGET_HISTORY_SHARE;
}

uint64_t disk_budget_history_bytes_max(const struct disk_budget *budget)
{
    const struct ms_config *config = budget->options.config;
    struct engine_stats stats;

    if (config->history == 0) {
        return UINT64_MAX;
    }
    if (config->history_max_bytes != 0) {
        return config->history_max_bytes;
    }
    engine_stats(budget->options.engine, &stats);
    return MIN(MAX(stats.limit_bytes / DISK_BUDGET_HISTORY_SHARE, DISK_BUDGET_HISTORY_BYTES_MIN),
               DISK_BUDGET_HISTORY_BYTES);
}

uint64_t disk_budget_history_bytes_available(const struct disk_budget *budget)
{
    const struct applier *applier = budget->options.applier;
    uint64_t available = is_on_disk(budget) ? UINT64_MAX : history_bytes_on_disk(budget);
    struct engine_stats stats;
    uint64_t excess;

    engine_stats(budget->options.engine, &stats);
    excess = sub_saturating(stats.used_bytes, engine_nearly_full_bytes(stats.limit_bytes));
    if (is_on_disk(budget)) {
        excess = sub_saturating(excess, applier_history_size(applier)->dropped_bytes -
                                            budget->dropped_at_finished_compaction);
    }
    /*
     * The engine is `excess` bytes over its nearly-full threshold, so shrink the history by that
     * amount. Skip this while an earlier compaction is still removing history, because `excess`
     * includes the bytes that it is about to free.
     */
    if (excess > 0 && stats.compacted_to >= applier_meta(applier)->compact_revision) {
        available = MIN(available, sub_saturating(applier_history_size(applier)->bytes, excess));
    }
    return MIN(disk_budget_history_bytes_max(budget),
               MAX(available, DISK_BUDGET_HISTORY_BYTES_MIN));
}
