/*
 * Minimal Auth service. metastore has no users, so these handlers only report that authentication
 * is disabled.
 */
#include "apid/v3/services/services.h"

void v3_auth_authenticate(struct rpc *rpc)
{
    rpc_reject(rpc, V3_ERROR_NO_AUTH);
}

void v3_auth_disable(struct rpc *rpc)
{
    const struct v3_auth_disable_response response = {.header = rpc_header(rpc, 0)};

    rpc_respond(rpc, &response);
}

void v3_auth_status(struct rpc *rpc)
{
    const struct v3_auth_status_response response = {.header = rpc_header(rpc, 0),
                                                     .auth_revision = 1};

    rpc_respond(rpc, &response);
}
