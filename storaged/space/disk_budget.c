#include "storaged/space/disk_budget.h"

#include <sys/param.h>

#include "storaged/state_machine/history_size.h"

/*
 * The log size is measured again after this many entries or bytes have been applied. Each
 * measurement costs several system calls.
 */
#define MEASURE_INTERVAL_ENTRIES 256
#define MEASURE_INTERVAL_BYTES   (UINT64_C(1) << 20)

const struct space_input *disk_budget_input(struct disk_budget *budget)
{
    const struct applier *applier = budget->options.applier;
    const struct history_size *history = applier_history_size(applier);
    const struct ms_store_meta *meta = applier_meta(applier);
    struct space_input *input = &budget->input;

    engine_stats(budget->options.engine, &input->engine);
    input->progress = *budget->options.progress;
    input->applied = meta->applied;
    input->compact_revision = meta->compact_revision;
    input->history_bytes = history->bytes;
    input->applied_bytes = applier_bytes(applier);
    input->stored_bytes = history->stored_bytes;
    input->dropped_bytes = history->dropped_bytes;
    return input;
}

/* Completes a measurement for the memory engine. Returns the space to reserve for snapshots. */
static uint64_t measure_for_snapshots(struct disk_budget *budget)
{
    const struct disk_budget_options *options = &budget->options;
    struct snapshot_policy *policy = &budget->snapshots;
    struct space_input *input = &budget->input;
    uint64_t written_bytes = 0;

    /* The RocksDB log store underestimates its size while it is reclaiming space. */
    input->log.bytes = MAX(input->log.bytes, snapshot_policy_log_growth_min(policy, input));
    if (policy->pending.file.index != 0) {
        written_bytes = snapshot_files_allocated_bytes(options->files, &policy->pending.file);
    } else {
        const uint64_t free_bytes = snapshot_files_free_bytes(options->files);

        snapshot_policy_disk_measured(policy, free_bytes, log_store_disk_bytes(options->store, 0));
    }
    return snapshot_policy_reserve_bytes(policy, input, written_bytes);
}

static void measure_log(struct disk_budget *budget)
{
    const struct space_input *input = disk_budget_input(budget);
    struct log_store *store = budget->options.store;

    budget->input.log.bytes =
        space_sub(log_store_disk_bytes(store, input->log.since), budget->baseline_bytes);
    budget->measured_at_index = input->applied;
    budget->measured_at_bytes = input->applied_bytes;
    budget->reserve_bytes =
        budget->is_on_disk ? flush_policy_reserve_bytes(input) : measure_for_snapshots(budget);
    log_store_reserve(store, budget->reserve_bytes);
}

/*
 * Restarts the measurement of log growth at the entry with index `since`. baseline_bytes is the
 * size of the log data that already follows that entry.
 */
static void measure_from(struct disk_budget *budget, raft_index since, uint64_t baseline_bytes)
{
    budget->input.log.since = since;
    budget->baseline_bytes = baseline_bytes;
    measure_log(budget);
}

static void update_growth_limit(struct disk_budget *budget)
{
    const uint64_t free_bytes = snapshot_files_free_bytes(budget->options.files);

    budget->input.log.bytes_max =
        budget->is_on_disk ? space_log_growth_max(SPACE_LOG_BYTES, free_bytes)
                           : snapshot_policy_log_growth_max(&budget->snapshots, free_bytes);
}

void disk_budget_init(struct disk_budget *budget, const struct disk_budget_options *options)
{
    raft_index durable_index;

    *budget = (struct disk_budget){
        .options = *options,
        .is_on_disk = engine_is_on_disk(options->engine),
        .input = {.config = options->config, .history_limit_bytes = UINT64_MAX}};
    if (budget->is_on_disk) {
        flush_policy_init(&budget->flushes, disk_budget_input(budget));
        durable_index = options->progress->recorded_flush_index;
    } else {
        snapshot_policy_init(&budget->snapshots, disk_budget_input(budget));
        durable_index = options->progress->newest.index;
    }
    update_growth_limit(budget);
    measure_from(budget, durable_index, 0);
}

void disk_budget_update(struct disk_budget *budget)
{
    const struct applier *applier = budget->options.applier;
    bool has_new_reserve = false;

    if (budget->is_on_disk) {
        const struct space_input *input = disk_budget_input(budget);

        flush_policy_update(&budget->flushes, input);
        has_new_reserve = flush_policy_reserve_bytes(input) != budget->reserve_bytes;
    } else if (applier_history_size(applier)->dropped_bytes != budget->snapshots.removed_bytes) {
        snapshot_policy_update(&budget->snapshots, disk_budget_input(budget));
    }
    if (has_new_reserve ||
        applier_meta(applier)->applied - budget->measured_at_index >= MEASURE_INTERVAL_ENTRIES ||
        applier_bytes(applier) - budget->measured_at_bytes >= MEASURE_INTERVAL_BYTES) {
        measure_log(budget);
    }
}

struct space_limits disk_budget_limits(struct disk_budget *budget)
{
    const struct space_input *input = disk_budget_input(budget);

    return budget->is_on_disk ? flush_policy_limits(&budget->flushes, input)
                              : snapshot_policy_limits(&budget->snapshots, input);
}

bool disk_budget_needs_write_stall(struct disk_budget *budget)
{
    const struct space_input *input = disk_budget_input(budget);

    return !input->engine.has_failed &&
           (budget->is_on_disk ? flush_policy_needs_write_stall(&budget->flushes, input)
                               : snapshot_policy_needs_write_stall(&budget->snapshots, input));
}

raft_index disk_budget_log_compact_index(const struct disk_budget *budget, raft_index index,
                                         uint64_t catch_up_bytes)
{
    struct log_store *store = budget->options.store;
    const uint64_t bytes_max = log_store_disk_bytes(store, index) + catch_up_bytes;
    raft_index low = space_sub(index, budget->options.config->snapshot_catch_up_entries);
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

void disk_budget_snapshot_started(struct disk_budget *budget)
{
    const struct ms_store_meta *meta = applier_meta(budget->options.applier);
    struct log_store *store = budget->options.store;

    if (!budget->is_on_disk) {
        const uint64_t unapplied_bytes = log_store_disk_bytes(store, meta->applied);

        measure_log(budget);
        snapshot_policy_started(&budget->snapshots, &budget->input, meta->applied_term,
                                space_sub(log_store_disk_bytes(store, 0), unapplied_bytes));
        measure_from(budget, meta->applied, unapplied_bytes);
    }
}

void disk_budget_snapshot_written(struct disk_budget *budget, const struct snapshot_file *file)
{
    if (!budget->is_on_disk) {
        snapshot_policy_written(&budget->snapshots, file);
        update_growth_limit(budget);
    }
}

void disk_budget_snapshot_failed(struct disk_budget *budget)
{
    if (!budget->is_on_disk) {
        snapshot_policy_finished(&budget->snapshots);
        measure_from(budget, budget->snapshots.newest.index, 0);
    }
}

void disk_budget_flushed(struct disk_budget *budget, raft_index index)
{
    measure_from(budget, index, log_store_disk_bytes(budget->options.store, index));
}

void disk_budget_log_compacted(struct disk_budget *budget, bool busy)
{
    if (!budget->is_on_disk && !busy) {
        snapshot_policy_finished(&budget->snapshots);
    }
    update_growth_limit(budget);
    measure_log(budget);
}
