/*
 * Changes a user or a role with the matching call of etcd's Auth service.
 */
#ifndef METASTORE_SUPERVISOR_CTL_COPY_AUTH_CALLS_H
#define METASTORE_SUPERVISOR_CTL_COPY_AUTH_CALLS_H

#include "common/kv/auth_change.h"
#include "supervisor/ctl/client/client.h"

/*
 * Applies a valid change by calling the matching method of the Auth service. Returns the errors of
 * client_invoke().
 */
int copy_auth_call(struct client *client, const struct ms_auth_change *change, struct ms_err *err);

#endif
