/*
 * Measures the database size, and enforces --quota-backend-bytes after entries have been applied.
 *
 * The database size covers the keys, their history and the leases, without the overhead of the
 * storage engine. It therefore falls as soon as the history is compacted.
 *
 * apid rejects the puts that it expects to exceed the quota (apid/store/quota.c). This file raises
 * the NOSPACE alarm for the puts that apid misses: concurrent puts, and puts through a member with
 * a larger quota.
 *
 * A standby raises no alarm. Its source has already accepted the writes, and the alarm would also
 * hold up the later deletes that make space again.
 */
#include <sys/param.h>

#include "common/base/log.h"
#include "common/kv/alarm.h"
#include "common/kv/command.h"
#include "storaged/apply/history_size.h"
#include "storaged/apply/lease_table.h"
#include "storaged/apply/live_size.h"
#include "storaged/node_private.h"

#define EMPTY_BYTES 4096 /* Size of an empty database. Tools treat a size of 0 as an error. */
#define LEASE_BYTES 64
#define RETRY_MS    500 /* Time after which a proposed alarm is considered lost. */

/*
 * Returns true while storaged is replaying old entries after startup. The NOSPACE alarm must not be
 * raised during replay, because the database size reflects an earlier state.
 */
static bool is_replaying(struct store_node *node)
{
    const raft_index applied = applier_meta(node->applier)->applied;
    struct node_quota *quota = &node->quota;
    struct ms_raft_status status;

    if (quota->has_caught_up) {
        return false;
    }
    if (ms_status_page_read(node->options.page, false, &status) != MS_OK) {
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

static void publish(struct store_node *node, uint64_t size_bytes)
{
    uint64_t quota_bytes = node->options.config->quota_bytes;

    if (quota_bytes == 0) {
        struct engine_stats stats;

        /*
         * No quota is configured. Publish the database size at which the engine would be full as
         * the quota, so that alerting rules written for etcd still work.
         */
        engine_stats(node->parts.engine, &stats);
        quota_bytes = size_bytes + stats.limit_bytes - MIN(stats.used_bytes, stats.limit_bytes);
    }
    ms_status_set(&node->options.page->storaged.size_bytes, size_bytes);
    ms_status_set(&node->options.page->storaged.quota_bytes, quota_bytes);
}

/*
 * Proposes the NOSPACE alarm. First waits until the entries that are already committed have been
 * applied, because one of them may raise the alarm or free space.
 */
static void propose_alarm(struct store_node *node, struct ms_instant now)
{
    const struct ms_internal_proposal proposal = {.may_forward = 1};
    struct ms_command command = {.kind = MS_COMMAND_ALARM, .alarm_action = MS_ALARM_ACTIVATE};
    uint8_t encoded[MS_COMMAND_HEADER_BYTES + sizeof(uint64_t) + MS_ALARM_BYTES];
    const raft_index applied = applier_meta(node->applier)->applied;
    struct node_quota *quota = &node->quota;
    struct ms_raft_status status;

    if (ms_status_page_read(node->options.page, false, &status) != MS_OK) {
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
    if (applier_send(node->applier, MS_IPC_INTERNAL_PROPOSAL, &proposal, encoded,
                     sizeof(encoded))) {
        quota->propose_at = ms_clock_add_ms(now, RETRY_MS);
        ms_log(MS_LOG_WARN, MS_ALARM_QUOTA_MESSAGE,
               MS_F_U64("quota_bytes", node->options.config->quota_bytes));
    }
}

int node_quota_run(struct store_node *node, struct ms_instant now, bool *more, struct ms_err *err)
{
    const uint64_t quota_bytes = node->options.config->quota_bytes;
    struct apply *apply = node->parts.apply;
    const struct history_size *history = apply_history_size(apply);
    struct live_size *live = apply_live_size(apply);
    struct node_quota *quota = &node->quota;
    const bool has_new_put = live->puts > quota->puts;
    uint64_t size_bytes;

    if (!live->is_complete) {
        const int rc = live_size_count_step(live, node->parts.engine, err);

        if (rc != MS_OK) {
            return node_engine_failed(node, rc, err);
        }
        *more = *more || !live->is_complete;
    }
    if (is_replaying(node)) {
        return MS_OK;
    }
    quota->puts = live->puts;
    size_bytes = EMPTY_BYTES + live->bytes + history->bytes +
                 lease_table_count(apply_leases(apply)) * LEASE_BYTES;
    publish(node, size_bytes);
    if (quota_bytes == 0 || size_bytes <= quota_bytes || applier_is_mirrored(node->applier) ||
        (apply_alarm_kinds(apply) & MS_ALARM_BIT(MS_ALARM_NO_SPACE)) != 0) {
        quota->alarm_index = 0;
    } else if (has_new_put || quota->alarm_index != 0) {
        propose_alarm(node, now);
    }
    return MS_OK;
}
