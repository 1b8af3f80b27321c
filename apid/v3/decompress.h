/*
 * unpack: compressed requests of gRPC (grpc-encoding), within bounds for all of them together.
 *
 * A kilobyte may become a megabyte, and take as long to unpack: so one turn of the loop does only
 * so much of that, and what was unpacked counts until its request is answered.
 */
#ifndef METASTORE_APID_V3_DECOMPRESS_H
#define METASTORE_APID_V3_DECOMPRESS_H

#include <stdbool.h>

#include "apid/v3/rpc.h"

/* Whether there is time for it in this turn. If not, the call goes on in the next one. */
bool decompress_may_begin(struct rpc *rpc);

/*
 * Replaces the message by what the client had compressed, which lives until unpack_drop. At most
 * max_bytes become of it. Anything but V3_ERROR_NONE is to be said to the client.
 */
enum v3_error decompress_message(struct rpc *rpc, size_t max_bytes, struct v3_span *message);

/* The request is answered, or the call over. */
void decompress_release(struct rpc *rpc);

/* Another turn of the loop: there is time again. */
void decompress_begin_iteration(struct v3 *v3);

/* The call that has waited longest. NULL: none waits, or this turn's time is used up. */
struct rpc *decompress_next_waiter(struct v3 *v3);

#endif
