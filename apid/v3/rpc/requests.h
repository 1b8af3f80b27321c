/*
 * Splits the body of a call into request messages, decodes them and passes each to the call's
 * handler.
 *
 * A call's requests are processed one at a time. HTTP/2 flow control slows down a client that sends
 * requests faster than the handler completes them.
 */
#ifndef METASTORE_APID_V3_RPC_REQUESTS_H
#define METASTORE_APID_V3_RPC_REQUESTS_H

#include "apid/v3/rpc/rpc.h"

/*
 * Starts a call whose requests are passed to `handler`. The requests are in the body of `input`, or
 * arrive later if the body is streamed. A malformed request ends the call with an error.
 */
void requests_begin(struct v3 *v3, const struct reply *reply, rpc_handler *handler,
                    const struct request_input *input);

/*
 * Resumes calls that yielded to other calls or were waiting to decompress a request. Call it once
 * per event loop iteration.
 */
void requests_resume(struct v3 *v3);

/* ---- for services (each function may end the call and free `rpc`) ---- */

/*
 * Responds to the current request with `response`, a message of the call's response type. A unary
 * call ends, and a stream continues with its next request.
 */
void rpc_respond(struct rpc *rpc, const void *response);

/* Lets a unary call send its response in parts, and enables the call's on_sent callback. */
void rpc_stream_response(struct rpc *rpc);

/*
 * Completes the current request of a stream without sending a response, and continues with the next
 * request.
 */
void rpc_done(struct rpc *rpc);

/*
 * Processes the RPC's buffered requests. Does nothing while an earlier request is still in
 * progress.
 */
void rpc_process_requests(struct rpc *rpc);

#endif
