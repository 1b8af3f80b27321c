/*
 * Sends a Range or Txn response that is too large to build in memory.
 *
 * The client receives one ordinary message. apid first reads the outline of the result
 * (common/kv/outline.h), and builds the skeleton of the message from that outline (skeleton.h). It
 * then sends the skeleton, and fills in the keys one page at a time (pager.h).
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
 * Returns false if the caller should build the response from `result`. If the result is too large
 * or memory is short, takes over the call and returns true. A read is then executed again, and its
 * result is sent in pages.
 */
bool large_response_begin(struct rpc *rpc, const struct store_result *result);

#endif
