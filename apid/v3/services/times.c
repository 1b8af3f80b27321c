/*
 * The calls RevisionTimes, which tells when revisions were written, and HoldHistory. They reveal no
 * keys. Every user can already see the revision advance, and hold one with a paginated read.
 */
#include <inttypes.h>
#include <string.h>
#include <sys/param.h>

#include "apid/store/page_query.h"
#include "apid/v3/services/services.h"
#include "common/base/clock.h"
#include "common/ipc/time_span.h"
#include "common/node/event.h"

struct times_call {
    struct ms_time_query query;
    struct store_page_query page;
    struct v3_time_span spans[];
};

static void on_spans(struct rpc *rpc, const struct store_result *result)
{
    struct times_call *call = rpc->state;
    struct ms_time_span span;
    const size_t count = MIN(result->body_bytes / sizeof(span), call->query.limit);

    for (size_t i = 0; i < count; i++) {
        memcpy(&span, result->body + i * sizeof(span), sizeof(span));
        call->spans[i] = (struct v3_time_span){.first_revision = span.first_revision,
                                               .last_revision = span.last_revision,
                                               .time_s = span.time_ms / 1000};
    }
    rpc_respond(rpc, &(struct v3_times_response){.header = rpc_header(rpc, 0),
                                                 .spans = {call->spans, count},
                                                 .now_ms = ms_clock_wall_ms()});
}

void v3_admin_revision_times(struct rpc *rpc)
{
    const struct v3_times_request *request = rpc->request;
    const size_t limit =
        request->limit == 0 ? MS_TIME_SPANS_MAX : MIN(request->limit, MS_TIME_SPANS_MAX);
    struct times_call *call = rpc_alloc_state(rpc, sizeof(*call) + limit * sizeof(call->spans[0]));

    if (call != NULL) {
        call->query = (struct ms_time_query){.revision = request->revision, .limit = limit};
        call->page = (struct store_page_query){MS_STORE_READ_TIMES,
                                               ms_bytes_of(&call->query, sizeof(call->query))};
        rpc_read_page(rpc, &call->page, true, on_spans);
    }
}

/* An undo consists of ordinary transactions, so the server knows only what the client tells it. */
static void record_undo(const struct rpc *rpc, const struct v3_hold_request *request)
{
    const struct ms_auth_request writer = {.need = MS_NEED_ANY_WRITE};
    char client[ACTIVITY_CLIENT_BYTES];
    struct store_result denial;

    if (!store_authorize(rpc->v3->store, rpc->user, &writer, &denial)) {
        return;
    }
    activity_name_client(rpc->v3->activity->auth,
                         &(struct activity_item){.client = rpc->reply.exchange, .user = rpc->user},
                         client);
    ms_event_record(&(struct ms_node_event){.kind = MS_EVENT_UNDO},
                    "client %s began to return %" PRIu64 " key%s to revision %" PRIu64, client,
                    request->reverted_keys, request->reverted_keys == 1 ? "" : "s",
                    request->reverted_to);
}

void v3_admin_hold_history(struct rpc *rpc)
{
    const struct v3_hold_request *request = rpc->request;
    struct v3_hold_response response = {.header = rpc_header(rpc, 0),
                                        .seconds = STORE_HOLD_MINUTES * UINT64_C(60)};

    if (store_hold_revision(rpc->v3->store, request->revision, &response.spare_bytes)) {
        if (request->reverted_keys > 0) {
            record_undo(rpc, request);
        }
        rpc_respond(rpc, &response);
    } else {
        rpc_reject(rpc, V3_ERROR_COMPACTED);
    }
}
