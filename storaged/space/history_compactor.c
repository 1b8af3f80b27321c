#include "storaged/space/history_compactor.h"

#include <assert.h>
#include <sys/param.h>

#include "common/base/log.h"
#include "common/kv/command.h"

/*
 * Returns true if the MVCC history must be kept smaller than bytes_max because a follower is out of
 * disk space.
 */
static bool is_limited_by_follower(const struct history_compactor *compactor, uint64_t bytes_max)
{
    return bytes_max > HISTORY_COMPACTOR_FOLLOWER_FULL_BYTES &&
           ms_status_get(&compactor->page->raftd.has_full_follower) != 0;
}

/* Returns the oldest revision that a reader on any member still needs, or UINT64_MAX for none. */
static uint64_t oldest_hold(const struct ms_status_page *page)
{
    const uint64_t local = ms_status_page_local_hold(page);
    const uint64_t peers = ms_status_get_hold(&page->raftd.peer_hold);

    return MIN(local, peers);
}

static void report_forced(struct history_compactor *compactor, const struct retention_input *input,
                          uint64_t revision)
{
    const char *reason = "history is larger than --history-max-bytes";

    if (compactor->metrics != NULL) {
        ms_metrics_add(compactor->metrics, MS_METRIC_HISTORY_FORCED, 1);
    }
    if (input->now.ns < compactor->log_at.ns) {
        return;
    }
    if (input->is_full) {
        reason = "the disk or the memory engine is full";
    } else if (is_limited_by_follower(compactor,
                                      disk_budget_limits(compactor->budget).history_bytes)) {
        reason = "another member is out of space";
    } else if (input->bytes_max < space_history_bytes_max(disk_budget_input(compactor->budget))) {
        reason = "the disk or the memory engine is nearly full";
    }
    compactor->log_at = ms_clock_add_ms(input->now, HISTORY_COMPACTOR_LOG_MS);
    ms_log(MS_LOG_WARN, "compacting history early", MS_F_STR("reason", reason),
           MS_F_U64("compact_revision", revision), MS_F_U64("revision", input->revision),
           MS_F_U64("history_bytes", input->size->bytes),
           MS_F_U64("limit_bytes", input->bytes_max));
}

static void propose(struct history_compactor *compactor, const struct retention_input *input,
                    struct retention_decision decision)
{
    const struct ms_command command = {.kind = MS_COMMAND_COMPACT, .revision = decision.revision};
    const struct ms_internal_proposal proposal = {.may_forward = !input->is_leader};
    uint8_t encoded[MS_COMMAND_HEADER_BYTES];

    assert(ms_command_encoded_bytes(&command) == sizeof(encoded));
    ms_command_encode(&command, encoded);
    if (!applier_send(compactor->applier, MS_IPC_INTERNAL_PROPOSAL, &proposal, encoded,
                      sizeof(encoded))) {
        return; /* the proposal was not sent; a later call proposes the compaction again */
    }
    /* For a standby, the size limit is the usual reason to compact, and is not worth a warning. */
    if (decision.is_forced && (!input->is_standby || input->is_full) &&
        decision.revision > compactor->proposed_revision) {
        report_forced(compactor, input, decision.revision);
    }
    compactor->proposed_revision = decision.revision;
    /*
     * Make the history appear to have grown from 0 bytes. history_compactor_run() then skips its
     * usual interval, and considers the next compaction as soon as this one is applied.
     */
    compactor->bytes_at_decision = 0;
    compactor->retry_at = ms_clock_add_ms(input->now, HISTORY_COMPACTOR_RETRY_MS);
}

void history_compactor_run(struct history_compactor *compactor, bool is_full, struct ms_instant now)
{
    const struct ms_store_meta *meta = applier_meta(compactor->applier);
    struct retention_input input = {.config = compactor->config,
                                    .size = applier_history_size(compactor->applier),
                                    .now = now,
                                    .revision = meta->revision,
                                    .compact_revision = meta->compact_revision,
                                    .is_full = is_full};
    struct retention_decision decision;
    struct ms_raft_status status;

    /*
     * Decide about a compaction at most once per interval. Decide sooner if the history has grown
     * quickly, because large values can push it over its limit within one interval.
     */
    if (now.ns < compactor->decide_at.ns &&
        input.size->bytes < compactor->bytes_at_decision + HISTORY_SIZE_BUCKET_BYTES) {
        return;
    }
    if (meta->compact_revision < compactor->proposed_revision && now.ns < compactor->retry_at.ns) {
        return;
    }
    compactor->decide_at = ms_clock_add_ms(now, HISTORY_COMPACTOR_INTERVAL_MS);
    compactor->bytes_at_decision = input.size->bytes;
    input.bytes_max = disk_budget_limits(compactor->budget).history_bytes;
    if (is_limited_by_follower(compactor, input.bytes_max)) {
        input.bytes_max = HISTORY_COMPACTOR_FOLLOWER_FULL_BYTES;
    }
    input.is_standby = applier_is_mirrored(compactor->applier);
    if (input.is_standby) {
        const uint64_t within_quota = retention_standby_bytes_max(
            compactor->config->quota_bytes, applier_live_bytes(compactor->applier));

        input.bytes_max = MIN(input.bytes_max, within_quota);
    }
    input.hold = oldest_hold(compactor->page);
    input.is_leader = ms_status_page_read(compactor->page, false, &status) == MS_OK &&
                      status.role == MS_RAFT_LEADER;
    if (compactor->metrics != NULL) {
        ms_metrics_set(compactor->metrics, MS_METRIC_HISTORY_BYTES, input.size->bytes);
        ms_metrics_set(compactor->metrics, MS_METRIC_HISTORY_LIMIT_BYTES, input.bytes_max);
    }
    decision = retention_decide(&compactor->retention, &input);
    if (decision.revision != 0) {
        propose(compactor, &input, decision);
    }
}
