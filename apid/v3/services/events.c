/*
 * The Events call. It reads the event page, and therefore needs neither a leader nor the other
 * workers.
 */
#include "apid/v3/rpc/access.h"
#include "apid/v3/services/services.h"
#include "common/status/event_page.h"
#include "common/status/member_names.h"

void v3_admin_events(struct rpc *rpc)
{
    const struct v3_events_request *request = rpc->request;
    struct ms_event_filter filter = {.since_ms = request->since_ms,
                                     .until_ms = request->until_ms,
                                     .limit = request->limit,
                                     .hidden = access_is_root(rpc) ? 0 : MS_EVENT_KINDS_FOR_ROOT};
    struct v3_events_response response = {.header = rpc_header(rpc, 0)};
    struct ms_event_list *list;
    struct ms_err err;

    for (size_t i = 0; i < request->kinds.count; i++) {
        const struct ms_bytes kind = request->kinds.items[i];

        if (ms_event_filter_add_kind(&filter, (const char *)kind.data, kind.len_bytes, &err) !=
            MS_OK) {
            rpc_end(rpc, V3_INVALID_ARGUMENT, err.text);
            return;
        }
    }
    if (filter.kinds != 0 && (filter.kinds & ~filter.hidden) == 0) {
        rpc_reject(rpc, V3_ERROR_PERMISSION_DENIED);
        return;
    }
    list = rpc_alloc_state(rpc, sizeof(*list));
    if (list == NULL) {
        return;
    }
    if (rpc->v3->event_page != NULL) {
        ms_event_page_query(rpc->v3->event_page, &filter, list, &response);
    }
    if (response.events.count > 0) {
        response.node_name =
            ms_bytes_of_text(ms_member_name(response.events.items[response.events.count - 1].node));
    }
    rpc_respond(rpc, &response);
}
