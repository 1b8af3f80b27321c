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
 * Decides whether the response must be sent in pages. Returns false if not, and the caller then
 * builds the response from `result`. Returns true if the result is too large or memory is short.
 * This function then takes over the call: a read is executed again and sent in pages, and a write
 * is reported as failed.
 */
bool large_response_begin(struct rpc *rpc, const struct store_result *result);

#endif
