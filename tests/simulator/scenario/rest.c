#include "tests/simulator/scenario/rest.h"

#include <string.h>

#include "tests/crash/connection.h"
#include "tests/simulator/scenario/config.h"
#include "tests/simulator/scenario/task.h"
#include "tests/support/files.h"
#include "tests/support/users.h"

#define WATCH_BEGINS "\nid: "

enum {
    TIMEOUT_MS = 3000,
    SECTORS_BYTES = 3000,
    HOST_0_ADDRESS = 0x0a000064
};

struct rest_watch {
    struct connection connection;
    char credentials[sizeof(struct user_header) + sizeof("\r\n")];
};

struct rest_writes rest_writes;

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

uint64_t rest_metric(int host, const char *name)
{
    struct connection connection;
    struct reply reply;
    char prefix[FILES_PATH_BYTES];
    uint64_t value;

    files_path(prefix, sizeof(prefix), "\n%s ", name);
    init_connection(&connection, host);
    connection_send(&connection, "GET", "/metrics", "", "", &reply);
    check_that(reply.status == 200 && strstr(reply.body, prefix) != NULL,
               "a metric is missing: %s on host %d", name, host);
    value = strtoull(strstr(reply.body, prefix) + strlen(prefix), NULL, 10);
    connection_fini(&connection);
    return value;
}

/* Returns the revision after which the watch begins, or -1 if the node starts none. */
static int64_t begin_watch(struct connection *connection, const char *prefix)
{
    char path[FILES_PATH_BYTES];

    files_path(path, sizeof(path), "%s?watch=true&prefix=true", prefix);
    if (connection_begin(connection, "GET", path, "Connection: close\r\n", "") != 0 ||
        !connection_await(connection, WATCH_BEGINS)) {
        return -1;
    }
    return strtoll(strstr(connection->buffer, WATCH_BEGINS) + strlen(WATCH_BEGINS), NULL, 10);
}

int64_t rest_begin_watch(int host, bool is_anonymous)
{
    struct connection connection;
    int64_t revision;

    init_connection(&connection, host);
    connection.credentials = is_anonymous ? "" : connection.credentials;
    revision = begin_watch(&connection, "/");
    connection_fini(&connection);
    return revision;
}

struct rest_watch *rest_open_watch(int host, const char *user, const char *prefix)
{
    struct rest_watch *watch = malloc(sizeof(*watch));

    check_that(watch != NULL, "no memory for a watch");
    files_path(watch->credentials, sizeof(watch->credentials), "%s\r\n",
               users_basic(user, CONFIG_PASSWORD).line);
    init_connection(&watch->connection, host);
    watch->connection.credentials = watch->credentials;
    if (begin_watch(&watch->connection, prefix) < 0) {
        connection_fini(&watch->connection);
        free(watch);
        return NULL;
    }
    return watch;
}

bool rest_finish_watch(struct rest_watch *watch)
{
    const bool has_event = connection_await(&watch->connection, "mod_revision");

    connection_fini(&watch->connection);
    free(watch);
    return has_event;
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
    connection_send(&connection, "PUT", REST_WRITE_KEY, "", memset(value, 'x', SECTORS_BYTES),
                    &reply);
    rest_writes.sent += reply.sent_ns != 0;
    rest_writes.acknowledged += reply.status / 100 == 2;
    connection_fini(&connection);
    return NULL;
}

void rest_send_write(int host)
{
    (void)pthread_detach(task_start(send_write, (void *)(intptr_t)host));
}
