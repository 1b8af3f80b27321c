/*
 * Counts the diverted clients that are about to reconnect (see http2_divert.h), by address. A
 * client can reconnect to any apid of the node, so they all use one table.
 */
#ifndef METASTORE_APID_HTTP_RETURNS_H
#define METASTORE_APID_HTTP_RETURNS_H

#include <stdint.h>

#include "common/base/types.h"

#define HTTP_RETURN_BUCKETS 256

/* Starts zeroed. Several processes may use it at once. */
struct http_returns {
    _Atomic uint64_t buckets[HTTP_RETURN_BUCKETS];
};

/* Expects one more client from the address with this hash, for a short time. */
void http_returns_add(struct http_returns *returns, uint64_t hash, struct ms_instant now);

/* Returns true if a client from that address is expected, and then expects one fewer. */
bool http_returns_take(struct http_returns *returns, uint64_t hash, struct ms_instant now);

#endif
