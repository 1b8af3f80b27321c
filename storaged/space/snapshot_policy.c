#include "storaged/space/snapshot_policy.h"

#include <sys/param.h>

/*
 * Returns the net growth of the keys and their history since startup: bytes stored minus bytes
 * compacted. The result wraps around if the data has shrunk.
 */
static uint64_t kept_bytes(const struct space_input *input)
{
    return input->stored_bytes - input->dropped_bytes;
}

static bool is_pending(const struct snapshot_policy *policy)
{
    return policy->pending.file.index != 0;
}

/* Returns an upper bound on the size of a snapshot taken now. */
static uint64_t next_snapshot_bytes(const struct snapshot_policy *policy,
                                    const struct space_input *input)
{
    const uint64_t bytes =
        MIN(policy->newest.size_bytes + input->log.bytes, input->engine.used_bytes);

    return policy->newest_content_known
               ? MIN(bytes, policy->newest.content_bytes + space_net_growth(input) -
                                policy->newest_start.net_growth)
               : bytes;
}

void snapshot_policy_init(struct snapshot_policy *policy, const struct space_input *input)
{
    *policy = (struct snapshot_policy){.newest = input->progress.newest,
                                       .removed_bytes = input->dropped_bytes,
                                       .newest_start = {.applied_bytes = input->applied_bytes,
                                                        .kept_bytes = kept_bytes(input),
                                                        .history_bytes = input->history_bytes}};
}

void snapshot_policy_update(struct snapshot_policy *policy, const struct space_input *input)
{
    if (space_physical_compaction_done(input)) {
        policy->removed_bytes = input->dropped_bytes;
    }
}

/*
 * Returns true if deletes have shrunk the state so far that a new snapshot would free most of the
 * disk space in use.
 */
static bool has_shrunk(const struct snapshot_policy *policy, const struct space_input *input)
{
    return policy->newest.size_bytes + input->log.bytes >
           next_snapshot_bytes(policy, input) * SPACE_SHRUNK_FACTOR + SPACE_SHRUNK_BYTES;
}

/*
 * Returns true if --snapshot-count triggers a snapshot. It does so only if the new entries are, in
 * total, at least as large as the last snapshot. Frequent snapshots of a large state would be
 * expensive.
 */
static bool has_reached_count(const struct space_input *input)
{
    const struct space_progress *done = &input->progress;

    return input->applied - done->newest.index >= input->config->snapshot_count &&
           input->applied_bytes - done->bytes_at_newest >= done->newest.content_bytes;
}

enum snapshot_policy_action snapshot_policy_decide(const struct snapshot_policy *policy,
                                                   const struct space_input *input)
{
    const struct space_progress *done = &input->progress;

    if (done->log_full && done->newest.index > done->requested_compact_index) {
        return SNAPSHOT_POLICY_COMPACT_LOG;
    }
    if (input->applied > done->newest.index && space_physical_compaction_done(input) &&
        (done->log_full || done->snapshot_missing || space_log_is_long(input) ||
         has_shrunk(policy, input) || has_reached_count(input))) {
        return SNAPSHOT_POLICY_WRITE;
    }
    return SNAPSHOT_POLICY_WAIT;
}

bool snapshot_policy_needs_write_stall(const struct snapshot_policy *policy,
                                       const struct space_input *input)
{
    const int64_t grown = (int64_t)(kept_bytes(input) - policy->newest_start.kept_bytes);
    const uint64_t bytes = input->log.bytes + (is_pending(policy) ? policy->pending.log_bytes : 0);
    /*
     * Allow a larger log if the state has grown. Otherwise a workload that only adds data could
     * push the log past the limit, which would pause writes.
     */
    const uint64_t due =
        input->log.bytes_max + (uint64_t)MAX(grown, 0) * SNAPSHOT_POLICY_LOG_FACTOR;

    return (input->engine.memory_full && !space_physical_compaction_done(input)) ||
           ((is_pending(policy) || space_log_is_compactable(input)) &&
            bytes >= due * SPACE_OVERDUE_FACTOR);
}

struct space_limits snapshot_policy_limits(const struct snapshot_policy *policy,
                                           const struct space_input *input)
{
    const uint64_t keys_bytes =
        space_sub(policy->newest.size_bytes, policy->newest_start.history_bytes);
    /*
     * Each byte of history costs several bytes of disk space: it is stored in two snapshots, and
     * the log may grow in proportion to the snapshot size.
     */
    const uint64_t fitting_bytes =
        space_sub(policy->disk_bytes / 2, keys_bytes) / SPACE_HISTORY_SHARE;

    return (struct space_limits){
        .history_bytes = fitting_bytes,
        .catch_up_bytes = space_catch_up_bytes(input, policy->newest.content_bytes),
        .compacts_fully = input->progress.log_full || policy->newest_is_much_smaller,
        .dead_bytes = input->dropped_bytes - policy->removed_bytes,
    };
}

uint64_t snapshot_policy_log_growth_max(const struct snapshot_policy *policy, uint64_t free_bytes)
{
    const uint64_t state_bytes =
        space_sub(policy->newest.content_bytes, policy->newest_start.excess_bytes);

    return space_log_growth_max(state_bytes * SNAPSHOT_POLICY_LOG_FACTOR,
                                space_sub(free_bytes, policy->newest.size_bytes));
}

uint64_t snapshot_policy_log_growth_min(const struct snapshot_policy *policy,
                                        const struct space_input *input)
{
    return input->applied_bytes -
           (is_pending(policy) ? &policy->pending.start : &policy->newest_start)->applied_bytes;
}

uint64_t snapshot_policy_reserve_bytes(const struct snapshot_policy *policy,
                                       const struct space_input *input, uint64_t written_bytes)
{
    if (!is_pending(policy)) {
        return next_snapshot_bytes(policy, input) + SNAPSHOT_POLICY_IN_FLIGHT_BYTES;
    }
    /*
     * Space is needed both to finish the pending snapshot and to write the next one. The space that
     * finishing it will free is subtracted from the amount for the next one.
     */
    return space_sub(policy->pending.bytes, written_bytes) +
           space_sub(input->log.bytes + SNAPSHOT_POLICY_IN_FLIGHT_BYTES,
                     policy->pending.freed_bytes);
}

void snapshot_policy_disk_measured(struct snapshot_policy *policy, uint64_t free_bytes,
                                   uint64_t log_bytes)
{
    policy->disk_bytes = free_bytes + policy->newest.size_bytes + log_bytes;
}

void snapshot_policy_started(struct snapshot_policy *policy, const struct space_input *input,
                             raft_term term, uint64_t covered_log_bytes)
{
    const uint64_t bytes = next_snapshot_bytes(policy, input);

    policy->pending = (struct snapshot_policy_pending){
        .file = {.index = input->applied, .term = term},
        .start = {.applied_bytes = input->applied_bytes,
                  .net_growth = space_net_growth(input),
                  .kept_bytes = kept_bytes(input),
                  .history_bytes = input->history_bytes,
                  .excess_bytes = space_sub(input->history_bytes, input->history_limit_bytes)},
        .bytes = bytes,
        .freed_bytes = space_sub(policy->newest.size_bytes + covered_log_bytes, bytes),
        .log_bytes = input->log.bytes,
    };
}

void snapshot_policy_written(struct snapshot_policy *policy, const struct snapshot_file *file)
{
    policy->newest_is_much_smaller =
        space_snapshot_is_stale(policy->newest.size_bytes, file->size_bytes);
    policy->newest = *file;
    policy->newest_start = policy->pending.start;
    policy->newest_content_known = true;
    /*
     * Stop counting the disk space of the log entries that the snapshot covers. Those entries are
     * still on disk, but the log thread removes them before the next append.
     */
    policy->pending.log_bytes = 0;
}

void snapshot_policy_finished(struct snapshot_policy *policy)
{
    policy->pending.file.index = 0;
}
