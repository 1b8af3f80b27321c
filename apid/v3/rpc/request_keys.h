/*
 * Finds the keys that a request names, for the audit log. A request that fails authentication is
 * never converted to an operation, so its keys come directly from the message.
 */
#ifndef METASTORE_APID_V3_RPC_REQUEST_KEYS_H
#define METASTORE_APID_V3_RPC_REQUEST_KEYS_H

#include "common/kv/op.h"
#include "common/v3/codec.h"

/*
 * Returns the key range of a decoded request, or an empty range if the method names no keys. For a
 * Txn, returns the range of the first operation or compare. The result points into the request.
 */
struct ms_key_range request_keys_of(enum v3_call_id method, const void *message);

#endif
