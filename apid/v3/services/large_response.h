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

/* Returns the size of the largest read result for which the response is built at once. */
uint32_t large_response_threshold_bytes(const struct v3 *v3);

/*
 * Executes the read-only operation in rpc->op again, and sends its result in pages. Call this
 * function from the callback of rpc_operate(), if the result was too large.
 */
void large_response_begin(struct rpc *rpc);

#endif
