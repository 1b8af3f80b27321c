/*
 * requests: the bytes of a call become its requests, and each goes to its service.
 *
 * One at a time: the next is taken when the service is done with the last. A client that sends
 * faster than that is held back by its window. Only rpc.c and this module know each other so well.
 */
#ifndef METASTORE_APID_V3_REQUESTS_H
#define METASTORE_APID_V3_REQUESTS_H

#include "apid/v3/rpc.h"

/* As http_stream_events.on_body; memory is the call, which may be over afterwards. */
size_t requests_take(void *memory, const uint8_t *body, size_t len_bytes, bool is_last);

/* The call is over: nothing more is taken, and what waits is freed. */
void requests_drop(struct rpc *rpc);

/* Another turn: goes on with some of the streams that have yielded. */
void requests_resume(struct v3 *v3);

#endif
