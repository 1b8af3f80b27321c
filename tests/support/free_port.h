/*
 * Reserves a TCP port on 127.0.0.1 until the test's process exits.
 *
 * The port is below the ephemeral range, so the kernel never assigns it to another socket while the
 * test's node is down.
 *
 * The reservation is an abstract Unix socket that is named after the port. Other tests skip a port
 * if a socket with that name already exists. The kernel releases the name when the process exits.
 */
#ifndef METASTORE_TESTS_SUPPORT_FREE_PORT_H
#define METASTORE_TESTS_SUPPORT_FREE_PORT_H

#include <arpa/inet.h>
#include <netinet/in.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/random.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

enum {
    FREE_PORT_FIRST = 10000,
    FREE_PORT_END = 32768, /* Start of the kernel's default ephemeral port range. */
    FREE_PORT_TRIES = 1000
};

/*
 * Reserves the port so that other tests do not use it. The socket is deliberately left open,
 * because it holds the reservation.
 */
static inline bool free_port_claim(uint16_t port)
{
    struct sockaddr_un name = {.sun_family = AF_UNIX};
    int length = snprintf(name.sun_path + 1, sizeof(name.sun_path) - 1, "metastore-test-port-%u",
                          (unsigned)port);
    int fd = socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0);

    if (fd < 0) {
        return false;
    }
    if (bind(fd, (struct sockaddr *)&name,
             (socklen_t)(offsetof(struct sockaddr_un, sun_path) + 1 + (size_t)length)) != 0) {
        (void)close(fd);
        return false;
    }
    return true;
}

/*
 * Returns true if the port can be bound now on every address, even without SO_REUSEADDR. The
 * connections of an earlier test linger after its reservation has ended, and fail such a bind.
 */
static inline bool free_port_is_unused(uint16_t port)
{
    struct sockaddr_in address = {.sin_family = AF_INET, .sin_port = htons(port)};
    int fd = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
    bool unused = fd >= 0 && bind(fd, (struct sockaddr *)&address, sizeof(address)) == 0;

    if (fd >= 0) {
        (void)close(fd);
    }
    return unused;
}

/* Reserves and returns a free port. Aborts if none is found. */
static inline uint16_t free_port(void)
{
    for (int i = 0; i < FREE_PORT_TRIES; i++) {
        uint16_t random;
        uint16_t port;

        if (getrandom(&random, sizeof(random), 0) != (ssize_t)sizeof(random)) {
            break;
        }
        port = (uint16_t)(FREE_PORT_FIRST + random % (FREE_PORT_END - FREE_PORT_FIRST));
        /* Claim first, because the check would get in the way of another test's bind. */
        if (free_port_claim(port) && free_port_is_unused(port)) {
            return port;
        }
    }
    (void)fprintf(stderr, "no free port\n");
    abort();
}

#endif
