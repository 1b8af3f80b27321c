/*
 * Handlers of the socket calls. A host has TCP over IPv4, and the kernel's Unix-domain sockets.
 */
#ifndef METASTORE_TESTS_SIMULATOR_MACHINE_SOCKETS_H
#define METASTORE_TESTS_SIMULATOR_MACHINE_SOCKETS_H

#include "tests/simulator/machine/thread.h"

/* Serves socket(). */
long sockets_create(struct thread *thread);

/* Serves bind(). */
long sockets_bind(struct thread *thread);

/* Serves connect(). */
long sockets_connect(struct thread *thread);

/* Serves accept() and accept4(). */
long sockets_accept(struct thread *thread);

/* Serves getsockname() and getpeername(). */
long sockets_get_name(struct thread *thread);

/* Serves getsockopt(). An unknown option of a TCP socket fails the run. */
long sockets_get_option(struct thread *thread);

/* Serves setsockopt(). An unknown option of a TCP socket fails the run. */
long sockets_set_option(struct thread *thread);

#endif
