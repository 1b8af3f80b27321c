/*
 * Lets connections with much input take turns, so that an event loop iteration stays short and the
 * requests of other clients wait for little. Untrusted connections (untrusted.h) have their own
 * queue, so that they do not delay the others. So has each group, and the groups alternate.
 */
#ifndef METASTORE_APID_HTTP_TURNS_H
#define METASTORE_APID_HTTP_TURNS_H

#include "apid/http/private.h"

/*
 * Returns true if a connection of a group may process input now. Otherwise the caller must stop
 * reading, and its protocol's `resume` is called later.
 */
bool turns_may_begin(struct http_connection *connection);

/*
 * Returns true if a connection may process more input in the turn that began at turn_began.
 * Otherwise the caller must stop reading, and its protocol's `resume` is called later.
 */
bool turns_may_continue(struct http_connection *connection, struct ms_instant turn_began);

/* Gives waiting connections their turns. Call it once per iteration, outside libh2o's callbacks. */
void turns_pump(struct http_server *server);

#endif
