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

/*
 * `metastorectl auth ensure` creates this link from the data directory to the file with root's
 * password. If that file exists when a node starts, the node serves no other machine until
 * authentication is enabled. The node never reads the file. The link has no effect once the file is
 * gone, so it cannot lock the clients out after the password has been withdrawn.
 */
#define ROOT_PASSWORD_LINK_NAME "root-password"

#endif
