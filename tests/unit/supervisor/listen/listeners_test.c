/*
 * Tests for binding the API and peer sockets.
 */
#include <arpa/inet.h>
#include <criterion/criterion.h>
#include <fcntl.h>
#include <netinet/in.h>
#include <stdio.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/wait.h>
#include <unistd.h>

#include "supervisor/listen/listeners.h"

static uint16_t port_of(int fd)
{
    struct sockaddr_storage bound;
    socklen_t len = sizeof(bound);

    cr_assert_eq(getsockname(fd, (struct sockaddr *)&bound, &len), 0);
    return ntohs(bound.ss_family == AF_INET6 ? ((struct sockaddr_in6 *)&bound)->sin6_port
                                             : ((struct sockaddr_in *)&bound)->sin_port);
}

Test(listeners, binding_a_used_port_fails)
{
    struct listen_address address = {.host = "127.0.0.1"};
    struct ms_err err = {0};
    struct listener_set first = {0};
    struct listener_set second = {0};

    cr_assert_eq(listener_set_bind(&first, &address, &err), MS_OK, "%s", err.text);
    cr_assert_eq(first.count, 1);
    cr_assert(fcntl(first.fds[0], F_GETFL) & O_NONBLOCK);
    cr_assert(fcntl(first.fds[0], F_GETFD) & FD_CLOEXEC);
    address.port = port_of(first.fds[0]);
    cr_assert_eq(listener_set_bind(&second, &address, &err), MS_EBUSY);
    cr_assert_not_null(strstr(err.text, "127.0.0.1"), "%s", err.text);
    cr_assert_eq(second.count, 0);
    listener_set_close(&first);
    cr_assert_eq(listener_set_bind(&second, &address, &err), MS_OK, "free again: %s", err.text);
    listener_set_close(&second);
}

Test(listeners, ipv6_wildcard_accepts_ipv4)
{
    struct listen_address address = {.host = "::"};
    struct sockaddr_in target = {.sin_family = AF_INET};
    struct ms_err err = {0};
    struct listener_set listener = {0};
    int client;

    if (listener_set_bind(&listener, &address, &err) != MS_OK) {
        cr_skip("no IPv6 here: %s", err.text);
    }
    target.sin_port = htons(port_of(listener.fds[0]));
    target.sin_addr.s_addr = htonl(INADDR_LOOPBACK);
    client = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
    cr_assert_eq(connect(client, (struct sockaddr *)&target, sizeof(target)), 0);
    (void)close(client);
    listener_set_close(&listener);
}

Test(listeners, binding_a_non_local_address_fails)
{
    struct listen_address address = {.host = "192.0.2.1"};
    struct ms_err err = {0};
    struct listener_set none = {0};

    cr_assert_eq(listener_set_bind(&none, &address, &err), MS_ENOENT);
    cr_assert_not_null(strstr(err.text, "192.0.2.1"), "%s", err.text);
}

static void set_cluster(struct ms_config *config, const char *cluster)
{
    (void)snprintf(config->cluster, sizeof(config->cluster), "%s", cluster);
}

Test(listeners, peer_socket_binds_to_own_url)
{
    static struct ms_config config = {.id = 2, .port = 0, .listen = "127.0.0.1"};
    struct listen_address any = {.host = "127.0.0.1"};
    struct listeners listeners;
    struct ms_err err = {0};
    uint16_t port;
    char cluster[128];
    struct listener_set other = {0};

    cr_assert_eq(listener_set_bind(&other, &any, &err), MS_OK, "%s", err.text);
    port = port_of(other.fds[0]);
    listener_set_close(&other);
    (void)snprintf(cluster, sizeof(cluster), "http://127.0.0.1:1,http://127.0.0.1:%u", port);
    set_cluster(&config, cluster);
    cr_assert_eq(listeners_open(&config, &listeners, &err), MS_OK, "%s", err.text);
    cr_assert_eq(port_of(listeners.peer.fds[0]), port);
    listeners_close(&listeners);

    config.id = 77; /* If a node is joining, its own peer URL is the last URL in --cluster. */
    config.join = 1;
    cr_assert_eq(listeners_open(&config, &listeners, &err), MS_OK, "%s", err.text);
    cr_assert_eq(port_of(listeners.peer.fds[0]), port);
    listeners_close(&listeners);
}

Test(listeners, a_port_that_an_exiting_process_still_holds_is_awaited)
{
    static struct ms_config config = {.id = 1, .listen = "127.0.0.1"};
    struct listen_address any = {.host = "127.0.0.1"};
    struct listener_set previous = {0};
    struct listeners listeners;
    struct ms_err err = {0};
    pid_t holder;

    cr_assert_eq(listener_set_bind(&previous, &any, &err), MS_OK, "%s", err.text);
    config.port = port_of(previous.fds[0]);
    (void)snprintf(config.listen_peer_urls, sizeof(config.listen_peer_urls), "http://127.0.0.1:0");
    holder = fork();
    if (holder == 0) {
        (void)usleep(50000); /* A slow exit. */
        _exit(0);
    }
    listener_set_close(&previous);
    cr_assert_eq(listeners_open(&config, &listeners, &err), MS_OK, "%s", err.text);
    cr_assert_eq(port_of(listeners.api.fds[0]), config.port);
    cr_assert_eq(waitpid(holder, NULL, 0), holder);
    listeners_close(&listeners);
}

/*
 * A single-node cluster starts even if its peer port is already in use. A user can therefore run
 * two unrelated single-node clusters on one machine.
 */
Test(listeners, single_node_starts_without_peer_port)
{
    static struct ms_config config = {.id = 1, .port = 0, .listen = "127.0.0.1"};
    struct listen_address any = {.host = "127.0.0.1"};
    struct listeners listeners;
    struct ms_err err = {0};
    char cluster[128];
    struct listener_set other = {0};

    cr_assert_eq(listener_set_bind(&other, &any, &err), MS_OK, "%s", err.text);
    (void)snprintf(cluster, sizeof(cluster), "http://127.0.0.1:%u", port_of(other.fds[0]));
    set_cluster(&config, cluster);
    cr_assert_eq(listeners_open(&config, &listeners, &err), MS_OK, "%s", err.text);
    cr_assert_eq(listeners.peer.count, 0);
    listeners_close(&listeners);

    config.join = 1;
    cr_assert_eq(listeners_open(&config, &listeners, &err), MS_EBUSY);
    config.join = 0;
    (void)strcat(cluster, ",http://127.0.0.1:1");
    set_cluster(&config, cluster);
    cr_assert_eq(listeners_open(&config, &listeners, &err), MS_EBUSY);
    listener_set_close(&other);
}

/* Returns true if a socket that is bound to `ipv4` counts as exposed. */
static bool is_exposed(uint32_t ipv4)
{
    /* The socket is bound, but never listens. */
    const struct sockaddr_in address = {.sin_family = AF_INET, .sin_addr.s_addr = htonl(ipv4)};
    struct listener_set set = {
        .count = 1, .security = {MS_LISTENER_PLAIN}, .fds = {socket(AF_INET, SOCK_STREAM, 0)}};
    bool result;

    cr_assert_eq(bind(set.fds[0], (const struct sockaddr *)&address, sizeof(address)), 0);
    result = listener_set_is_exposed(&set, MS_LISTENER_PLAIN);
    listener_set_close(&set);
    return result;
}

Test(listeners, only_sockets_beyond_loopback_are_exposed)
{
    cr_assert_not(is_exposed(INADDR_LOOPBACK + 1));
    cr_assert(is_exposed(INADDR_ANY));
}
