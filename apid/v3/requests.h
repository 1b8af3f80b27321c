/*
 * requests: the bytes of a call become its requests, and each goes to its service.
 *
 * One at a time: the next is taken when the service is done with the last. A client that sends
 * faster than that is held back by its window.
 */
#ifndef METASTORE_APID_V3_REQUESTS_H
#define METASTORE_APID_V3_REQUESTS_H

#include "apid/v3/rpc.h"

/*
 * Takes up a call whose requests go to handler. They are in input's body, or come piece by piece
 * (http_stream). What cannot be understood is refused at once.
 */
void requests_begin(struct v3 *v3, const struct reply *reply, rpc_handler *handler,
                    const struct request_input *input);

/* Another turn: goes on with some of the calls that had to let others go first. */
void requests_resume(struct v3 *v3);

/* ---- for services; the call may be over after each ------------------------------------------- */

/* Answers the request with the struct of call->answer. A stream goes on to its next request. */
void rpc_respond(struct rpc *rpc, const void *response);

/* A request of a stream needs no answer, or no other one: the next is taken. */
void rpc_done(struct rpc *rpc);

/* Takes the requests that wait, unless one is being answered. */
void rpc_process_requests(struct rpc *rpc);

#endif
