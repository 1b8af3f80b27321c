#include "storaged/space/quota.h"

#include <sys/param.h>

#include "common/base/log.h"
#include "common/config/memory_budget.h"
#include "common/kv/alarm.h"
#include "common/kv/command.h"
#include "storaged/state_machine/history_size.h"
#include "storaged/state_machine/lease_table.h"
#include "storaged/state_machine/live_size.h"

#define EMPTY_BYTES 4096 /* Size of an empty database. Tools treat a size of 0 as an error. */
#define LEASE_BYTES 64
#define RETRY_MS    500 /* Time after which a proposed alarm is considered lost. */

/*
 * Returns true while storaged is replaying old entries after startup. The NOSPACE alarm must not be
 * raised during replay, because the database size reflects an earlier state.
 */
static bool is_replaying(struct quota *quota)
{
    const raft_index applied = applier_meta(quota->options.applier)->applied;
    struct ms_raft_status status;

    if (quota->has_caught_up) {
        return false;
    }
    if (ms_status_page_read(quota->options.page, false, &status) != MS_OK) {
        return true;
    }
    if (status.leader == 0) {
        return applied < status.commit;
    }
    if (quota->replay_index == 0) {
        quota->replay_index = status.commit;
    }
    quota->has_caught_up = applied >= MAX(quota->replay_index, status.catch_up_index);
    return !quota->has_caught_up;
}

static void publish(struct quota *quota, uint64_t size_bytes)
{
    uint64_t quota_bytes = quota->options.config->quota_bytes;

    if (quota_bytes == 0) {
        struct engine_stats stats;

        /*
         * No quota is configured. Publish the database size at which the engine would be full as
         * the quota, so that alerting rules written for etcd still work.
         */
        engine_stats(applier_engine(quota->options.applier), &stats);
        quota_bytes = size_bytes + stats.limit_bytes - MIN(stats.used_bytes, stats.limit_bytes);
    }
    ms_status_set(&quota->options.page->storaged.size_bytes, size_bytes);
    ms_status_set(&quota->options.page->storaged.quota_bytes, quota_bytes);
}

/*
 * Proposes the NOSPACE alarm. First waits until the entries that are already committed have been
 * applied, because one of them may raise the alarm or free space.
 */
static void propose_alarm(struct quota *quota, struct ms_instant now)
{
    const struct ms_internal_proposal proposal = {.may_forward = 1};
    struct ms_command command = {.kind = MS_COMMAND_ALARM, .alarm_action = MS_ALARM_ACTIVATE};
    uint8_t encoded[MS_COMMAND_HEADER_BYTES + sizeof(uint64_t) + MS_ALARM_BYTES];
    const raft_index applied = applier_meta(quota->options.applier)->applied;
    struct ms_raft_status status;

    if (ms_status_page_read(quota->options.page, false, &status) != MS_OK) {
        return;
    }
    if (quota->alarm_index == 0) {
        quota->alarm_index = MAX(status.commit, applied);
    }
    if (applied < quota->alarm_index || now.ns < quota->propose_at.ns) {
        return;
    }
    command.alarm = (struct ms_alarm){.member = status.self, .kind = MS_ALARM_NO_SPACE};
    ms_command_encode(&command, encoded);
    if (applier_send(quota->options.applier, MS_IPC_INTERNAL_PROPOSAL, &proposal, encoded,
                     sizeof(encoded))) {
        quota->propose_at = ms_clock_add_ms(now, RETRY_MS);
        ms_log(MS_LOG_WARN, MS_ALARM_QUOTA_MESSAGE,
               MS_F_U64("quota_bytes", quota->options.config->quota_bytes));
    }
}

int quota_run(struct quota *quota, struct ms_instant now, bool *more, struct ms_err *err)
{
    const uint64_t quota_bytes = quota->options.config->quota_bytes;
    struct apply *apply = applier_state_machine(quota->options.applier);
    const struct history_size *history = apply_history_size(apply);
    struct live_size *live = apply_live_size(apply);
    const bool has_new_put = live->puts > quota->puts;
    uint64_t size_bytes;

    if (!live->is_complete) {
        MS_TRY(live_size_count_step(live, applier_engine(quota->options.applier), err));
        *more = *more || !live->is_complete;
    }
    if (is_replaying(quota)) {
        return MS_OK;
    }
    quota->puts = live->puts;
    size_bytes = EMPTY_BYTES + live->bytes + history->bytes +
                 lease_table_count(apply_leases(apply)) * LEASE_BYTES;
    publish(quota, size_bytes);
    if (quota_bytes == 0 || size_bytes <= quota_bytes ||
        applier_is_mirrored(quota->options.applier) ||
        (apply_alarm_kinds(apply) & MS_ALARM_BIT(MS_ALARM_NO_SPACE)) != 0) {
        quota->alarm_index = 0;
    } else if (has_new_put || quota->alarm_index != 0) {
        propose_alarm(quota, now);
    }
    return MS_OK;
}

bool quota_has_max_leases(const struct quota *quota)
{
    return lease_table_count(apply_leases(applier_state_machine(quota->options.applier))) >=
           ms_memory_budget_of(quota->options.config).leases;
}
