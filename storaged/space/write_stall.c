#include "storaged/space/write_stall.h"

#include <stdio.h>

#include "common/base/log.h"
#include "common/node/event.h"
#include "storaged/disk/node_dirs.h"
#include "storaged/state_machine/history_size.h"

/*
 * Decides whether writes wait or are rejected when the disk is full. The measure is the number of
 * bytes that clients have overwritten or deleted since writes were last rejected. If it reaches
 * this threshold, compaction is likely to free space, so writes wait. Otherwise they are rejected.
 */
#define REPLACED_BYTES_MIN (UINT64_C(4) << 20)

static const struct ms_node_event out_of_space = {
    .kind = MS_EVENT_WRITE_STALL, .severity = MS_EVENT_ERROR, .cause = "out_of_space"};
static const struct ms_node_event space_available = {.kind = MS_EVENT_WRITE_STALL,
                                                     .cause = "space_available"};

/* Records the start or the end of a stall in the event history. */
static void record_stall(struct write_stall *state, bool stalls, bool is_full,
                         struct ms_instant now)
{
    struct ms_node_event event = {.kind = MS_EVENT_WRITE_STALL, .cause = "ended"};

    if (stalls) {
        state->stalled_at = now;
        event.severity = MS_EVENT_WARNING;
        (void)snprintf(event.cause, sizeof(event.cause), "%s",
                       is_full ? "waiting_for_space" : "backpressure");
        ms_event_record(&event, "write stall: writes wait until %s",
                        is_full ? "compaction has freed disk space"
                                : "snapshots, flushes or compactions have caught up");
    } else {
        event.duration_ms = ms_clock_elapsed_ms(state->stalled_at, now);
        ms_event_record(&event, "the write stall ended after %ju ms", (uintmax_t)event.duration_ms);
    }
}

/* Returns the log message that explains why the engine is full. */
static const char *engine_full_message(const struct write_stall *state,
                                       const struct engine_stats *stats)
{
    if (engine_is_on_disk(applier_engine(state->options.applier))) {
        return "rejecting puts: not enough disk space for the state";
    }
    return stats->used_bytes > stats->limit_bytes
               ? "rejecting puts: the memory limit has been reached"
               : "rejecting puts: the memory directory is out of space";
}

/* Records whether puts are rejected because the engine is full, and logs each transition. */
static void set_engine_rejects(struct write_stall *state, const struct engine_stats *stats,
                               bool rejects)
{
    if (rejects == state->engine_rejects) {
        return;
    }
    state->engine_rejects = rejects;
    if (rejects) {
        ms_log(MS_LOG_ERROR, engine_full_message(state, stats),
               MS_F_U64("used_bytes", stats->used_bytes),
               MS_F_U64("limit_bytes", stats->limit_bytes));
        ms_event_record(&out_of_space, "%s", engine_full_message(state, stats));
    } else {
        ms_log_plain(MS_LOG_INFO, engine_is_on_disk(applier_engine(state->options.applier))
                                      ? "accepting puts again: disk space is available"
                                      : "accepting puts again: memory is available");
        ms_event_record(&space_available, "accepting puts again: the state has space");
    }
}

/*
 * Records whether writes are rejected because the Raft log has no disk space. Updates the metric,
 * and logs each transition for the operator. The log thread notifies raftd separately.
 */
static void set_log_rejects(struct write_stall *state, bool rejects)
{
    if (state->options.metrics != NULL) {
        ms_metrics_set(state->options.metrics, MS_METRIC_WAL_FULL, rejects ? 1 : 0);
    }
    if (rejects && !state->log_rejects) {
        const enum ms_disk_shortage shortage =
            node_dirs_shortage(state->options.config, state->log_full_reason.sys_errno);
        const char *cause = shortage != MS_DISK_NO_SHORTAGE ? ms_disk_shortage_text(shortage)
                                                            : state->log_full_reason.text;

        ms_log(MS_LOG_ERROR, "rejecting writes: not enough disk space for the log",
               MS_F_STR("cause", cause), MS_F_STR("error", state->log_full_reason.text));
        ms_event_record(&out_of_space, "rejecting writes: not enough disk space for the log: %s",
                        cause);
    } else if (!rejects && state->log_rejects) {
        ms_log_plain(MS_LOG_INFO, "accepting writes again: disk space is available for the log");
        ms_event_record(&space_available, "accepting writes again: the log has disk space");
    }
    state->log_rejects = rejects;
}

/*
 * Decides how writes are handled while the disk is full: returns true if they should wait, and
 * false if they should be rejected. The decision is also made in advance, while is_full is false,
 * because the disk can fill up between two calls.
 */
static bool should_wait_for_space(struct write_stall *state, bool is_full, struct ms_instant now)
{
    const uint64_t replaced =
        history_size_replaced_bytes(applier_history_size(state->options.applier));

    if (!is_full) {
        state->last_had_space_at = now;
        return replaced - state->replaced_at_rejection >= REPLACED_BYTES_MIN;
    }
    if (state->stall.waits_for_space && ms_clock_elapsed_ms(state->last_had_space_at, now) <
                                            state->options.config->request_timeout_ms / 2) {
        return true;
    }
    state->replaced_at_rejection = replaced;
    return false;
}

void write_stall_update(struct write_stall *state, struct ms_instant now)
{
    const struct engine *engine = applier_engine(state->options.applier);
    const bool on_disk = engine_is_on_disk(engine);
    struct log_thread_write_stall stall;
    struct engine_stats stats;
    bool expects_space;
    bool is_full;

    engine_stats(engine, &stats);
    state->engine_full = stats.memory_full;
    is_full = state->log_full || (on_disk && state->engine_full);
    stall.waits_for_space = should_wait_for_space(state, is_full, now);
    stall.stalls = is_full ? stall.waits_for_space
                           : reclaimer_needs_write_stall(state->options.reclaimer, now);
    expects_space =
        on_disk ? stall.waits_for_space
                : stall.stalls &&
                      stats.compacted_to < applier_meta(state->options.applier)->compact_revision;
    if (stall.stalls != state->stall.stalls ||
        stall.waits_for_space != state->stall.waits_for_space) {
        if (stall.stalls && !state->stall.stalls && state->options.metrics != NULL) {
            ms_metrics_add(state->options.metrics, MS_METRIC_WRITE_STALLS, 1);
        }
        if (stall.stalls != state->stall.stalls) {
            record_stall(state, stall.stalls, is_full, now);
        }
        state->stall = stall;
        log_thread_set_write_stall(state->options.log, stall);
    }
    set_engine_rejects(state, &stats, state->engine_full && !expects_space);
    set_log_rejects(state, state->log_full && !stall.waits_for_space);
}

void write_stall_set_log_full(struct write_stall *state, bool is_full, const struct ms_err *reason)
{
    state->log_full = is_full;
    state->log_full_reason = *reason;
}
