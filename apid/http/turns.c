#include "apid/http/turns.h"

#include "apid/http/protocol.h"
#include "apid/http/untrusted.h"

/* Length of one connection's turn, and of all turns of one queue in an event loop iteration. */
#define TURN_NS  100000
#define TURNS_NS 2000000

/* A group's connections take turns once it has had input for this long in an iteration. */
#define GROUP_NS 1000000

static void wait_in_group(struct http_connection *connection)
{
    struct http_group *group = connection->group;

    if (!ms_queue_is_linked(&group->turn_node)) {
        ms_queue_init(&group->turns);
        ms_queue_append(&connection->server->group_turns, &group->turn_node);
    }
    if (!ms_queue_is_linked(&connection->turn_node)) {
        ms_queue_append(&group->turns, &connection->turn_node);
    }
}

static bool group_has_time(struct http_connection *connection, struct ms_instant now)
{
    struct http_group *group = connection->group;

    if (group->iteration.ns != http_now(connection->server).ns) {
        group->iteration = http_now(connection->server);
        group->began = now;
    }
    return !ms_queue_is_linked(&group->turn_node) &&
           ms_clock_elapsed_ns(group->began, now) < GROUP_NS;
}

bool turns_may_begin(struct http_connection *connection)
{
    if (connection == connection->server->has_turn || group_has_time(connection, ms_clock_now())) {
        return true;
    }
    wait_in_group(connection);
    return false;
}

static bool has_memory(const struct http_server *server, const struct ms_queue *queue)
{
    return queue == &server->turns || !server->untrusted.is_enforced ||
           server->untrusted.bytes <= server->options.untrusted_bytes_max;
}

bool turns_may_continue(struct http_connection *connection, struct ms_instant turn_began)
{
    struct http_server *server = connection->server;
    const struct ms_instant now = ms_clock_now();
    struct ms_queue *queue = &server->turns;

    if (connection->group != NULL) {
        if (ms_clock_elapsed_ns(turn_began, now) < TURN_NS || group_has_time(connection, now)) {
            return true;
        }
        wait_in_group(connection);
        return false;
    }
    if (untrusted_is_limited(connection)) {
        untrusted_measure(connection);
        queue = &server->untrusted.turns;
    } else if (ms_queue_is_empty(queue) && ms_clock_elapsed_ns(http_now(server), now) < TURNS_NS) {
        return true; /* Every turn costs a write, so there are none until the server is busy. */
    }
    if (has_memory(server, queue) && ms_clock_elapsed_ns(turn_began, now) < TURN_NS) {
        return true;
    }
    if (!ms_queue_is_linked(&connection->turn_node)) {
        ms_queue_append(queue, &connection->turn_node);
    }
    return false;
}

static void serve(struct http_server *server, struct ms_queue *queue)
{
    struct http_connection *next;
    struct ms_instant began;

    if (ms_queue_is_empty(queue)) {
        return;
    }
    began = ms_clock_now();
    while ((next = MS_QUEUE_FIRST(queue, struct http_connection, turn_node)) != NULL &&
           has_memory(server, queue) && ms_clock_elapsed_ns(began, ms_clock_now()) < TURNS_NS) {
        ms_queue_remove(&next->turn_node);
        next->protocol->resume(next);
    }
    server->has_responded = true; /* More turns are due, or their output must be sent. */
}

static void serve_groups(struct http_server *server)
{
    const struct ms_instant began = ms_clock_now();
    struct http_group *group;

    while ((group = MS_QUEUE_FIRST(&server->group_turns, struct http_group, turn_node)) != NULL &&
           ms_clock_elapsed_ns(began, ms_clock_now()) < TURNS_NS) {
        struct http_connection *next =
            MS_QUEUE_FIRST(&group->turns, struct http_connection, turn_node);

        ms_queue_remove(&group->turn_node);
        if (next != NULL) {
            ms_queue_append(&server->group_turns, &group->turn_node);
            ms_queue_remove(&next->turn_node);
            server->has_turn = next;
            next->protocol->resume(next);
            server->has_turn = NULL;
        }
    }
    server->has_responded = true;
}

void turns_pump(struct http_server *server)
{
    if (!ms_queue_is_empty(&server->group_turns)) {
        serve_groups(server);
    }
    serve(server, &server->turns);
    serve(server, &server->untrusted.turns);
}
