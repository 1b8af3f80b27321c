/*
 * The Events call. It reads the event page, and therefore needs neither a leader nor the other
 * workers.
 */
#include "apid/v3/services/services.h"
#include "common/ipc/event_page.h"

static struct v3_node_event convert_event(const struct ms_node_event *event)
{
    return (struct v3_node_event){
        .sequence = event->sequence,
        .time_ms = event->time_ms,
        .node = event->node,
        .kind = v3_text(ms_event_kind_name(event->kind)),
        .severity = v3_text(ms_event_severity_name(event->severity)),
        .cause = v3_text(event->cause),
        .message = v3_text(event->message),
        .member = event->member,
        .worker = v3_text(event->worker),
        .term = event->term,
        .index = event->index,
        .duration_ms = event->duration_ms,
        .count = event->count,
        .last_time_ms = event->last_time_ms,
    };
}

void v3_admin_events(struct rpc *rpc)
{
    const struct v3_events_request *request = rpc->request;
    struct ms_event_filter filter = {
        .since_ms = request->since_ms, .until_ms = request->until_ms, .limit = request->limit};
    struct v3_events_response response = {.header = rpc_header(rpc, 0)};
    struct {
        struct ms_event_list list;
        struct v3_node_event converted[MS_EVENT_SLOTS];
    } * state;
    struct ms_err err;

    for (size_t i = 0; i < request->kinds.count; i++) {
        const struct v3_span kind = request->kinds.items[i];

        if (ms_event_filter_add_kind(&filter, (const char *)kind.data, kind.len_bytes, &err) !=
            MS_OK) {
            rpc_end(rpc, V3_INVALID_ARGUMENT, err.text);
            return;
        }
    }
    state = rpc_alloc_state(rpc, sizeof(*state));
    if (state == NULL) {
        return;
    }
    if (rpc->v3->event_page != NULL) {
        ms_event_page_query(rpc->v3->event_page, &filter, &state->list);
    }
    for (size_t i = 0; i < state->list.count; i++) {
        state->converted[i] = convert_event(&state->list.events[i]);
    }
    response.events.items = state->converted;
    response.events.count = state->list.count;
    response.more = state->list.has_more;
    rpc_respond(rpc, &response);
}
