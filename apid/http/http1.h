/*
 * The implementation of HTTP/1.
 */
#ifndef METASTORE_APID_HTTP_HTTP1_H
#define METASTORE_APID_HTTP_HTTP1_H

#include "apid/http/protocol.h"

extern const struct http_protocol http1_protocol;

/* Configures libh2o and initializes server->context. Call it once, before any connection. */
void http1_setup(struct http_server *server);

/* Starts serving HTTP/1 on a connection, and processes any input that has already arrived. */
void http1_start(struct http_connection *connection);

#endif
