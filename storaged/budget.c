/*
 * budget: measuring, and shares of it.
 */
#include "storaged/budget.h"

#include "storaged/apply/past.h"

/* How much is applied before the log's length is looked at again: that costs some system calls. */
#define MEASURE_INTERVAL_ENTRIES 256
#define MEASURE_INTERVAL_BYTES   (UINT64_C(1) << 20)

static uint64_t least(uint64_t a, uint64_t b)
{
    return a < b ? a : b;
}

static uint64_t greatest(uint64_t a, uint64_t b)
{
    return a > b ? a : b;
}

/* What is left of a when b is taken away. */
static uint64_t less(uint64_t a, uint64_t b)
{
    return a > b ? a - b : 0;
}

static bool is_on_disk(const struct budget *budget)
{
    return engine_is_on_disk(budget->options.engine);
}

static uint64_t used_bytes(const struct budget *budget)
{
    struct engine_stats stats;

    engine_stats(budget->options.engine, &stats);
    return stats.used_bytes;
}

/* One part in so many of the state with its history, but at least so much. */
static uint64_t share_of_state(const struct budget *budget, uint64_t share, uint64_t bytes_min)
{
    uint64_t bytes = is_on_disk(budget) ? least(used_bytes(budget), budget->needed_bytes)
                                        : budget->newest.content_bytes;

    return greatest(bytes / share, bytes_min);
}

static uint64_t history_bytes_max(const struct budget *budget)
{
    return budget->options.config->history == 0
               ? UINT64_MAX
               : share_of_state(budget, BUDGET_HISTORY_SHARE, BUDGET_HISTORY_BYTES);
}

/* What keys and values have gained since the start, without history; modulo 2^64. */
static uint64_t live_bytes(const struct budget *budget)
{
    const struct history_size *history_size = applier_history_size(budget->options.applier);

    return history_size->stored_bytes - history_size_replaced_bytes(history_size);
}

/* ---- waste in an engine on disk ------------------------------------------------------------- */

/* The engine drops dead history by itself, too: only what it has grown by counts as waste. */
static void review_needed(struct budget *budget)
{
    const uint64_t dropped = applier_history_size(budget->options.applier)->dropped_bytes;
    struct engine_stats stats;

    engine_stats(budget->options.engine, &stats);
    if (budget->sweeping && !stats.sweeping) {
        budget->sweeping = false;
        budget->dropped_at_swept = budget->dropped_at_sweep;
        budget->needed_bytes = 0;
    }
    budget->needed_bytes =
        greatest(budget->needed_bytes, less(stats.used_bytes, dropped - budget->dropped_at_swept));
}

/* Whether there is so many times the waste that makes a sweep due. */
static bool has_waste(const struct budget *budget, uint64_t times)
{
    return less(used_bytes(budget), budget->needed_bytes) >=
           times * greatest(budget->needed_bytes, BUDGET_WASTE_BYTES);
}

bool budget_sweep_is_overdue(const struct budget *budget)
{
    return is_on_disk(budget) && has_waste(budget, BUDGET_OVERDUE_FACTOR);
}

/* ---- snapshots ------------------------------------------------------------------------------ */

static bool is_much_larger(uint64_t old_bytes, uint64_t new_bytes)
{
    return old_bytes > new_bytes * BUDGET_SHRUNK_FACTOR + BUDGET_CATCH_UP_BYTES;
}

/* What has come to the state since the start, less the history that has gone; modulo 2^64. */
static uint64_t gained_bytes(const struct budget *budget)
{
    return applier_bytes(budget->options.applier) -
           applier_history_size(budget->options.applier)->dropped_bytes;
}

/* By how much the state is smaller than it has been since the last sweep. */
static uint64_t lost_bytes(const struct budget *budget)
{
    const int64_t lost = (int64_t)(budget->gained_most - gained_bytes(budget));

    return lost > 0 ? (uint64_t)lost : 0;
}

/* How long a snapshot would be now, at most: several things bound it. */
static uint64_t next_snapshot_bytes(const struct budget *budget)
{
    uint64_t bytes = least(budget->newest.size_bytes + budget->growth.bytes, used_bytes(budget));

    return budget->knows_content ? least(bytes, budget->newest.content_bytes +
                                                    gained_bytes(budget) - budget->gained_at_newest)
                                 : bytes;
}

/*
 * How much of the disk must not go to the log. While a snapshot is written that is what it has not
 * taken yet, and what the one after it needs beyond the room that is free by then.
 */
static uint64_t reserve_bytes(const struct budget *budget)
{
    const struct budget_making *making = &budget->making;

    if (is_on_disk(budget)) {
        struct engine_stats stats;

        engine_stats(budget->options.engine, &stats);
        /* A log in RocksDB keeps such a reserve by itself. */
        return stats.scratch_bytes +
               (budget->options.config->raft_log == MS_RAFT_LOG_WAL ? stats.reserve_bytes : 0);
    }
    if (making->file.index == 0) {
        return next_snapshot_bytes(budget) + BUDGET_AHEAD_BYTES;
    }
    return less(making->bytes, snapshot_files_allocated_bytes(budget->options.files, &making->file)) +
           less(budget->growth.bytes + BUDGET_AHEAD_BYTES, making->freed_bytes);
}

/* ---- the log -------------------------------------------------------------------------------- */

static void measure_log(struct budget *budget)
{
    struct budget_growth *growth = &budget->growth;

    growth->bytes =
        less(log_store_disk_bytes(budget->options.store, growth->since), growth->before);
    growth->looked_applied = applier_meta(budget->options.applier)->applied;
    growth->looked_bytes = applier_bytes(budget->options.applier);
    if (!is_on_disk(budget)) {
        /* A log in RocksDB can only guess, and too little while it gives room back. */
        uint64_t before = budget->making.file.index != 0 ? budget->making.applied_bytes
                                                         : budget->applied_at_newest;

        growth->bytes = greatest(growth->bytes, growth->looked_bytes - before);
    }
    budget->reserve_bytes = reserve_bytes(budget);
    log_store_reserve(budget->options.store, budget->reserve_bytes);
}

/* before: what the log had behind that entry already. */
static void measure_from(struct budget *budget, raft_index since, uint64_t before)
{
    budget->growth.since = since;
    budget->growth.before = before;
    measure_log(budget);
}

/* In proportion to the state, for writing that again costs; and so that there is room for both. */
static void plan(struct budget *budget)
{
    const struct snapshot_file *newest = &budget->newest;
    uint64_t wanted =
        greatest(less(newest->content_bytes, budget->excess_in_newest) * BUDGET_LOG_FACTOR,
                 BUDGET_LOG_BYTES);
    uint64_t available = less(snapshot_files_free_bytes(budget->options.files), newest->size_bytes) / 2;

    budget->growth_max = least(wanted, greatest(available, BUDGET_LOG_BYTES_MIN));
}

void budget_begin(struct budget *budget, const struct budget_options *options,
                  const struct snapshot_file *newest, raft_index safe)
{
    *budget = (struct budget){.options = *options,
                              .dropped_at_sweep = applier_history_size(options->applier)->dropped_bytes};
    if (!is_on_disk(budget)) {
        budget->newest = *newest;
    }
    budget->gained_most = gained_bytes(budget);
    budget->applied_at_newest = applier_bytes(options->applier);
    budget->live_at_newest = live_bytes(budget);
    budget->dropped_at_swept = budget->dropped_at_sweep;
    budget->needed_bytes = used_bytes(budget);
    plan(budget);
    measure_from(budget, safe, 0);
}

void budget_run(struct budget *budget)
{
    const struct applier *applier = budget->options.applier;

    budget->gained_most = gained_bytes(budget) + lost_bytes(budget);
    if (is_on_disk(budget)) {
        review_needed(budget);
    }
    if (applier_meta(applier)->applied - budget->growth.looked_applied >= MEASURE_INTERVAL_ENTRIES ||
        applier_bytes(applier) - budget->growth.looked_bytes >= MEASURE_INTERVAL_BYTES ||
        (is_on_disk(budget) && reserve_bytes(budget) != budget->reserve_bytes)) {
        measure_log(budget);
    }
}

bool budget_log_is_long(const struct budget *budget)
{
    return budget->growth.bytes >= budget->growth_max;
}

bool budget_log_is_overdue(const struct budget *budget)
{
    const int64_t grown = (int64_t)(live_bytes(budget) - budget->live_at_newest);
    uint64_t bytes = budget->growth.bytes;
    uint64_t due = budget->growth_max;

    if (budget->making.file.index != 0) {
        bytes += budget->making.log_bytes;
    } else if (applier_meta(budget->options.applier)->applied <= budget->growth.since) {
        return false; /* nothing can go before more is committed, and that may take more entries */
    }
    if (is_on_disk(budget)) {
        due = greatest(due, budget->needed_bytes); /* a snapshot for a member keeps the log */
    } else if (grown > 0) {
        due += (uint64_t)grown * BUDGET_LOG_FACTOR; /* who only adds keys never waits */
    }
    return bytes >= due * BUDGET_OVERDUE_FACTOR;
}

void budget_snapshot_begun(struct budget *budget)
{
    const struct ms_store_meta *meta = applier_meta(budget->options.applier);
    struct log_store *store = budget->options.store;
    uint64_t unapplied_bytes = log_store_disk_bytes(store, meta->applied);
    uint64_t bytes;

    if (is_on_disk(budget)) {
        return; /* it is for followers, and frees nothing */
    }
    measure_log(budget);
    bytes = next_snapshot_bytes(budget);
    budget->making = (struct budget_making){
        .file = {.index = meta->applied, .term = meta->applied_term},
        .bytes = bytes,
        .freed_bytes =
            less(budget->newest.size_bytes + less(log_store_disk_bytes(store, 0), unapplied_bytes), bytes),
        .gained = gained_bytes(budget),
        .log_bytes = budget->growth.bytes,
        .live = live_bytes(budget),
        .excess_bytes =
            less(applier_history_size(budget->options.applier)->bytes, history_bytes_max(budget)),
        .applied_bytes = applier_bytes(budget->options.applier),
    };
    measure_from(budget, meta->applied, unapplied_bytes);
}

void budget_snapshot_made(struct budget *budget, const struct snapshot_file *file)
{
    if (!is_on_disk(budget)) {
        budget->newest_is_much_smaller = is_much_larger(budget->newest.size_bytes, file->size_bytes);
        budget->newest = *file;
        budget->gained_at_newest = budget->making.gained;
        budget->applied_at_newest = budget->making.applied_bytes;
        budget->live_at_newest = budget->making.live;
        budget->excess_in_newest = budget->making.excess_bytes;
        budget->making.log_bytes = 0; /* the log thread cuts before it takes another entry */
        budget->knows_content = true;
        plan(budget);
    }
}

void budget_snapshot_failed(struct budget *budget)
{
    if (!is_on_disk(budget)) {
        budget->making.file.index = 0;
        measure_from(budget, budget->newest.index, 0);
    }
}

void budget_flushed(struct budget *budget, raft_index index)
{
    measure_from(budget, index, log_store_disk_bytes(budget->options.store, index));
}

void budget_settled(struct budget *budget, bool busy)
{
    if (!busy) {
        budget->making.file.index = 0;
    }
    plan(budget);
    measure_log(budget);
}

/* ---- what may go ---------------------------------------------------------------------------- */

raft_index budget_log_end(const struct budget *budget, raft_index index)
{
    struct log_store *store = budget->options.store;
    uint64_t bytes_max = log_store_disk_bytes(store, index) +
                         least(share_of_state(budget, BUDGET_CATCH_UP_SHARE, BUDGET_CATCH_UP_BYTES),
                               budget->growth_max / 2);
    raft_index low = less(index, budget->options.config->snapshot_catch_up_entries);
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

bool budget_has_shrunk(const struct budget *budget)
{
    return budget->newest.size_bytes + budget->growth.bytes >
           next_snapshot_bytes(budget) * BUDGET_SHRUNK_FACTOR + BUDGET_SHRUNK_BYTES;
}

bool budget_has_stale_snapshot(const struct budget *budget, const struct snapshot_file *newest)
{
    return is_on_disk(budget) ? is_much_larger(newest->size_bytes, used_bytes(budget))
                              : budget->newest_is_much_smaller;
}

uint64_t budget_dead_bytes(const struct budget *budget)
{
    return applier_history_size(budget->options.applier)->dropped_bytes - budget->dropped_at_sweep;
}

bool budget_wants_sweep(const struct budget *budget, bool is_full)
{
    const uint64_t dead = budget_dead_bytes(budget);
    struct engine_stats stats;

    if (is_full) {
        return dead > 0 || !budget->swept;
    }
    engine_stats(budget->options.engine, &stats);
    /* What is written over the engine finds by itself, if there is room to wait for that. */
    return has_waste(budget, 1) ||
           stats.used_bytes > less(stats.used_bytes, lost_bytes(budget)) * BUDGET_SHRUNK_FACTOR +
                                  BUDGET_SHRUNK_BYTES ||
           dead > greatest(less(stats.limit_bytes, stats.used_bytes) / 2,
                           stats.used_bytes / BUDGET_SWEEP_SHARE);
}

uint64_t budget_take_unswept(struct budget *budget)
{
    if (budget->sweep_tries == 0 ||
        used_bytes(budget) + budget->swept_bytes / 2 <= budget->used_at_sweep) {
        budget->sweep_tries = 0;
        return 0;
    }
    budget->sweep_tries--;
    return budget->swept_bytes;
}

void budget_sweep_begun(struct budget *budget)
{
    budget->used_at_sweep = used_bytes(budget);
    budget->swept_bytes = least(budget_dead_bytes(budget), budget->used_at_sweep);
    budget->sweep_tries = BUDGET_SWEEP_TRIES;
    budget->swept = true;
    budget->sweeping = true;
    budget->gained_most = gained_bytes(budget);
    budget->dropped_at_sweep = applier_history_size(budget->options.applier)->dropped_bytes;
}

uint64_t budget_history_end(const struct budget *budget)
{
    const struct history_size *history_size = applier_history_size(budget->options.applier);
    uint64_t bytes_max = history_bytes_max(budget);

    return history_size->bytes > bytes_max ? history_size_compaction_target(history_size, bytes_max / 2) : 0;
}
