/*
 * The client's end of a connection to the admin socket. The functions block.
 */
#ifndef METASTORE_SUPERVISOR_ADMIN_CONNECTION_H
#define METASTORE_SUPERVISOR_ADMIN_CONNECTION_H

#include "common/base/err.h"

/*
 * Connects to the admin socket at path. timeout_s limits each read and write, and 0 means no limit.
 * The caller owns *out_fd.
 */
int admin_connection_open(const char *path, int timeout_s, int *out_fd, struct ms_err *err);

/* Writes all of text to the socket fd. Returns MS_EIO on failure. */
int admin_connection_send(int fd, const char *text, struct ms_err *err);

#endif
