/*
 * The opening handshake of a WebSocket (RFC 6455 4.2), and the credentials that it carries.
 */
#ifndef METASTORE_APID_HTTP_WEBSOCKET_HANDSHAKE_H
#define METASTORE_APID_HTTP_WEBSOCKET_HANDSHAKE_H

#include "apid/http/private.h"

/* Prepares the response 101 in `request`. Returns false if the handshake is invalid. */
bool websocket_handshake_accept(h2o_req_t *request, struct http_exchange *handshake);

/*
 * Copies the handshake's headers to `out`, in memory of `pool`. A token in the subprotocol or in a
 * cookie becomes an ordinary header. If is_foreign, the credentials that a browser adds by itself
 * are left out. Returns the size of the copy.
 */
size_t websocket_handshake_copy_headers(struct http_exchange *handshake, bool is_foreign,
                                        h2o_mem_pool_t *pool, h2o_headers_t *out);

#endif
