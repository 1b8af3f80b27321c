/*
 * Admission, deadlines and completion of store calls. This code is shared by proposals, reads,
 * membership changes and backups.
 */
#include <assert.h>
#include <stdlib.h>

#include "apid/store/private.h"
#include "common/base/share.h"

/* The last 1/RESERVED_SHARE of each limit is for flows with fewer than FEW_CALLS pending calls. */
#define RESERVED_SHARE 8
#define FEW_CALLS      16

/*
 * The last call may exceed the limit on memory. If it had to fit, small calls would take the memory
 * as it becomes free, and a large one would never be accepted.
 */
static bool has_space(const struct store *store, const struct store_call *call, size_t bytes)
{
    size_t bytes_max = store->options.calls_bytes_max;
    size_t calls_max = STORE_CALLS_MAX;

    if (call->tenant != 0) {
        return ms_share_allows(store->calls_by_flow[call->flow], store->deadlines.count,
                               calls_max) &&
               (bytes == 0 || ms_share_allows(store->tenants[call->tenant].calls_bytes,
                                              store->calls_bytes, bytes_max));
    }
    if (store->calls_by_flow[call->flow] >= FEW_CALLS) {
        bytes_max -= bytes_max / RESERVED_SHARE;
        calls_max -= calls_max / RESERVED_SHARE;
    }
    return (bytes == 0 || store->calls_bytes < bytes_max) && store->deadlines.count < calls_max;
}

bool call_begin(struct store *store, struct store_call *call, const struct store_call_kind *kind,
                size_t bytes)
{
    assert(call->store == NULL);
    call->timer.key = call->deadline.ns;
    call->flow = call->tenant != 0 ? CONNECTION_FLOWS + (uint32_t)call->tenant
                                   : call->flow % CONNECTION_FLOWS;
    if (!has_space(store, call, bytes) || ms_heap_add(&store->deadlines, &call->timer) != MS_OK) {
        tenants_count_rejected(store, call);
        call->done(call->ctx, &(struct store_result){.status = STORE_BUSY});
        return false;
    }
    call->store = store;
    call->kind = kind;
    call->bytes = bytes;
    call->write_cost = 0;
    store->calls_bytes += bytes;
    store->calls_by_flow[call->flow]++;
    if (call->tenant != 0) {
        store->tenants[call->tenant].calls_bytes += bytes;
        store->tenants[call->tenant].read_cost += call->read_cost;
    }
    return true;
}

void call_extend(struct store_call *call, struct ms_instant deadline)
{
    if (deadline.ns > call->deadline.ns) {
        call->deadline = deadline;
        ms_heap_set_key(&call->store->deadlines, &call->timer, deadline.ns);
    }
}

void call_unlink(struct store_call *call)
{
    struct store *store = call->store;

    call_unpark(call);
    call->kind->detach(call);
    ms_heap_remove(&store->deadlines, &call->timer);
    store->calls_bytes -= call->bytes;
    store->calls_by_flow[call->flow]--;
    if (call->tenant != 0) {
        store->tenants[call->tenant].calls_bytes -= call->bytes;
        store->tenants[call->tenant].read_cost -= call->read_cost;
        tenants_set_write_cost(call, 0);
        tenants_end_delay(call);
    }
    call->store = NULL;
}

void call_audit(const struct store_call *call, const struct store_result *result)
{
    if (call->origin != NULL && call->kind->audit != NULL) {
        call->kind->audit(call, result);
    }
}

void call_finish(struct store_call *call, const struct store_result *result)
{
    call_audit(call, result);
    call_unlink(call);
    call->done(call->ctx, result);
}

static void count_failure(const struct store_call *call)
{
    if (call->kind->counts_failures) {
        ms_metrics_add(call->store->options.metrics, MS_METRIC_PROPOSALS_FAILED, 1);
    }
}

void call_fail(struct store_call *call, enum store_status status)
{
    count_failure(call);
    call_finish(call, &(struct store_result){.status = status});
}

void store_cancel(struct store_call *call)
{
    if (call->recheck != NULL) {
        store_cancel(&call->recheck->barrier.call);
        free(call->recheck);
        call->store = NULL;
        call->recheck = NULL;
        return;
    }
    if (call->kind->cancel != NULL) {
        call->kind->cancel(call);
    }
    count_failure(call);
    call_audit(call, NULL);
    call_unlink(call);
}

enum store_status status_of_reject_reason(uint32_t reason)
{
    switch (reason) {
    case MS_REJECTED_NO_LEADER:
        return STORE_NO_LEADER;
    case MS_REJECTED_NO_SPACE:
        return STORE_LOG_FULL;
    case MS_REJECTED_TOO_LARGE:
        return STORE_TOO_LARGE;
    case MS_REJECTED_VERSION:
        return STORE_CLUSTER_VERSION;
    case MS_REJECTED_REMOVED:
        return STORE_REMOVED;
    default:
        return STORE_BUSY;
    }
}

bool call_park(struct store_call *call)
{
    struct store *store = call->store;

    /* Leave half of the capacity to the calls that work without a leader. */
    if (!call->waits_for_leader || store->is_draining ||
        store->deadlines.count > STORE_CALLS_MAX / 2 ||
        store->calls_bytes - call->bytes > store->options.calls_bytes_max / 2) {
        return false;
    }
    call_unpark(call);
    ms_queue_append(&store->parked, &call->parked);
    return true;
}

void call_unpark(struct store_call *call)
{
    if (ms_queue_is_linked(&call->parked)) {
        ms_queue_remove(&call->parked);
    }
}

void call_retry_parked(struct store *store)
{
    struct store_call *call;

    while ((call = MS_QUEUE_FIRST(&store->parked, struct store_call, parked)) != NULL) {
        call_unpark(call);
        call->kind->retry(call);
    }
}

void call_expire_due(struct store *store, struct ms_instant now)
{
    struct ms_heap_node *first;

    while ((first = ms_heap_first(&store->deadlines)) != NULL && first->key <= now.ns) {
        struct store_call *call = MS_CONTAINER_OF(first, struct store_call, timer);
        const bool is_parked = ms_queue_is_linked(&call->parked);

        if (is_parked || call->kind->extend == NULL || !call->kind->extend(call, now)) {
            if (call->trace != NULL) {
                call->trace->has_timed_out = true;
            }
            if (is_parked && call->delayed_at.ns != 0) {
                tenants_count_rejected(store, call);
                call_fail(call, STORE_BUSY); /* It has never left its tenant's queue. */
            } else {
                call_fail(call, is_parked ? STORE_NO_LEADER : call->kind->timeout_status);
            }
        }
    }
}

void call_fail_all(struct store *store)
{
    bool has_failed_any;

    /*
     * Repeat until a pass over the heap finds no call to fail. One pass can miss calls, because
     * removing a failed call reorders the heap.
     */
    do {
        has_failed_any = false;
        for (size_t i = 0; i < store->deadlines.count; i++) {
            struct store_call *call =
                MS_CONTAINER_OF(store->deadlines.nodes[i], struct store_call, timer);
            const enum store_status status = call->kind->timeout_status;

            if (call->kind->outlasts_halt == NULL || !call->kind->outlasts_halt(call)) {
                call_fail(call, status == STORE_READ_TIMEOUT ? STORE_HALTED : status);
                has_failed_any = true;
            }
        }
    } while (has_failed_any);
}
