/*
 * The size of a connection's receive buffer in the kernel, which limits its data per round trip.
 *
 * libh2o reads all that a socket holds. If every buffer were large, one event loop iteration could
 * take so long that apid would appear hung, and could exceed the memory for requests many times
 * over. A buffer therefore starts at a small, fixed size. For a limited number of connections that
 * send much, the kernel may then enlarge it to suit the link. Untrusted connections never qualify.
 */
#ifndef METASTORE_APID_HTTP_RECEIVE_BUFFER_H
#define METASTORE_APID_HTTP_RECEIVE_BUFFER_H

#include "apid/http/private.h"

/* A connection whose requests hold this much memory counts as sending much. */
#define RECEIVE_BUFFER_BULK_BYTES (8 << 10)

/* Gives a connection the small buffer. */
void receive_buffer_limit(struct http_connection *connection);

/* Lets the buffer grow if the connection's requests hold many bytes, and a place is free. */
void receive_buffer_adapt(struct http_connection *connection, size_t held_bytes,
                          struct ms_instant now);

/* Frees the connection's place, if it has one. */
void receive_buffer_release(struct http_connection *connection);

#endif
