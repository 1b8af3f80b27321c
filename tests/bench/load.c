/*
 * Fills a node with distinct keys over HTTP, as fast as the node accepts them.
 *
 *   load PORT COUNT CONNECTIONS
 *
 * Keys are written in a scattered order, with random values. Each connection has one request in
 * flight. Prints one line of JSON. Exits with status 1 if any response has a status other than 204.
 */
#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>
#include <sys/socket.h>
#include <unistd.h>

#include "common/base/clock.h"
#include "tests/bench/client.h"

enum {
    VALUE_BYTES = 128,
    CONNECTIONS_MAX = 1024,
    EVENTS_MAX = 256,
    REPLY_BYTES = 2048
};

struct connection {
    int fd;
    size_t have;
    char reply[REPLY_BYTES];
};

static struct connection pool[CONNECTIONS_MAX];
static char value[VALUE_BYTES + 1];

/*
 * Multiplier that scatters the key order. Because it is prime, no key is repeated, provided that
 * COUNT is not a multiple of it.
 */
#define SCATTER UINT64_C(7368787)

/*
 * Generates a random value. Highly compressible values would unfairly favor stores that compress
 * their data.
 */
static void make_value(uint64_t number)
{
    uint64_t state = number;

    for (size_t i = 0; i < VALUE_BYTES; i++) {
        state = state * UINT64_C(6364136223846793005) + UINT64_C(1442695040888963407);
        value[i] = (char)('0' + (state >> 58));
    }
}

static int send_next(struct connection *connection, uint64_t number, uint64_t count)
{
    char request[512];
    int len_bytes;

    make_value(number);

    len_bytes = snprintf(request, sizeof(request),
                         "PUT /load/%010" PRIu64
                         " HTTP/1.1\r\nHost: 127.0.0.1\r\nContent-Length: %d\r\n\r\n%s",
                         number * SCATTER % count, VALUE_BYTES, value);
    connection->have = 0;
    return send(connection->fd, request, (size_t)len_bytes, MSG_NOSIGNAL) == len_bytes ? 0 : -1;
}

static int open_connection(struct connection *connection, uint16_t port)
{
    connection->fd = client_connect(port);
    return connection->fd < 0 ? -1 : 0;
}

/*
 * Reads from the connection. Returns 1 if a complete response has arrived, 0 if more data is
 * needed, and -1 on error or if the status is not 204.
 */
static int read_response(struct connection *connection)
{
    ssize_t got = recv(connection->fd, connection->reply + connection->have,
                       REPLY_BYTES - 1 - connection->have, 0);

    if (got <= 0) {
        return -1;
    }
    connection->have += (size_t)got;
    connection->reply[connection->have] = '\0';
    if (strstr(connection->reply, "\r\n\r\n") == NULL) {
        return 0;
    }
    if (strncmp(connection->reply, "HTTP/1.1 204", 12) != 0) {
        (void)fprintf(stderr, "load: %s\n", connection->reply);
        return -1;
    }
    return 1;
}

int main(int argc, char **argv)
{
    uint64_t count = argc == 4 ? strtoull(argv[2], NULL, 10) : 0;
    uint64_t connections = argc == 4 ? strtoull(argv[3], NULL, 10) : 0;
    uint64_t sent = 0;
    uint64_t completed = 0;
    struct ms_instant began;
    double seconds;
    int poll_fd;

    if (count == 0 || connections == 0 || connections > CONNECTIONS_MAX) {
        (void)fprintf(stderr, "usage: load PORT COUNT CONNECTIONS\n");
        return 2;
    }
    poll_fd = epoll_create1(EPOLL_CLOEXEC);
    for (uint64_t i = 0; i < connections; i++) {
        struct epoll_event event = {.events = EPOLLIN, .data.ptr = &pool[i]};

        if (open_connection(&pool[i], (uint16_t)strtoul(argv[1], NULL, 10)) != 0 ||
            epoll_ctl(poll_fd, EPOLL_CTL_ADD, pool[i].fd, &event) != 0) {
            (void)fprintf(stderr, "load: connect: %s\n", strerror(errno));
            return 1;
        }
    }
    began = ms_clock_now();
    for (uint64_t i = 0; i < connections && sent < count; i++) {
        if (send_next(&pool[i], sent++, count) != 0) {
            return 1;
        }
    }
    while (completed < count) {
        struct epoll_event events[EVENTS_MAX];
        int ready = epoll_wait(poll_fd, events, EVENTS_MAX, -1);

        for (int i = 0; i < ready; i++) {
            struct connection *connection = events[i].data.ptr;
            int response = read_response(connection);

            if (response < 0 ||
                (response > 0 && sent < count && send_next(connection, sent++, count) != 0)) {
                (void)fprintf(stderr, "load: failed after %" PRIu64 " keys\n", completed);
                return 1;
            }
            completed += response > 0;
        }
    }
    seconds = (double)ms_clock_elapsed_ns(began, ms_clock_now()) / 1e9;
    (void)printf("{\"keys\":%" PRIu64 ",\"seconds\":%.3f,\"per_second\":%.0f}\n", count, seconds,
                 (double)count / seconds);
    for (uint64_t i = 0; i < connections; i++) {
        (void)close(pool[i].fd);
    }
    (void)close(poll_fd);
    return 0;
}
