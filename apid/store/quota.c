/*
 * Enforces --quota-backend-bytes before a command is proposed.
 *
 * A command that would exceed the quota is never sent to raftd. A command that raises the NOSPACE
 * alarm is sent in its place, with the same operation ID. The client therefore gets its error only
 * after the alarm is active, as in etcd.
 */
#include "apid/store/private.h"
#include "common/base/log.h"

#define LOG_INTERVAL_MS 10000

/*
 * Lease permission callback that always grants access. A real check would need the keys that are
 * attached to the lease, and apid does not know those keys.
 */
static int permit_lease(void *ctx, uint64_t lease)
{
    (void)ctx;
    (void)lease;
    return MS_OK;
}

bool quota_is_exceeded(struct store *store, const struct store_proposal *proposal)
{
    const struct ms_auth_request request = {.need = MS_NEED_COMMAND,
                                            .command = &proposal->command,
                                            .op = proposal->op,
                                            .check_lease = permit_lease};
    const uint64_t size_bytes = ms_status_get(&store->options.status_page->storaged.size_bytes);
    const uint64_t cost_bytes = proposal->admission.quota_bytes;
    struct store_result denial;

    if (cost_bytes == 0 || size_bytes + cost_bytes < store->options.quota_bytes) {
        return false;
    }
    /*
     * Do not raise the NOSPACE alarm for a user who lacks permission for the write. Propose the
     * command unchanged instead, and storaged will deny it.
     */
    if (store->auth.is_enabled &&
        !store_authorize(store, proposal->command.user, &request, &denial)) {
        return false;
    }
    if ((store->alarms & MS_ALARM_BIT(MS_ALARM_NO_SPACE)) == 0 &&
        ms_clock_now().ns >= store->quota_log_at.ns) {
        store->quota_log_at = ms_clock_add_ms(ms_clock_now(), LOG_INTERVAL_MS);
        ms_log(MS_LOG_WARN, MS_ALARM_QUOTA_MESSAGE,
               MS_F_U64("quota_bytes", store->options.quota_bytes),
               MS_F_U64("size_bytes", size_bytes), MS_F_U64("request_bytes", cost_bytes));
    }
    return true;
}

struct ms_command quota_alarm_command(const struct store *store)
{
    struct ms_raft_status status;
    const bool has_status =
        ms_status_page_read(store->options.status_page, false, &status) == MS_OK;

    return (struct ms_command){
        .kind = MS_COMMAND_ALARM,
        .user = MS_USER_SYSTEM,
        .alarm_action = MS_ALARM_ACTIVATE,
        .alarm = {.member = has_status ? status.self : 0, .kind = MS_ALARM_NO_SPACE}};
}
