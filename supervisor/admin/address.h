/*
 * The address of the admin socket.
 *
 * A socket address holds at most 107 bytes, but the path of a data directory can be longer. Such a
 * socket is addressed through a descriptor of its directory, as /proc/self/fd/N/NAME.
 *
 * Some volumes cannot hold a socket, such as SMB shares and many FUSE mounts. The socket then has
 * an abstract address that is derived from its directory, and the path holds a note that says so.
 */
#ifndef METASTORE_SUPERVISOR_ADMIN_ADDRESS_H
#define METASTORE_SUPERVISOR_ADMIN_ADDRESS_H

#include <sys/types.h>

/* Binds the socket fd to `path`. Returns 0, or -1 with errno set. */
int admin_address_bind(int fd, const char *path);

/* Connects the socket fd to `path`. Returns 0, or -1 with errno set. */
int admin_address_connect(int fd, const char *path);

/*
 * Returns false if the accepted connection fd has reached an abstract address from another PID
 * namespace. Containers that share only the network can connect to it without having the volume.
 */
bool admin_address_admits(int fd, pid_t peer);

/* Returns true if the regular file at `path` is the note that stands for a socket. */
bool admin_address_is_note(const char *path);

#endif
