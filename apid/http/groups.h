/*
 * Keeps track of which connections belong to which group (struct http_group).
 */
#ifndef METASTORE_APID_HTTP_GROUPS_H
#define METASTORE_APID_HTTP_GROUPS_H

#include "apid/http/private.h"

/* Moves a connection and its memory to `group`, which is NULL for none. */
void groups_move(struct http_connection *connection, struct http_group *group);

/*
 * Like groups_move(), by number. Returns false if that gives the group more than its share of the
 * server's connections.
 */
bool groups_join(struct http_connection *connection, uint32_t number);

#endif
