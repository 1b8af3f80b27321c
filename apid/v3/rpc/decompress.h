/*
 * Decompresses gRPC requests (grpc-encoding), with limits that all calls share.
 *
 * A kilobyte of compressed data can expand to a megabyte, which costs both time and memory. Each
 * event loop iteration therefore decompresses a bounded amount, and decompressed data counts toward
 * a memory limit until its request completes.
 */
#ifndef METASTORE_APID_V3_RPC_DECOMPRESS_H
#define METASTORE_APID_V3_RPC_DECOMPRESS_H

#include "apid/v3/rpc/rpc.h"

/*
 * Returns true if this event loop iteration has not reached its decompression limit. Otherwise
 * queues `rpc` for a later iteration and returns false.
 */
bool decompress_may_begin(struct rpc *rpc);

/*
 * Replaces *message with its decompressed contents, which are limited to max_bytes. The contents
 * stay valid until the request completes. Returns V3_ERROR_NONE, or the error to send to the
 * client.
 */
enum v3_error decompress_message(struct rpc *rpc, size_t max_bytes, struct ms_bytes *message);

/*
 * Resets the count of bytes decompressed in this event loop iteration. Called at the start of each
 * iteration.
 */
void decompress_begin_iteration(struct v3 *v3);

/*
 * Dequeues and returns the RPC that has waited longest to decompress a request. Returns NULL if no
 * RPC is waiting, or if this event loop iteration has reached its decompression limit.
 */
struct rpc *decompress_next_waiter(struct v3 *v3);

#endif
