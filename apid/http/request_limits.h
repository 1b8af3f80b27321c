/*
 * Limits on the total memory of requests, and on request and idle time.
 */
#ifndef METASTORE_APID_HTTP_REQUEST_LIMITS_H
#define METASTORE_APID_HTTP_REQUEST_LIMITS_H

#include "apid/http/private.h"

/*
 * Enforces the limits on total request memory and on request and idle time, if a periodic check is
 * due. Call it after every event loop iteration.
 */
void http_request_limits_enforce(struct http_server *server, struct ms_instant now);

#endif
