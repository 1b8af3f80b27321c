#include "supervisor/admin/connection.h"

#include <errno.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/time.h>
#include <unistd.h>

#include "supervisor/admin/address.h"

int admin_connection_open(const char *path, int timeout_s, int *out_fd, struct ms_err *err)
{
    const struct timeval timeout = {.tv_sec = timeout_s};
    int rc = MS_OK;
    int fd;

    fd = socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0);
    if (fd < 0) {
        return ms_err_set(err, MS_EIO, errno, "cannot create a socket");
    }
    if (setsockopt(fd, SOL_SOCKET, SO_RCVTIMEO, &timeout, sizeof(timeout)) != 0 ||
        setsockopt(fd, SOL_SOCKET, SO_SNDTIMEO, &timeout, sizeof(timeout)) != 0 ||
        admin_address_connect(fd, path) != 0) {
        rc = ms_err_set(err, MS_EIO, errno, "cannot reach a node at %s", path);
        (void)close(fd);
        return rc;
    }
    *out_fd = fd;
    return MS_OK;
}

int admin_connection_send(int fd, const char *text, struct ms_err *err)
{
    size_t left = strlen(text);

    while (left > 0) {
        ssize_t sent = send(fd, text, left, MSG_NOSIGNAL);

        if (sent < 0 && errno == EINTR) {
            continue;
        }
        if (sent < 0) {
            return ms_err_set(err, MS_EIO, errno, "cannot send the command");
        }
        text += sent;
        left -= (size_t)sent;
    }
    return MS_OK;
}
