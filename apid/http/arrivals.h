/*
 * Queues new connections while requests need credentials.
 *
 * Starting a connection costs far more than accepting it. If a flood filled the listen backlog, the
 * kernel would drop the connection attempts of other clients. The server therefore accepts quickly,
 * and starts only a few connections per event loop iteration. Those that have already sent much
 * data have their own queue, so that they do not delay logins and probes.
 */
#ifndef METASTORE_APID_HTTP_ARRIVALS_H
#define METASTORE_APID_HTTP_ARRIVALS_H

#include "apid/http/private.h"

/* Maximum connections accepted per wakeup while they are only queued. */
#define ARRIVALS_ACCEPT_BATCH 512

/* Returns false if the connections of a listener must stay in its backlog for now. */
bool arrivals_may_accept(const struct http_listener *listener);

/* Starts serving an accepted connection, now or in a later call of arrivals_pump(). */
void arrivals_add(struct http_connection *connection);

/* Starts the next queued connections. Call it once per event loop iteration. */
void arrivals_pump(struct http_server *server);

#endif
