/*
 * The calls of metastore's own Admin service that show the cluster's status and change its members.
 */
#include "apid/v3/services/services.h"
#include "common/base/clock.h"
#include "common/status/cluster_status.h"

_Static_assert((int)V3_OPERATION_ADD_VOTER == (int)MS_MEMBER_ADD_VOTER &&
                   (int)V3_OPERATION_TRANSFER_LEADERSHIP == (int)MS_MEMBER_TRANSFER,
               "the operations must have the same numbers");

void v3_admin_cluster_status(struct rpc *rpc)
{
    struct ms_node_status *node = rpc_alloc_state(rpc, sizeof(*node));
    struct v3_cluster_status_response response;

    if (node == NULL) {
        return;
    }
    store_get_node_status(rpc->v3->store, ms_clock_now(), node);
    if (ms_cluster_status_build(node, &rpc->arena, &response) != MS_OK) {
        rpc_reject(rpc, V3_ERROR_BUSY);
        return;
    }
    response.header = rpc_header(rpc, node->revision);
    rpc_respond(rpc, &response);
}

/*
 * Returns the gRPC status code for an enum ms_member_code value. V3_UNAVAILABLE means that the
 * outcome of the change is unknown. Every other code is a definite outcome.
 */
static enum v3_code code_of(uint32_t code)
{
    switch ((enum ms_member_code)code) {
    case MS_MEMBER_OK:
        return V3_OK;
    case MS_MEMBER_INVALID:
        return V3_INVALID_ARGUMENT;
    case MS_MEMBER_NOT_FOUND:
        return V3_NOT_FOUND;
    case MS_MEMBER_CONFLICT:
    case MS_MEMBER_NOT_READY:
    case MS_MEMBER_BUSY:
    case MS_MEMBER_NO_LEADER:
        return V3_FAILED_PRECONDITION;
    case MS_MEMBER_UNKNOWN:
        break;
    }
    return V3_UNAVAILABLE;
}

static void on_changed(struct rpc *rpc, const struct store_result *result)
{
    char text[MS_MEMBER_TEXT_BYTES] = "";

    for (size_t i = 0; i < result->body_bytes && i + 1 < sizeof(text); i++) {
        text[i] = (char)(result->body[i] >= ' ' && result->body[i] <= '~' ? result->body[i] : '?');
    }
    if (result->code == MS_MEMBER_OK) {
        const struct v3_change_member_response response = {
            .header = rpc_header(rpc, 0), .message = v3_text(text), .id = rpc->change.id};

        rpc_respond(rpc, &response);
    } else if (result->code == MS_MEMBER_NO_LEADER) {
        /* Clients know that this error allows them to try another member. */
        rpc_reject(rpc, V3_ERROR_NO_LEADER);
    } else if (result->code == MS_MEMBER_UNKNOWN || text[0] == '\0') {
        rpc_reject(rpc, V3_ERROR_TIMED_OUT);
    } else {
        rpc_end(rpc, code_of(result->code), text);
    }
}

void v3_admin_change_member(struct rpc *rpc)
{
    const struct v3_change_member_request *request = rpc->request;

    if (request->operation < V3_OPERATION_ADD_VOTER ||
        request->operation > V3_OPERATION_TRANSFER_LEADERSHIP) {
        rpc_end(rpc, V3_INVALID_ARGUMENT, "the operation is missing or unknown");
    } else if (request->peer_url.len_bytes >= MS_PEER_URL_BYTES) {
        rpc_reject(rpc, V3_ERROR_BAD_MEMBER_URLS);
    } else {
        rpc_change_member(rpc, (enum ms_member_operation)request->operation, request->id,
                          request->peer_url, on_changed);
    }
}
