/*
 * Enforces --quota-backend-bytes before a command is proposed.
 *
 * A command that would exceed the quota is never sent to raftd. A command that raises the NOSPACE
 * alarm is sent in its place, with the same operation ID. The client therefore gets its error only
 * after the alarm is active, as in etcd.
 */
#include <sys/param.h>

#include "apid/store/private.h"
#include "common/base/log.h"

/* The bytes that etcd charges for a put, besides its key and value, and for a lease. */
#define PUT_BYTES   256
#define LEASE_BYTES 64

#define LOG_INTERVAL_MS 10000

static uint64_t op_cost(const struct ms_op *op);

static uint64_t list_cost(const struct ms_op_list *list)
{
    uint64_t bytes = 0;

    for (size_t i = 0; i < list->count; i++) {
        bytes += op_cost(&list->ops[i]);
    }
    return bytes;
}

static uint64_t op_cost(const struct ms_op *op)
{
    if (op->kind == MS_OP_TXN) {
        const uint64_t success_bytes = list_cost(&op->txn.success);
        const uint64_t failure_bytes = list_cost(&op->txn.failure);

        return MAX(success_bytes, failure_bytes);
    }
    return op->kind == MS_OP_PUT ? PUT_BYTES + op->range.key_bytes + op->put.value_bytes : 0;
}

/* Returns the bytes that a proposal could add to the database, or 0 if it adds nothing. */
static uint64_t cost(const struct store_proposal *proposal)
{
    const struct ms_command *command = &proposal->command;

    if (command->kind == MS_COMMAND_PUT) {
        return PUT_BYTES + command->key_bytes + command->value_bytes;
    }
    if (command->kind == MS_COMMAND_OP) {
        return op_cost(proposal->op);
    }
    return command->kind == MS_COMMAND_LEASE_GRANT ? LEASE_BYTES : 0;
}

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
    const uint64_t cost_bytes = cost(proposal);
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

struct ms_command quota_alarm_command(const struct store *store, const struct ms_command *replaced)
{
    struct ms_raft_status status;
    const bool has_status =
        ms_status_page_read(store->options.status_page, false, &status) == MS_OK;

    return (struct ms_command){
        .kind = MS_COMMAND_ALARM,
        /*
         * If the client's command names a user, raise the alarm as the system user. Otherwise name
         * no user, because the cluster might be at version 1, which rejects commands that name one.
         */
        .user = replaced->user == MS_USER_ANONYMOUS ? MS_USER_ANONYMOUS : MS_USER_SYSTEM,
        .alarm_action = MS_ALARM_ACTIVATE,
        .alarm = {.member = has_status ? status.self : 0, .kind = MS_ALARM_NO_SPACE}};
}
