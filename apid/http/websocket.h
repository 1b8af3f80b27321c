/*
 * Calls over a WebSocket (RFC 6455), as etcd's JSON gateway serves them. libwslay parses the
 * frames.
 *
 * A connection carries one call, which the front end sees as a POST request. For a streaming call,
 * each message is a part of the request body. Otherwise the first message is the whole body. Each
 * line of the response body is sent as a text message, and its status and headers are dropped.
 */
#ifndef METASTORE_APID_HTTP_WEBSOCKET_H
#define METASTORE_APID_HTTP_WEBSOCKET_H

#include "apid/http/protocol.h"

extern const struct http_protocol websocket_protocol;

/*
 * Takes over an HTTP/1 request that asks for a WebSocket: switches the connection's protocol, or
 * rejects an invalid handshake with 400. Returns false, and does nothing, if the request asks for
 * none, or its path, origin or host allows none. `handshake` and `input` describe `request`.
 */
bool websocket_upgrade(h2o_req_t *request, struct http_exchange *handshake,
                       const struct request_input *input);

#endif
