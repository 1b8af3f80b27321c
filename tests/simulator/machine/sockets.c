/*
 * Makes the Unix-domain sockets of tcp.c look like TCP sockets.
 */
#include "tests/simulator/machine/sockets.h"

#include <netinet/tcp.h>

#include "tests/simulator/machine/tcp.h"
#include "tests/simulator/machine/waits.h"

#define OPTION(level, name) ((int)(level) << 16 | (int)(name))

static struct tcp_socket *socket_of(struct thread *thread)
{
    return tcp_find(thread_call_fd(thread));
}

static bool is_blocking(struct thread *thread)
{
    return (fcntl(thread_call_fd(thread), F_GETFL) & O_NONBLOCK) == 0;
}

static struct sockaddr_in read_address(const struct thread *thread)
{
    struct sockaddr_in address;

    thread_read(thread, thread->call.args[1], &address, sizeof(address));
    if (address.sin_family != AF_INET) {
        thread_reject(thread, "address family", address.sin_family);
    }
    return address;
}

/* Stores a value in the buffer of argument `index`. The next argument points to its length. */
static long reply(const struct thread *thread, int index, const void *value, socklen_t bytes)
{
    const long *args = thread->call.args + index;
    socklen_t capacity;

    if (args[0] != 0) {
        thread_read(thread, args[1], &capacity, sizeof(capacity));
        thread_write(thread, args[0], value, MIN(bytes, capacity));
        thread_write(thread, args[1], &bytes, sizeof(bytes));
    }
    return 0;
}

long sockets_create(struct thread *thread)
{
    const int family = (int)thread->call.args[0];
    const int type = (int)thread->call.args[1];
    long result;

    if (family == AF_UNIX) {
        return CALL_PASS;
    }
    if (family != AF_INET || (type & ~(SOCK_NONBLOCK | SOCK_CLOEXEC)) != SOCK_STREAM) {
        return -EAFNOSUPPORT;
    }
    result =
        thread_perform_as(thread, &(struct syscall){.number = SYS_socket, .args = {AF_UNIX, type}});
    if (result >= 0) {
        const int fd = process_copy_fd(thread->process, result);

        tcp_create(fd, thread->process->host);
        REQUIRE(close(fd) == 0);
    }
    return result;
}

long sockets_bind(struct thread *thread)
{
    struct tcp_socket *socket = socket_of(thread);

    return socket == NULL ? CALL_PASS
                          : tcp_bind(socket, thread_call_fd(thread), read_address(thread));
}

/* If the listener's backlog is full, this fails at once, as it would after SO_SNDTIMEO. */
static long connect_unix(struct thread *thread)
{
    const int fd = thread_call_fd(thread);
    const int flags = fcntl(fd, F_GETFL);
    long result;

    REQUIRE(fcntl(fd, F_SETFL, flags | O_NONBLOCK) == 0);
    result = thread_perform(thread);
    REQUIRE(fcntl(fd, F_SETFL, flags) == 0);
    return result;
}

long sockets_connect(struct thread *thread)
{
    struct tcp_socket *socket = socket_of(thread);
    long result;

    if (socket == NULL) {
        return is_blocking(thread) ? connect_unix(thread) : CALL_PASS;
    }
    if (socket->state == SOCKET_NEW) {
        result = tcp_connect(socket, thread_call_fd(thread), read_address(thread));
        if (result != 0 || !is_blocking(thread)) {
            return result != 0 ? result : -EINPROGRESS;
        }
    }
    if (socket->state != SOCKET_CONNECTING) {
        return -tcp_take_error(socket);
    }
    result = is_blocking(thread) ? waits_until_ready(thread, POLLOUT) : -EALREADY;
    return result == -EAGAIN ? -EINPROGRESS : result;
}

long sockets_accept(struct thread *thread)
{
    const struct tcp_socket *listener = socket_of(thread);
    long result = is_blocking(thread) ? waits_until_ready(thread, POLLIN) : 0;
    struct syscall call = thread->call;

    if (result != 0 || listener == NULL) {
        return result != 0 ? result : CALL_PASS;
    }
    call.args[1] = call.args[2] = 0;
    result = thread_perform_as(thread, &call);
    if (result >= 0) {
        const int fd = process_copy_fd(thread->process, result);

        reply(thread, 1, &tcp_accept(listener, fd)->remote, sizeof(struct sockaddr_in));
        REQUIRE(close(fd) == 0);
    }
    return result;
}

long sockets_get_name(struct thread *thread)
{
    const struct tcp_socket *socket = socket_of(thread);

    if (socket == NULL) {
        return CALL_PASS;
    }
    if (thread->call.number == SYS_getsockname) {
        return reply(thread, 1, &socket->local, sizeof(socket->local));
    }
    return socket->state == SOCKET_OPEN ? reply(thread, 1, &socket->remote, sizeof(socket->remote))
                                        : -ENOTCONN;
}

long sockets_get_option(struct thread *thread)
{
    const int option = OPTION(thread->call.args[1], thread->call.args[2]);
    struct tcp_socket *socket = socket_of(thread);

    if (socket == NULL) {
        return CALL_PASS;
    }
    switch (option) {
    case OPTION(SOL_SOCKET, SO_ERROR):
        return reply(thread, 3, &(int){tcp_take_error(socket)}, sizeof(int));
    case OPTION(SOL_SOCKET, SO_DOMAIN):
        return reply(thread, 3, &(int){AF_INET}, sizeof(int));
    case OPTION(SOL_SOCKET, SO_PEERNAME):
        return reply(thread, 3, &socket->remote, sizeof(socket->remote));
    case OPTION(SOL_SOCKET, SO_TYPE):
    case OPTION(SOL_SOCKET, SO_ACCEPTCONN):
    case OPTION(SOL_SOCKET, SO_SNDBUF):
        return CALL_PASS;
    case OPTION(IPPROTO_TCP, TCP_INFO):
        return -ENOPROTOOPT;
    default:
        thread_reject(thread, "socket level and option", option);
    }
}

static long store_option(const struct thread *thread, int *option)
{
    thread_read(thread, thread->call.args[3], option, sizeof(*option));
    tcp_refresh();
    return 0;
}

long sockets_set_option(struct thread *thread)
{
    const int option = OPTION(thread->call.args[1], thread->call.args[2]);
    struct tcp_socket *socket = socket_of(thread);
    struct linger linger;

    if (socket == NULL) {
        return CALL_PASS;
    }
    switch (option) {
    case OPTION(SOL_SOCKET, SO_KEEPALIVE):
        return store_option(thread, &socket->options.keeps_alive);
    case OPTION(IPPROTO_TCP, TCP_KEEPIDLE):
        return store_option(thread, &socket->options.keepalive_idle_s);
    case OPTION(IPPROTO_TCP, TCP_KEEPINTVL):
        return store_option(thread, &socket->options.keepalive_interval_s);
    case OPTION(IPPROTO_TCP, TCP_KEEPCNT):
        return store_option(thread, &socket->options.keepalive_count);
    case OPTION(IPPROTO_TCP, TCP_USER_TIMEOUT):
        return store_option(thread, &socket->options.user_timeout_ms);
    case OPTION(SOL_SOCKET, SO_LINGER):
        thread_read(thread, thread->call.args[3], &linger, sizeof(linger));
        socket->options.resets_on_close = linger.l_onoff && linger.l_linger == 0;
        return 0;
    case OPTION(SOL_SOCKET, SO_RCVTIMEO):
    case OPTION(SOL_SOCKET, SO_SNDTIMEO):
        return CALL_PASS;
    case OPTION(SOL_SOCKET, SO_REUSEADDR):
    case OPTION(SOL_SOCKET, SO_RCVBUF):
    case OPTION(SOL_SOCKET, SO_SNDBUF):
    case OPTION(IPPROTO_TCP, TCP_NODELAY):
    case OPTION(IPPROTO_TCP, TCP_NOTSENT_LOWAT):
    case OPTION(IPPROTO_TCP, TCP_WINDOW_CLAMP):
    case OPTION(SOL_SOCKET, SO_BUF_LOCK):
        return 0;
    case OPTION(IPPROTO_TCP, TCP_ULP): /* OpenSSL tries the kernel's TLS. */
        return -ENOENT;
    default:
        thread_reject(thread, "socket level and option", option);
    }
}
