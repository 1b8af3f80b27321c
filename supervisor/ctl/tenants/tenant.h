/*
 * Requests about one tenant. The functions return the same errors as client_invoke().
 */
#ifndef METASTORE_SUPERVISOR_CTL_TENANTS_TENANT_H
#define METASTORE_SUPERVISOR_CTL_TENANTS_TENANT_H

#include "common/kv/tenant.h"
#include "supervisor/ctl/client/client.h"

/* Sets *out to the only tenant of a response. Returns MS_EPROTO if that is missing or invalid. */
int tenant_of_response(const struct v3_tenants_response *response, const struct v3_tenant **out,
                       struct ms_err *err);

/* Sets *out to a tenant, which is valid until the client's next call, or returns MS_ENOENT. */
int tenant_find(struct client *client, struct ms_bytes name, const struct v3_tenant **out,
                struct ms_err *err);

/* Calls ChangeTenant. Returns MS_EVERSION if the cluster is too old for tenants. */
int tenant_change(struct client *client, enum client_call kind,
                  const struct v3_change_tenant_request *request, struct ms_err *err);

/* Suspends a tenant or makes it active. */
int tenant_set_state(struct client *client, struct ms_bytes name, enum v3_tenant_state state,
                     struct ms_err *err);

/* Ends a tenant. If that is interrupted, it can be repeated. */
int tenant_remove(struct client *client, struct ms_bytes name, bool deletes_keys,
                  struct ms_err *err);

#endif
