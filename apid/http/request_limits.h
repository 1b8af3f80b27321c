/*
 * Limits on the total memory of requests, the time to receive a request, and the idle time of
 * connections.
 */
#ifndef METASTORE_APID_HTTP_REQUEST_LIMITS_H
#define METASTORE_APID_HTTP_REQUEST_LIMITS_H

#include "apid/http/private.h"

/*
 * Enforces the request memory limit, the timeout for receiving a request and the idle timeout, if
 * the periodic check is due. Call this function after every event loop iteration.
 */
void http_request_limits_enforce(struct http_server *server, struct ms_instant now);

#endif
