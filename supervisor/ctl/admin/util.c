/*
 * Helpers for the commands in this directory: error reporting, JSON output and the admin socket
 * connection.
 */
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/time.h>
#include <unistd.h>

#include "common/exit_codes.h"
#include "supervisor/admin/address.h"
#include "supervisor/ctl/admin/private.h"

int ctl_failure(const struct ms_err *err)
{
    (void)fprintf(stderr, "error: %s\n", err->text);
    return MS_EXIT_CANNOT_RUN;
}

json_t *ctl_json_name(const char *name)
{
    json_t *string = json_string(name);
    char *ascii;

    if (string != NULL) {
        return string;
    }
    ascii = strdup(name);
    for (char *at = ascii; at != NULL && *at != '\0'; at++) {
        if ((unsigned char)*at > 0x7f) {
            *at = '?';
        }
    }
    string = json_string(ascii);
    free(ascii);
    return string;
}

int ctl_json_print(const json_t *value)
{
    /* json_dumpf() also fails if `value` is NULL, so no separate check is needed. */
    return json_dumpf(value, stdout, JSON_COMPACT) == 0 ? printf("\n") : -1;
}

int ctl_connect(const char *path, int timeout_s, int *out_fd, struct ms_err *err)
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

int ctl_send_all(int fd, const char *text, struct ms_err *err)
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
