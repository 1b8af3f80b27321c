/*
 * The address of the admin socket.
 *
 * A socket address holds at most 107 bytes, but the path of a data directory can be longer. Such a
 * socket is addressed through a descriptor of its directory, as /proc/self/fd/N/NAME.
 */
#ifndef METASTORE_SUPERVISOR_ADMIN_ADDRESS_H
#define METASTORE_SUPERVISOR_ADMIN_ADDRESS_H

/* Binds the socket fd to `path`. Returns 0, or -1 with errno set. */
int admin_address_bind(int fd, const char *path);

/* Connects the socket fd to `path`. Returns 0, or -1 with errno set. */
int admin_address_connect(int fd, const char *path);

#endif
