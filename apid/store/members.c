/*
 * Sends membership changes to raftd and waits for the responses.
 */
#include <string.h>

#include "apid/store/private.h"

static void detach(struct store_call *call)
{
    struct store_member_change *change = (struct store_member_change *)call;

    if (ms_queue_is_linked(&change->node)) {
        ms_queue_remove(&change->node);
    }
    call->store->changes_count--;
}

static void retry(struct store_call *call)
{
    ms_queue_append(&call->store->changes_unsent, &((struct store_member_change *)call)->node);
}

static const struct store_call_kind changes_kind = {.timeout_status = STORE_TIMEOUT,
                                                    .detach = detach,
                                                    .retry = retry,
                                                    .audit = audit_records_member_change};

void store_change_member(struct store *store, struct store_member_change *change)
{
    struct store_call *call = &change->call;

    if (!call_passes_gate(store, call, GATE_QUORUM)) {
        return;
    }
    if (store->changes_count == STORE_MEMBER_CHANGES_MAX) {
        call->done(call->ctx, &(struct store_result){.status = STORE_BUSY});
        return;
    }
    store_trace_begin_call(call->trace, STORE_STAGE_LEADER);
    if (!call_begin(store, call, &changes_kind, change->peer_url_bytes)) {
        return;
    }
    ms_queue_append(&store->changes_unsent, &change->node);
    store->changes_count++;
    members_send(store);
}

static int send_one(struct store *store, struct store_member_change *change)
{
    const struct ms_member_request body = {.request = store->last_change + 1,
                                           .deadline_ns = change->call.deadline.ns,
                                           .id = change->id,
                                           .operation = change->operation};

    MS_TRY(ms_link_send_payload(&store->raftd.link, MS_IPC_MEMBER_REQUEST, &body, change->peer_url,
                                change->peer_url_bytes));
    change->request_id = ++store->last_change;
    return MS_OK;
}

void members_send(struct store *store)
{
    struct store_member_change *change;

    while ((change = MS_QUEUE_FIRST(&store->changes_unsent, struct store_member_change, node)) !=
           NULL) {
        int rc = send_one(store, change);

        if (rc != MS_OK) {
            worker_link_on_send_error(&store->raftd, rc);
            return;
        }
        ms_queue_remove(&change->node);
        ms_queue_append(&store->changes_sent, &change->node);
    }
}

static struct store_member_change *find_sent(const struct store *store, uint64_t request)
{
    MS_QUEUE_FOR_EACH(change, &store->changes_sent, struct store_member_change, node) {
        if (change->request_id == request) {
            return change;
        }
    }
    return NULL;
}

void members_on_response(struct store *store, const struct ms_member_response *response,
                         const uint8_t *text, size_t text_bytes)
{
    struct store_member_change *change = find_sent(store, response->request);

    if (change == NULL) {
        return; /* The membership change was canceled or has timed out. */
    }
    if (response->code == MS_MEMBER_NO_LEADER && call_park(&change->call)) {
        ms_queue_remove(&change->node);
    } else {
        change->id = response->id;
        call_finish(&change->call, &(struct store_result){.status = STORE_OK,
                                                          .code = response->code,
                                                          .body = text,
                                                          .body_bytes = text_bytes});
    }
}

void members_on_raft_lost(struct store *store)
{
    struct store_member_change *change;

    while ((change = MS_QUEUE_FIRST(&store->changes_sent, struct store_member_change, node)) !=
           NULL) {
        call_fail(&change->call, STORE_RAFTD_REPLACED);
    }
}
