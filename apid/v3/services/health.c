/*
 * The gRPC health checking protocol (grpc.health.v1). Only the empty service name, which means the
 * entire server, is supported.
 */
#include "apid/v3/services/services.h"

static enum v3_serving_status status_of(const struct rpc *rpc)
{
    const struct v3_health_check_request *request = rpc->request;

    if (request->service.len_bytes > 0) {
        return V3_HEALTH_SERVICE_UNKNOWN;
    }
    return gate_serves(store_gate(rpc->v3->store, GATE_HEALTH)) ? V3_HEALTH_SERVING
                                                                : V3_HEALTH_NOT_SERVING;
}

void v3_health_check(struct rpc *rpc)
{
    const struct v3_health_check_response response = {.status = status_of(rpc)};

    if (response.status == V3_HEALTH_SERVICE_UNKNOWN) {
        rpc_reject(rpc, V3_ERROR_NO_SERVICE);
    } else {
        rpc_respond(rpc, &response);
    }
}

/* Sends the serving status if it differs from the status that was last sent. */
static void send_status_change(struct rpc *rpc)
{
    const struct v3_health_check_response response = {.status = status_of(rpc)};
    int32_t *last_sent = rpc->state;

    if (response.status != *last_sent) {
        *last_sent = response.status;
        rpc_send(rpc, &response);
    }
}

/* As the protocol requires, a watch on an unknown service stays open instead of failing. */
void v3_health_watch(struct rpc *rpc)
{
    /* The RPC's state holds the last serving status that was sent, initially 0 (UNKNOWN). */
    if (rpc_alloc_state(rpc, sizeof(int32_t)) == NULL) {
        return;
    }
    rpc->on_health_change = send_status_change;
    send_status_change(rpc);
}
