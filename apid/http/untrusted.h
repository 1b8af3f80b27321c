/*
 * Limits on untrusted connections.
 *
 * A connection is untrusted until http_trust() is called for one of its requests. While requests
 * need credentials, all untrusted connections share one limit on their number and one memory
 * budget, and they take turns at having their input processed.
 *
 * At a limit, the server closes untrusted connections instead of rejecting new ones, because a
 * legitimate client starts out untrusted too. Such a client holds little memory, and only until it
 * has logged in. The server therefore closes the connections with the highest product of memory,
 * age, and number of untrusted connections from the same address.
 */
#ifndef METASTORE_APID_HTTP_UNTRUSTED_H
#define METASTORE_APID_HTTP_UNTRUSTED_H

#include "apid/http/private.h"

/*
 * Responses and HTTP/2 streams also count toward limits that trusted connections use. They count
 * this many times toward the untrusted budget, so that they fill only a part of those limits.
 */
#define UNTRUSTED_SHARED_WEIGHT 4

/* Returns true if the limits on untrusted connections currently apply to `connection`. */
static inline bool untrusted_is_limited(const struct http_connection *connection)
{
    return !connection->is_trusted && connection->server->untrusted.is_enforced;
}

/* Registers a new connection as untrusted. */
void untrusted_add(struct http_connection *connection);

/* Stops counting a connection as untrusted. Does nothing if it is not counted. */
void untrusted_remove(struct http_connection *connection);

/* Marks a connection as trusted, unless it has been evicted. */
void untrusted_promote(struct http_connection *connection);

/* Lets the credentials of an incomplete request make its connection trusted. */
void untrusted_offer_credentials(struct http_exchange *exchange);

/*
 * Lets the credentials of a large HTTP/1 request that is still arriving make its connection
 * trusted, so that its receive buffer can grow. Each connection has one attempt.
 */
void untrusted_offer_input(struct http_connection *connection);

/* Updates the memory that an untrusted connection is charged for. */
void untrusted_measure(struct http_connection *connection);

/* Closes some untrusted connections, so that new clients can connect. */
void untrusted_evict_for_new(struct http_server *server);

/* Enforces the memory budget. Call it once per loop iteration, outside the callbacks of libh2o. */
void untrusted_pump(struct http_server *server);

#endif
