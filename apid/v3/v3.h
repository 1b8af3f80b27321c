/*
 * The etcd v3 API on top of the store, so that etcd clients work unchanged.
 *
 * codec/ defines the messages and encodes them, rpc/ manages the lifetime of a call, and services/
 * has a handler for each method. This module routes requests to the handlers.
 */
#ifndef METASTORE_APID_V3_V3_H
#define METASTORE_APID_V3_V3_H

#include "apid/http/http.h"
#include "apid/v3/rpc/context.h"

/*
 * Initializes the internal state after the caller has set the configuration fields. *v3 must not be
 * moved afterwards.
 */
void v3_init(struct v3 *v3);

/*
 * Frees the remaining state of Lock and Campaign calls that have already ended. Call this function
 * before store_destroy().
 */
void v3_fini(struct v3 *v3);

/*
 * Returns true if a graceful shutdown should wait for the keys of ended Lock and Campaign calls to
 * be deleted. Always returns false while this member cannot serve requests (an outage), because the
 * deletions cannot succeed then.
 */
bool v3_is_withdrawing(const struct v3 *v3);

/* Returns true if the request uses gRPC or has a JSON gateway path. */
bool v3_matches_request(const struct request_input *input);

/* Returns true if the request names a JSON call, all of which are served over WebSockets too. */
bool v3_accepts_websocket(const struct request_input *input);

/*
 * Returns true if the request is a bidirectional stream over gRPC or a WebSocket. Implements
 * http_options.wants_stream.
 */
bool v3_wants_stream(const struct request_input *input);

/* Handles a request for which v3_matches_request() returned true. */
void v3_on_request(struct v3 *v3, struct http_exchange *exchange,
                   const struct request_input *input);

/*
 * Resumes the RPCs that were paused or were waiting to decompress a request. Also checks long-lived
 * RPCs for deadlines and leader changes. Call this function once per event loop iteration.
 */
void v3_pump(struct v3 *v3, struct ms_instant now);

/* Returns the milliseconds until v3_pump() has work to do, or -1 if nothing is scheduled. */
int v3_next_due_ms(const struct v3 *v3, struct ms_instant now);

#endif
