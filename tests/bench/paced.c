/*
 * Reads the keys written by `load` at a fixed rate and reports the latencies.
 *
 *   paced PORT KEYS RATE SECONDS CONNECTIONS
 *
 * Latency is measured from the time at which each request was scheduled, not from the time at which
 * it was sent. A stall of the node therefore counts against all requests that it delays. Prints one
 * line of JSON. Exits with status 1 if any response has a status other than 200.
 */
#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>
#include <sys/socket.h>
#include <time.h>
#include <unistd.h>

#include "common/clock.h"
#include "tests/bench/client.h"

enum {
    CONNECTIONS_MAX = 1024,
    EVENTS_MAX = 256,
    REPLY_BYTES = 4096
};

struct connection {
    int fd;
    uint64_t due_ns; /* Scheduled time of the request in flight. */
    size_t have;
    char reply[REPLY_BYTES];
};

struct run {
    uint64_t keys;
    uint64_t count; /* Total number of requests. */
    uint64_t gap_ns;
    uint64_t began_ns;
    uint64_t sent;
    uint64_t completed;
    uint64_t random;
    uint32_t *latencies_us;
    struct connection *idle[CONNECTIONS_MAX];
    size_t idle_count;
};

static struct connection pool[CONNECTIONS_MAX];

/*
 * Linear congruential generator with a fixed seed. Only the upper bits are returned, because they
 * are the most random.
 */
static uint64_t next_random(struct run *run)
{
    run->random = run->random * UINT64_C(6364136223846793005) + UINT64_C(1442695040888963407);
    return run->random >> 20;
}

static uint64_t due_of(const struct run *run, uint64_t number)
{
    return run->began_ns + number * run->gap_ns;
}

static int send_request(struct run *run, struct connection *connection)
{
    char request[128];
    int len_bytes = snprintf(request, sizeof(request),
                             "GET /load/%010" PRIu64 " HTTP/1.1\r\nHost: 127.0.0.1\r\n\r\n",
                             next_random(run) % run->keys);

    connection->due_ns = due_of(run, run->sent++);
    connection->have = 0;
    return send(connection->fd, request, (size_t)len_bytes, MSG_NOSIGNAL) == len_bytes ? 0 : -1;
}

/* Sends the requests that are due, as long as idle connections are available. */
static int send_due(struct run *run)
{
    uint64_t now = ms_clock_now().ns;

    while (run->idle_count > 0 && run->sent < run->count && due_of(run, run->sent) <= now) {
        if (send_request(run, run->idle[--run->idle_count]) != 0) {
            return -1;
        }
    }
    return 0;
}

/*
 * Reads from the connection. Returns 1 if a complete response has arrived, 0 if more data is
 * needed, and -1 on error or if the status is not 200. The response must fit in REPLY_BYTES.
 */
static int read_response(struct connection *connection)
{
    ssize_t got = recv(connection->fd, connection->reply + connection->have,
                       REPLY_BYTES - 1 - connection->have, 0);
    const char *length;
    const char *end;

    if (got <= 0) {
        return -1;
    }
    connection->have += (size_t)got;
    connection->reply[connection->have] = '\0';
    end = strstr(connection->reply, "\r\n\r\n");
    if (end == NULL) {
        return 0;
    }
    length = strcasestr(connection->reply, "content-length: ");
    if (strncmp(connection->reply, "HTTP/1.1 200", 12) != 0 || length == NULL) {
        (void)fprintf(stderr, "paced: %s\n", connection->reply);
        return -1;
    }
    length += strlen("content-length: ");
    return connection->have >= (size_t)(end + 4 - connection->reply) + strtoul(length, NULL, 10);
}

static int open_connection(struct connection *connection, uint16_t port)
{
    connection->fd = client_connect(port);
    return connection->fd < 0 ? -1 : 0;
}

/*
 * Waits for responses and records their latencies. If a connection is idle, waits only until the
 * next request is due.
 */
static int poll_responses(struct run *run, int poll_fd)
{
    struct epoll_event events[EVENTS_MAX];
    struct timespec wait = {.tv_sec = 1};
    int ready;

    if (run->idle_count > 0 && run->sent < run->count) {
        uint64_t now = ms_clock_now().ns;
        uint64_t due = due_of(run, run->sent);

        wait = (struct timespec){.tv_nsec = due > now ? (long)(due - now) : 0};
    }
    ready = epoll_pwait2(poll_fd, events, EVENTS_MAX, &wait, NULL);
    for (int i = 0; i < ready; i++) {
        struct connection *connection = events[i].data.ptr;
        int response = read_response(connection);

        if (response < 0) {
            return -1;
        }
        if (response > 0) {
            run->latencies_us[run->completed++] =
                (uint32_t)((ms_clock_now().ns - connection->due_ns) / 1000);
            run->idle[run->idle_count++] = connection;
        }
    }
    return 0;
}

static int compare(const void *a, const void *b)
{
    uint32_t left = *(const uint32_t *)a;
    uint32_t right = *(const uint32_t *)b;

    return (left > right) - (left < right);
}

int main(int argc, char **argv)
{
    uint64_t numbers[5] = {0};
    struct run run = {.random = 1};
    uint64_t connections;
    int poll_fd;

    for (int i = 0; i < 5 && argc == 6; i++) {
        numbers[i] = strtoull(argv[i + 1], NULL, 10);
    }
    connections = numbers[4];
    if (numbers[1] == 0 || numbers[2] == 0 || numbers[3] == 0 || connections == 0 ||
        connections > CONNECTIONS_MAX) {
        (void)fprintf(stderr, "usage: paced PORT KEYS RATE SECONDS CONNECTIONS\n");
        return 2;
    }
    run.keys = numbers[1];
    run.count = numbers[2] * numbers[3];
    run.gap_ns = UINT64_C(1000000000) / numbers[2];
    run.latencies_us = calloc(run.count, sizeof(run.latencies_us[0]));
    poll_fd = epoll_create1(EPOLL_CLOEXEC);
    for (uint64_t i = 0; i < connections; i++) {
        struct epoll_event event = {.events = EPOLLIN, .data.ptr = &pool[i]};

        if (run.latencies_us == NULL || open_connection(&pool[i], (uint16_t)numbers[0]) != 0 ||
            epoll_ctl(poll_fd, EPOLL_CTL_ADD, pool[i].fd, &event) != 0) {
            (void)fprintf(stderr, "paced: connect: %s\n", strerror(errno));
            return 1;
        }
        run.idle[run.idle_count++] = &pool[i];
    }
    run.began_ns = ms_clock_now().ns;
    while (run.completed < run.count) {
        if (send_due(&run) != 0 || poll_responses(&run, poll_fd) != 0) {
            (void)fprintf(stderr, "paced: failed after %" PRIu64 " responses\n", run.completed);
            return 1;
        }
    }
    qsort(run.latencies_us, run.count, sizeof(run.latencies_us[0]), compare);
    (void)printf("{\"requests\":%" PRIu64 ",\"p50_us\":%u,\"p99_us\":%u,\"max_us\":%u}\n",
                 run.count, run.latencies_us[run.count / 2], run.latencies_us[run.count * 99 / 100],
                 run.latencies_us[run.count - 1]);
    for (uint64_t i = 0; i < connections; i++) {
        (void)close(pool[i].fd);
    }
    (void)close(poll_fd);
    free(run.latencies_us);
    return 0;
}
