/*
 * Authenticates each request of the etcd v3 API before its handler runs.
 */
#ifndef METASTORE_APID_V3_RPC_ACCESS_H
#define METASTORE_APID_V3_RPC_ACCESS_H

#include "apid/v3/rpc/rpc.h"

/*
 * Sets rpc->user and calls rpc->handler, possibly later. Rejects the call instead if the user is
 * unknown or must not call the method. The handler of Watch is called even for a rejected request
 * to create a watch, with the reason in rpc->denial.
 */
void access_serve(struct rpc *rpc);

#endif
