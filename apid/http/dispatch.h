/*
 * Delivers requests and stream events from a protocol implementation to the API front ends.
 */
#ifndef METASTORE_APID_HTTP_DISPATCH_H
#define METASTORE_APID_HTTP_DISPATCH_H

#include "apid/http/private.h"

/*
 * Passes a request to the on_request callback, unless the CORS check has already sent a response.
 * http_open_exchanges() counts the request until its response ends.
 */
void http_dispatch(struct http_exchange *exchange, const struct request_input *input);

/*
 * Schedules the on_sent callback of a streaming call for the end of this event loop iteration.
 * Deferring the callback prevents an endless stream from monopolizing the loop.
 */
void http_queue_on_sent(struct http_exchange *exchange);

/* Runs the on_sent callbacks that http_queue_on_sent() scheduled. */
void http_run_on_sent(struct http_server *server);

/*
 * If a streaming response has been stalled for options.stall_timeout_ms, drops the response's
 * queued chunks, calls on_stalled and returns true. Otherwise returns false.
 */
bool http_end_stalled(struct http_exchange *exchange, uint64_t stalled_ms);

#endif
