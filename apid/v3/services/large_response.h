/*
 * Sends a Range or Txn response that is too large to build in memory.
 *
 * The client receives one ordinary message. apid first reads the outline of the result
 * (common/read/outline.h), and builds the skeleton of the message from that outline (skeleton.h).
 * It then sends the skeleton, and fills in the keys one page at a time (pager.h).
 */
#ifndef METASTORE_APID_V3_SERVICES_LARGE_RESPONSE_H
#define METASTORE_APID_V3_SERVICES_LARGE_RESPONSE_H

#include "apid/v3/rpc/rpc.h"

/*
 * Limits the result size of rpc->op, so that the response can be built in one piece. Call this
 * function before rpc_operate(). Then call large_response_begin() from the callback of
 * rpc_operate().
 */
void large_response_prepare(struct rpc *rpc);

/*
 * Takes over the call and returns true if the result is too large, or memory is too short, to build
 * the response at once. A read is then executed again and sent in pages. A write is taken over only
 * if its result is too large, and is then reported as failed.
 *
 * Otherwise returns false, and the caller builds the response from `result`.
 */
bool large_response_begin(struct rpc *rpc, const struct store_result *result);

#endif
