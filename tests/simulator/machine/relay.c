/*
 * Addresses become abstract socket names, and IDs are kept in SO_MARK.
 */
#include "tests/simulator/machine/relay.h"

#include <sys/un.h>

#define RELAY_NAME    "tcp-relay"
#define CLIENT_PREFIX "tcp-client-"

enum {
    SEND_BUFFER_BYTES = 32 * 1024,
    RECEIVE_BUFFER_BYTES = 128 * 1024,
    PLUG_BYTES = SEND_BUFFER_BYTES / 2, /* With this much unread data, a socket is not writable. */
};

static char plug[PLUG_BYTES];
static int relay_fd;

/* Binds or connects to an abstract name. Returns 0 or a negative errno value. */
static int use_name(typeof(bind) *call, int fd, const char *name)
{
    struct sockaddr_un address = {.sun_family = AF_UNIX};

    memcpy(address.sun_path + 1, name, strnlen(name, sizeof(address.sun_path) - 2));
    return call(fd, (struct sockaddr *)&address, sizeof(address)) == 0 ? 0 : -errno;
}

static int use_address(typeof(bind) *call, int fd, int host, struct sockaddr_in address)
{
    return use_name(call, fd,
                    PATH("tcp-%d-%x-%x", host, address.sin_addr.s_addr, address.sin_port));
}

static void set_option(int fd, int option, int value)
{
    REQUIRE(setsockopt(fd, SOL_SOCKET, option, &value, sizeof(value)) == 0);
}

void relay_init(void)
{
    relay_fd = socket(AF_UNIX, SOCK_STREAM, 0);
    REQUIRE(relay_fd >= 0 && use_name(bind, relay_fd, RELAY_NAME) == 0 && listen(relay_fd, 1) == 0);
}

void relay_set_id(int fd, int id)
{
    set_option(fd, SO_MARK, id);
    set_option(fd, SO_SNDBUF, SEND_BUFFER_BYTES);
}

int relay_id(int fd)
{
    int id = 0;

    REQUIRE(getsockopt(fd, SOL_SOCKET, SO_MARK, &id, &(socklen_t){sizeof(id)}) == 0 ||
            errno == ENOTSOCK || errno == EBADF);
    return id;
}

int relay_bind(int fd, int host, struct sockaddr_in address)
{
    return use_address(bind, fd, host, address);
}

int relay_connect_client(int fd)
{
    int own_fd;

    REQUIRE(use_name(connect, fd, RELAY_NAME) == 0);
    REQUIRE(send(fd, plug, sizeof(plug), MSG_DONTWAIT) == sizeof(plug));
    own_fd = accept4(relay_fd, NULL, NULL, SOCK_NONBLOCK);
    REQUIRE(own_fd >= 0);
    set_option(own_fd, SO_SNDBUF, RECEIVE_BUFFER_BYTES);
    return own_fd;
}

void relay_release_client(int own_fd)
{
    REQUIRE(read(own_fd, plug, sizeof(plug)) == sizeof(plug));
}

int relay_connect_server(int client_id, int host, struct sockaddr_in address)
{
    const int own_fd = socket(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK, 0);
    int result;

    REQUIRE(own_fd >= 0 && use_name(bind, own_fd, PATH(CLIENT_PREFIX "%d", client_id)) == 0);
    set_option(own_fd, SO_SNDBUF, RECEIVE_BUFFER_BYTES);
    result = use_address(connect, own_fd, host, address);
    if (result == -ECONNREFUSED) {
        address.sin_addr.s_addr = INADDR_ANY;
        result = use_address(connect, own_fd, host, address);
    }
    if (result == 0) {
        return own_fd;
    }
    REQUIRE((result == -ECONNREFUSED || result == -EAGAIN) && close(own_fd) == 0);
    return result;
}

int relay_client_id(int fd)
{
    struct sockaddr_un name = {0};

    REQUIRE(getpeername(fd, (struct sockaddr *)&name, &(socklen_t){sizeof(name)}) == 0);
    return (int)field_of(name.sun_path + 1, CLIENT_PREFIX, 10);
}
