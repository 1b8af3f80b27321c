/*
 * Selects the HTTP version of each connection. This is the only module that refers to both the
 * HTTP/1 and the HTTP/2 implementation.
 */
#ifndef METASTORE_APID_HTTP_NEGOTIATE_H
#define METASTORE_APID_HTTP_NEGOTIATE_H

#include "apid/http/private.h"

/*
 * Registers HTTP/1 and HTTP/2 with a new server. The server's options and event loop must already
 * be set.
 */
void http_protocols_init(struct http_server *server);

/* Detects whether a new connection uses HTTP/1 or HTTP/2, and starts the matching handler. */
void http_negotiate(struct http_connection *connection);

#endif
