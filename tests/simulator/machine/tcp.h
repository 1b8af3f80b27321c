/*
 * TCP in virtual time. A process's TCP socket is really a Unix-domain socket that is connected to
 * the simulator, which carries the bytes in packets that can be delayed and lost.
 */
#ifndef METASTORE_TESTS_SIMULATOR_MACHINE_TCP_H
#define METASTORE_TESTS_SIMULATOR_MACHINE_TCP_H

#include <netinet/in.h>

#include "tests/simulator/machine/world.h"

/* The socket options that have an effect. */
struct tcp_options {
    int keeps_alive;
    int keepalive_idle_s;
    int keepalive_interval_s;
    int keepalive_count;
    int user_timeout_ms;
    bool resets_on_close;
};

enum tcp_state {
    SOCKET_NEW,
    SOCKET_CONNECTING,
    SOCKET_OPEN,
    SOCKET_CLOSED,
    SOCKET_ABORTED
};

/* What a process can see of a socket. It is never freed, because close() is not trapped. */
struct tcp_socket {
    int id; /* Also the SO_MARK of the process's descriptor. */
    enum tcp_state state;
    int error; /* Not yet reported to the process. */
    struct sockaddr_in local;
    struct sockaddr_in remote;
    struct tcp_options options;
};

/* Takes into account that a host was resumed, or that the options of a socket were changed. */
void tcp_refresh(void);

/* Handles the packets and timers that are due. */
void tcp_run(void);

/*
 * Lets the time pass until end_ns, or until a socket may have become ready. Returns false if
 * neither will ever happen.
 */
bool tcp_run_until(int64_t end_ns);

/* Resets both ends of all connections between two hosts. */
void tcp_reset(int host, int other_host);

/* Makes a host forget its connections, without telling their peers. */
void tcp_power_off(int host);

/* Turns a new Unix-domain socket into a TCP socket of the host. */
void tcp_create(int fd, int host);

/* Returns the TCP socket behind a descriptor, or NULL if it is something else. */
struct tcp_socket *tcp_find(int fd);

/* Binds a socket, whose descriptor is fd. Returns 0 or a negative errno value. */
int tcp_bind(struct tcp_socket *socket, int fd, struct sockaddr_in address);

/* Starts to connect. fd becomes writable when that is over. Returns 0 or a negative errno value. */
int tcp_connect(struct tcp_socket *socket, int fd, struct sockaddr_in address);

/* Returns the socket of a descriptor that has just been accepted from the listener. */
struct tcp_socket *tcp_accept(const struct tcp_socket *listener, int fd);

/* Returns the number of bytes that were written to the socket and are not acknowledged. */
int tcp_unacknowledged_bytes(const struct tcp_socket *socket);

/* Returns the socket's errno value, or 0, and clears it. */
int tcp_take_error(struct tcp_socket *socket);

#endif
