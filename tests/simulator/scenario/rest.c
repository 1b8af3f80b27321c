#include "tests/simulator/scenario/rest.h"

#include <string.h>

#include "tests/crash/connection.h"
#include "tests/simulator/scenario/config.h"
#include "tests/simulator/scenario/task.h"

#define WATCH_BEGINS "\nid: "

enum {
    TIMEOUT_MS = 3000,
    SECTORS_BYTES = 3000,
    HOST_0_ADDRESS = 0x0a000064
};

struct sockaddr_in rest_address(int host)
{
    return (struct sockaddr_in){.sin_family = AF_INET,
                                .sin_port = htons(CONFIG_CLIENT_PORT),
                                .sin_addr.s_addr = htonl(HOST_0_ADDRESS + host)};
}

static void init_connection(struct connection *connection, int host)
{
    const struct sockaddr_in address = rest_address(host);

    connection_init_at(connection, &address, TIMEOUT_MS);
}

int rest_get(int host, const char *path)
{
    struct connection connection;
    struct reply reply;

    init_connection(&connection, host);
    connection_send(&connection, "GET", path, "", "", &reply);
    connection_fini(&connection);
    return reply.status;
}

int64_t rest_begin_watch(int host, bool is_anonymous)
{
    struct connection connection;
    int64_t revision = -1;

    init_connection(&connection, host);
    connection.credentials = is_anonymous ? "" : connection.credentials;
    if (connection_begin(&connection, "GET", "/?watch=true&prefix=true", "Connection: close\r\n",
                         "") == 0 &&
        connection_await(&connection, WATCH_BEGINS)) {
        revision =
            strtoll(strstr(connection.buffer, WATCH_BEGINS) + strlen(WATCH_BEGINS), NULL, 10);
    }
    connection_fini(&connection);
    return revision;
}

bool rest_post_anonymously(int host, const char *path, const char *body, const char *text)
{
    struct connection connection;
    bool is_found;

    init_connection(&connection, host);
    connection.credentials = "";
    is_found = connection_begin(&connection, "POST", path, "Connection: close\r\n", body) == 0 &&
               connection_await(&connection, text);
    connection_fini(&connection);
    return is_found;
}

static void *send_write(void *ctx)
{
    char value[SECTORS_BYTES + 1] = "";
    struct connection connection;
    struct reply reply;

    init_connection(&connection, (int)(intptr_t)ctx);
    connection_send(&connection, "PUT", "/sectors", "", memset(value, 'x', SECTORS_BYTES), &reply);
    connection_fini(&connection);
    return NULL;
}

void rest_send_write(int host)
{
    (void)pthread_detach(task_start(send_write, (void *)(intptr_t)host));
}
