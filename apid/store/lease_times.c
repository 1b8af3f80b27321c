/*
 * Asks the leader for the remaining time of a lease (raftd/node/lease_relay.h). A query or its
 * response can be lost anywhere on the way, so pending queries are repeated.
 */
#include "apid/store/private.h"

#define REPEAT_MS 100

static struct store_lease_time *query_of(struct inflight_op *inflight)
{
    return inflight == NULL ? NULL : MS_CONTAINER_OF(inflight, struct store_lease_time, inflight);
}

static void detach(struct store_call *call)
{
    inflight_remove(&call->store->lease_times, &((struct store_lease_time *)call)->inflight);
}

static const struct store_call_kind lease_times_kind = {.timeout_status = STORE_READ_TIMEOUT,
                                                        .detach = detach};

void store_read_lease_time(struct store *store, struct store_lease_time *query)
{
    store_trace_begin_call(query->call.trace, STORE_STAGE_LEADER);
    if (call_begin(store, &query->call, &lease_times_kind, 0)) {
        /* cannot fail: the table has space for the maximum number of pending store calls */
        (void)inflight_add(&store->lease_times, &query->inflight);
    }
}

void lease_times_send(struct store *store, struct ms_instant now)
{
    const struct ms_instant limit = {.ns = now.ns - REPEAT_MS * MS_CLOCK_NS_PER_MS};
    struct store_lease_time *query;

    (void)inflight_resend_older(&store->lease_times, limit);
    while ((query = query_of(inflight_next_unsent(&store->lease_times))) != NULL) {
        const struct ms_lease_time body = {
            .request = {.client_id = store->options.client_id, .seq = query->inflight.seq},
            .lease = query->lease,
            .renewal_index = query->renewal_index,
            .renewal_term = query->renewal_term};
        const int rc = ms_link_send(&store->raftd.link, MS_IPC_LEASE_ASK, &body);

        if (rc != MS_OK) {
            worker_link_on_send_error(&store->raftd, rc);
            return;
        }
        inflight_mark_sent(&store->lease_times, &query->inflight, now);
    }
}

void lease_times_on_response(struct store *store, const struct ms_lease_time *time)
{
    struct store_lease_time *query =
        query_of(inflight_find(&store->lease_times, time->request.seq));

    if (query != NULL) { /* query is NULL if it was canceled, timed out or already completed */
        call_finish(&query->call,
                    &(struct store_result){.status = STORE_OK, .remaining_ms = time->remaining_ms});
    }
}
