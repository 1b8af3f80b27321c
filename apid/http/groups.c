#include "apid/http/groups.h"

#include <stdlib.h>

#include "common/base/share.h"

static void set_size(const struct http_server *server, struct http_group *group, size_t count)
{
    group->connection_count = count;
    if (server->options.on_group_size != NULL) {
        server->options.on_group_size(server->options.ctx, (uint32_t)(group - server->groups),
                                      count);
    }
}

void groups_move(struct http_connection *connection, struct http_group *group)
{
    struct http_server *server = connection->server;

    if (connection->group != NULL) {
        set_size(server, connection->group, connection->group->connection_count - 1);
    }
    if (group != NULL) {
        group->responses.total = &server->responses;
        group->streams.total = &server->streams;
        set_size(server, group, group->connection_count + 1);
    }
    http_tally_move(&connection->responses, group != NULL ? &group->responses : &server->responses);
    http_tally_move(&connection->streams, group != NULL ? &group->streams : &server->streams);
    connection->group = group;
}

bool groups_join(struct http_connection *connection, uint32_t number)
{
    struct http_server *server = connection->server;
    struct http_group *group;

    if (number != 0 && server->groups == NULL &&
        (server->groups = calloc(HTTP_GROUPS_MAX, sizeof(*server->groups))) == NULL) {
        return false;
    }
    group = number != 0 ? &server->groups[number] : NULL;
    if (group == connection->group) {
        return true;
    }
    groups_move(connection, group);
    return group == NULL ||
           ms_share_allows(group->connection_count - 1, server->connection_count - 1,
                           server->options.connections_max);
}
