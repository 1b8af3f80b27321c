/*
 * One keep-alive HTTP/1.1 connection over a blocking socket.
 */
#include "tests/crash/connection.h"

#include <arpa/inet.h>
#include <errno.h>
#include <inttypes.h>
#include <netinet/tcp.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <sys/socket.h>
#include <unistd.h>

#include "common/base/clock.h"
#include "tests/support/check.h"
#include "tests/support/users.h"

enum {
    RESPONSE_DEADLINE_MS = 30000,
    PRINTED_BYTES = 200,
    REQUEST_BYTES = 16384
};

#define LAST_CHUNK "\r\n0\r\n\r\n"

static char user_credentials[sizeof(struct user_header) + 2];
static char root_credentials[sizeof(struct user_header) + 2];
static bool prints_requests;

void connection_set_user(const char *header)
{
    (void)snprintf(user_credentials, sizeof(user_credentials), "%s\r\n", header);
}

void connection_print_requests(void)
{
    prints_requests = true;
}

void connection_enable_auth(const struct node *node, const char *kind)
{
    struct http_client *client = http_client_create(node->url);
    const bool is_basic = strcmp(kind, "basic") == 0;
    struct user_header user;

    check_that(is_basic || strcmp(kind, "token") == 0, "--auth must be basic or token");
    users_enable(node, client);
    users_add(client, "tester", "READWRITE", "/");
    user = is_basic ? users_basic("tester", USERS_PASSWORD) : users_login(client, "tester");
    connection_set_user(user.line);
    user = users_basic("root", USERS_PASSWORD);
    (void)snprintf(root_credentials, sizeof(root_credentials), "%s\r\n", user.line);
    http_client_destroy(client);
}

const char *connection_credentials(bool is_root)
{
    return is_root ? root_credentials : user_credentials;
}

void connection_init(struct connection *connection, uint16_t port)
{
    const struct sockaddr_in address = {
        .sin_family = AF_INET, .sin_port = htons(port), .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};

    connection_init_at(connection, &address, RESPONSE_DEADLINE_MS);
}

void connection_init_at(struct connection *connection, const struct sockaddr_in *address,
                        unsigned deadline_ms)
{
    connection->address = *address;
    connection->deadline_ms = deadline_ms;
    connection->fd = -1;
    connection->credentials = connection_credentials(false);
    connection->buffer = malloc(CONNECTION_BUFFER_BYTES);
    check_that(connection->buffer != NULL, "no memory for a connection");
}

static void disconnect(struct connection *connection)
{
    if (connection->fd >= 0) {
        (void)close(connection->fd);
        connection->fd = -1;
    }
}

void connection_fini(struct connection *connection)
{
    disconnect(connection);
    free(connection->buffer);
    connection->buffer = NULL;
}

static int ensure_connected(struct connection *connection)
{
    const struct timeval deadline = {.tv_sec = connection->deadline_ms / 1000,
                                     .tv_usec = connection->deadline_ms % 1000 * 1000};
    const int on = 1;

    if (connection->fd >= 0) {
        return 0;
    }
    connection->fd = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
    check_that(connection->fd >= 0, "socket: %s", strerror(errno));
    (void)setsockopt(connection->fd, SOL_SOCKET, SO_RCVTIMEO, &deadline, sizeof(deadline));
    (void)setsockopt(connection->fd, SOL_SOCKET, SO_SNDTIMEO, &deadline, sizeof(deadline));
    (void)setsockopt(connection->fd, IPPROTO_TCP, TCP_NODELAY, &on, sizeof(on));
    if (connect(connection->fd, (const struct sockaddr *)&connection->address,
                sizeof(connection->address)) != 0) {
        int failure = errno;

        disconnect(connection);
        return failure;
    }
    return 0;
}

/* Returns the value of a header field in the zero-terminated header block, or NULL. */
static const char *header_value(const char *header, const char *name)
{
    const char *at = strcasestr(header, name);

    return at != NULL ? at + strlen(name) + strspn(at + strlen(name), " ") : NULL;
}

/*
 * Reads one response. Returns 0 on success or an errno value. End of file is reported as
 * ECONNRESET.
 */
static int read_response(struct connection *connection, struct reply *reply)
{
    char *buffer = connection->buffer;
    size_t have = 0;
    size_t header_bytes = 0;
    size_t body_bytes = 0;
    bool is_chunked = false;

    for (;;) {
        ssize_t got;

        if (header_bytes == 0) {
            char *end;

            buffer[have] = '\0';
            end = strstr(buffer, "\r\n\r\n");
            if (end != NULL) {
                const char *value;

                end[2] = '\0';
                header_bytes = (size_t)(end - buffer) + 4;
                value = header_value(buffer, "\r\ncontent-length:");
                body_bytes = value != NULL ? strtoull(value, NULL, 10) : 0;
                check_that(value == NULL || header_bytes + body_bytes < CONNECTION_BUFFER_BYTES,
                           "response too large: %zu bytes", body_bytes);
                is_chunked = header_value(buffer, "\r\ntransfer-encoding:") != NULL &&
                             strstr(buffer, "text/event-stream") == NULL;
            }
        }
        if (is_chunked) {
            body_bytes = have - header_bytes;
        }
        if (is_chunked
                ? memcmp(buffer + have - strlen(LAST_CHUNK), LAST_CHUNK, strlen(LAST_CHUNK)) == 0
                : header_bytes != 0 && have >= header_bytes + body_bytes) {
            break;
        }
        got = recv(connection->fd, buffer + have, CONNECTION_BUFFER_BYTES - 1 - have, 0);
        if (got <= 0) {
            return got == 0 ? ECONNRESET : errno;
        }
        have += (size_t)got;
    }

    reply->responded_ns = ms_clock_now().ns;
    check_that(sscanf(buffer, "HTTP/1.1 %d", &reply->status) == 1, "not an HTTP response: %.40s",
               buffer);
    check_that(reply->status != 401 && reply->status != 403, "valid credentials were rejected: %s",
               buffer);
    reply->body = buffer + header_bytes;
    reply->body_bytes = body_bytes;
    buffer[header_bytes + body_bytes] = '\0';
    {
        const char *etag = header_value(buffer, "\r\netag:");
        const char *close_it = header_value(buffer, "\r\nconnection: close");

        reply->revision = etag != NULL && *etag == '"' ? strtoull(etag + 1, NULL, 10) : 0;
        reply->more = header_value(buffer, "\r\nx-metastore-more:") != NULL;
        if (close_it != NULL) {
            disconnect(connection);
        }
    }
    return 0;
}

int connection_begin(struct connection *connection, const char *method, const char *path,
                     const char *headers, const char *body)
{
    char request[REQUEST_BYTES];
    int len_bytes;
    int failure;

    len_bytes = snprintf(request, sizeof(request),
                         "%s %s HTTP/1.1\r\nHost: 127.0.0.1\r\nContent-Length: %zu\r\n%s%s\r\n%s",
                         method, path, strlen(body), connection->credentials, headers, body);
    check_that(len_bytes > 0 && (size_t)len_bytes < sizeof(request), "request too long");
    failure = ensure_connected(connection);
    if (failure == 0 &&
        send(connection->fd, request, (size_t)len_bytes, MSG_NOSIGNAL) != len_bytes) {
        failure = errno;
    }
    return failure;
}

void connection_send(struct connection *connection, const char *method, const char *path,
                     const char *headers, const char *body, struct reply *reply)
{
    int failure = ensure_connected(connection);

    memset(reply, 0, sizeof(*reply));
    if (failure == 0) {
        reply->sent_ns = ms_clock_now().ns;
        failure = connection_begin(connection, method, path, headers, body);
    }
    if (failure == 0) {
        failure = read_response(connection, reply);
    }
    if (failure != 0) {
        disconnect(connection);
        reply->status = 0;
        reply->error = failure;
    }
    if (prints_requests && reply->sent_ns != 0) {
        const char *result = failure != 0 ? strerror(failure) : reply->body;

        (void)printf("request: %s %s %s %.200s -> %d after %" PRIu64 " ms, revision %" PRIu64
                     ": %.*s\n",
                     inet_ntoa(connection->address.sin_addr), method, path, body, reply->status,
                     (ms_clock_now().ns - reply->sent_ns) / MS_CLOCK_NS_PER_MS, reply->revision,
                     (int)MIN(strcspn(result, "\r\n"), PRINTED_BYTES), result);
    }
}

bool connection_await(struct connection *connection, const char *text)
{
    size_t have = 0;

    while (memmem(connection->buffer, have, text, strlen(text)) == NULL) {
        ssize_t got;

        /* The connection stays open after the end of the stream. */
        if (memmem(connection->buffer, have, LAST_CHUNK, strlen(LAST_CHUNK)) != NULL) {
            return false;
        }
        got = recv(connection->fd, connection->buffer + have, CONNECTION_BUFFER_BYTES - have, 0);
        if (got <= 0) {
            return false;
        }
        have += (size_t)got;
    }
    return true;
}
