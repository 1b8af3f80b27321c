/*
 * Sends a Range or Txn response that is too large to build in memory.
 *
 * The client receives one ordinary message. apid first reads the outline of the result, and builds
 * the skeleton of the message from it (skeleton.h). It then sends the skeleton, and fills in the
 * keys one page at a time (pager.h).
 */
#ifndef METASTORE_APID_V3_SERVICES_LARGE_RESPONSE_H
#define METASTORE_APID_V3_SERVICES_LARGE_RESPONSE_H

#include "apid/v3/rpc/rpc.h"

/*
 * Limits the result of the operation in rpc->op to a size for which the response can be built at
 * once. Call this function before rpc_operate(), and large_response_begin() from its callback.
 */
void large_response_prepare(struct rpc *rpc);

/*
 * Returns false if the caller should build the response from `result`. Otherwise the result is too
 * large, or memory is short. This function then takes over the call, and returns true. It executes
 * the read again and sends the result in pages.
 */
bool large_response_begin(struct rpc *rpc, const struct store_result *result);

#endif
