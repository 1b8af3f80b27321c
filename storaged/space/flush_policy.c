#include "storaged/space/flush_policy.h"

#include <sys/param.h>

static bool is_disk_full(const struct space_input *input)
{
    return input->progress.log_full || input->engine.memory_full;
}

static bool compacts_fully(const struct space_input *input)
{
    return is_disk_full(input) ||
           space_snapshot_is_stale(input->progress.newest.size_bytes, input->engine.used_bytes);
}

/* Returns the number of bytes by which the state is now smaller than at its peak. */
static uint64_t shrunk_bytes(const struct flush_policy *policy, const struct space_input *input)
{
    const int64_t lost = (int64_t)(policy->net_growth_peak - space_net_growth(input));

    return lost > 0 ? (uint64_t)lost : 0;
}

/* Returns the size of the compacted history that no finished manual compaction has covered. */
static uint64_t unreclaimed_bytes(const struct flush_policy *policy,
                                  const struct space_input *input)
{
    return input->dropped_bytes - policy->dropped_at_finished_compaction;
}

/*
 * Returns true if the reclaimable disk space is at least `times` * T, where T is the threshold that
 * triggers a manual compaction.
 */
static bool has_waste(const struct flush_policy *policy, const struct space_input *input,
                      uint64_t times)
{
    return space_sub(input->engine.used_bytes, policy->needed_bytes) >=
           times * MAX(policy->needed_bytes, FLUSH_POLICY_WASTE_BYTES);
}

void flush_policy_init(struct flush_policy *policy, const struct space_input *input)
{
    *policy = (struct flush_policy){.needed_bytes = input->engine.used_bytes,
                                    .net_growth_peak = space_net_growth(input),
                                    .dropped_at_compaction = input->dropped_bytes,
                                    .dropped_at_finished_compaction = input->dropped_bytes};
}

void flush_policy_update(struct flush_policy *policy, const struct space_input *input)
{
    policy->net_growth_peak = space_net_growth(input) + shrunk_bytes(policy, input);
    if (policy->compacting && !input->engine.manual_compaction_running) {
        policy->compacting = false;
        policy->dropped_at_finished_compaction = policy->dropped_at_compaction;
        policy->needed_bytes = 0;
    }
    /*
     * The estimate is the engine's size minus the size of the compacted history. When an automatic
     * RocksDB compaction frees some of that history, the engine shrinks, but the same amount is
     * still subtracted. To keep the estimate from dropping too low, it may only grow until the next
     * manual compaction finishes.
     */
    policy->needed_bytes = MAX(policy->needed_bytes, space_sub(input->engine.used_bytes,
                                                               unreclaimed_bytes(policy, input)));
}

struct flush_decision flush_policy_decide(const struct space_input *input, struct ms_instant now)
{
    const struct space_progress *done = &input->progress;
    const raft_index durable = input->engine.durable_applied;
    const bool is_full_compaction = compacts_fully(input);
    const bool is_urgent = is_full_compaction || space_log_is_long(input);
    const uint64_t count = is_urgent ? 1 : MAX(input->config->snapshot_count, 1);
    /* True if the previous compaction kept some log entries for slow followers. */
    const bool has_kept_entries =
        durable == done->recorded_flush_index && durable > done->requested_compact_index;

    return (struct flush_decision){
        .compacts_log = space_sub(durable, done->recorded_flush_index) >= count ||
                        (is_full_compaction && has_kept_entries),
        .flushes = space_sub(input->applied, durable) >= count &&
                   ms_clock_elapsed_ms(done->flush_requested_at, now) >=
                       (is_urgent ? FLUSH_POLICY_URGENT_INTERVAL_MS : FLUSH_POLICY_INTERVAL_MS),
    };
}

bool flush_policy_needs_write_stall(const struct flush_policy *policy,
                                    const struct space_input *input)
{
    /*
     * Allow a larger log for a larger state. A larger snapshot takes longer to send to a follower,
     * and the log entries written during that time cannot be compacted.
     */
    const uint64_t due = MAX(input->log.bytes_max, policy->needed_bytes);

    return (space_log_is_compactable(input) && input->log.bytes >= due * SPACE_OVERDUE_FACTOR) ||
           (has_waste(policy, input, SPACE_OVERDUE_FACTOR) &&
            (policy->compacting || !space_physical_compaction_done(input)));
}

struct space_limits flush_policy_limits(const struct flush_policy *policy,
                                        const struct space_input *input)
{
    return (struct space_limits){
        .history_bytes = input->config->history != 0 && input->config->history_max_bytes == 0
                             ? input->engine.limit_bytes / SPACE_HISTORY_SHARE
                             : UINT64_MAX,
        .catch_up_bytes =
            space_catch_up_bytes(input, MIN(input->engine.used_bytes, policy->needed_bytes)),
        .compacts_fully = compacts_fully(input),
        .dead_bytes = unreclaimed_bytes(policy, input),
    };
}

uint64_t flush_policy_reserve_bytes(const struct space_input *input)
{
    /*
     * A Raft log in RocksDB already keeps a reserve of the same size free, so add the engine's
     * reserve only for a Raft log in the WAL.
     */
    return input->engine.scratch_bytes +
           (input->config->raft_log == MS_RAFT_LOG_WAL ? input->engine.reserve_bytes : 0);
}

uint64_t flush_policy_dead_bytes(const struct flush_policy *policy, const struct space_input *input)
{
    return input->dropped_bytes - policy->dropped_at_compaction;
}

bool flush_policy_compaction_is_due(const struct flush_policy *policy,
                                    const struct space_input *input)
{
    const uint64_t dead = flush_policy_dead_bytes(policy, input);
    const uint64_t used = input->engine.used_bytes;

    if (!space_physical_compaction_done(input)) {
        return false;
    }
    if (is_disk_full(input)) {
        return dead > 0 || !policy->has_compacted;
    }
    /*
     * RocksDB eventually reclaims overwritten data by itself. Force a compaction only if much space
     * can be reclaimed or free space is low.
     */
    return has_waste(policy, input, 1) ||
           used > space_sub(used, shrunk_bytes(policy, input)) * SPACE_SHRUNK_FACTOR +
                      SPACE_SHRUNK_BYTES ||
           dead > MAX(space_sub(input->engine.limit_bytes, used) / 2,
                      used / FLUSH_POLICY_COMPACTION_SHARE);
}

void flush_policy_compaction_started(struct flush_policy *policy, const struct space_input *input,
                                     struct ms_instant now)
{
    policy->used_at_compaction = input->engine.used_bytes;
    policy->expected_reclaim_bytes =
        MIN(flush_policy_dead_bytes(policy, input), input->engine.used_bytes);
    policy->retries = FLUSH_POLICY_RETRIES;
    policy->retry_at = ms_clock_add_ms(now, FLUSH_POLICY_RETRY_MS);
    policy->has_compacted = true;
    policy->compacting = true;
    policy->net_growth_peak = space_net_growth(input);
    policy->dropped_at_compaction = input->dropped_bytes;
}

uint64_t flush_policy_take_retry(struct flush_policy *policy, const struct space_input *input,
                                 struct ms_instant now)
{
    if (!is_disk_full(input) || now.ns < policy->retry_at.ns) {
        return 0;
    }
    policy->retry_at = ms_clock_add_ms(now, FLUSH_POLICY_RETRY_MS);
    if (policy->retries == 0 || input->engine.used_bytes + policy->expected_reclaim_bytes / 2 <=
                                    policy->used_at_compaction) {
        policy->retries = 0;
        return 0;
    }
    policy->retries--;
    return policy->expected_reclaim_bytes;
}
