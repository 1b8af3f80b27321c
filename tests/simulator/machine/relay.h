/*
 * The Unix-domain sockets that stand for TCP sockets. A process has one end of a connection, and
 * the simulator the other. The kernel thus provides buffers, epoll and descriptor passing.
 */
#ifndef METASTORE_TESTS_SIMULATOR_MACHINE_RELAY_H
#define METASTORE_TESTS_SIMULATOR_MACHINE_RELAY_H

#include <netinet/in.h>

#include "tests/simulator/machine/world.h"

/* Creates the listener to which all clients really connect. */
void relay_init(void);

/* Gives a process's socket a positive ID. */
void relay_set_id(int fd, int id);

/* Returns the ID of a socket, or 0 for any other descriptor. */
int relay_id(int fd);

/* Binds a process's socket to an address of the host. Returns 0 or a negative errno value. */
int relay_bind(int fd, int host, struct sockaddr_in address);

/* Connects a client's socket, and returns the simulator's end. The socket is not writable yet. */
int relay_connect_client(int fd);

/* Makes a client's socket writable. */
void relay_release_client(int own_fd);

/*
 * Connects to a listener of the host on behalf of a client. Returns the simulator's end,
 * -ECONNREFUSED, or -EAGAIN if the backlog is full.
 */
int relay_connect_server(int client_id, int host, struct sockaddr_in address);

/* Returns the client_id that belongs to an accepted socket. */
int relay_client_id(int fd);

#endif
