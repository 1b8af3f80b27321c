#include "supervisor/backup/snapshot.h"

#include <errno.h>
#include <inttypes.h>
#include <jansson.h>
#include <poll.h>
#include <stdio.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#include "common/base/base64.h"
#include "common/os/file.h"
#include "supervisor/admin/connection.h"

/* Interval for refreshing the progress line while waiting for the node. */
#define TICK_MS 100

/* The node's response text and the descriptor that came with it. */
struct response {
    char text[BACKUP_SNAPSHOT_TEXT_BYTES];
    size_t used;
    int fd; /* -1 if no descriptor was received. */
};

/* ---- receiving the response ----------------------------------------------------------------- */

static void keep_descriptor(struct response *response, const struct msghdr *message)
{
    const struct cmsghdr *cmsg = CMSG_FIRSTHDR(message);

    if (cmsg != NULL && cmsg->cmsg_level == SOL_SOCKET && cmsg->cmsg_type == SCM_RIGHTS &&
        cmsg->cmsg_len == CMSG_LEN(sizeof(int))) {
        ms_file_close(response->fd);
        memcpy(&response->fd, CMSG_DATA(cmsg), sizeof(int));
    }
}

static int receive(int fd, struct response *response, struct ms_err *err)
{
    union {
        struct cmsghdr align;
        char bytes[CMSG_SPACE(sizeof(int))];
    } control;
    struct iovec space = {.iov_base = response->text + response->used,
                          .iov_len = sizeof(response->text) - 1 - response->used};
    struct msghdr message = {.msg_iov = &space,
                             .msg_iovlen = 1,
                             .msg_control = control.bytes,
                             .msg_controllen = sizeof(control.bytes)};
    ssize_t got;

    if (space.iov_len == 0) {
        return ms_err_set(err, MS_EPROTO, 0, "the node's response is too long");
    }
    got = recvmsg(fd, &message, MSG_CMSG_CLOEXEC);
    if (got < 0) {
        return errno == EINTR ? MS_OK : ms_err_set(err, MS_EIO, errno, "no response from the node");
    }
    keep_descriptor(response, &message);
    if (got == 0) {
        return ms_err_set(err, MS_EPEER, 0, "the node closed the connection");
    }
    response->used += (size_t)got;
    response->text[response->used] = '\0';
    return MS_OK;
}

/*
 * Sends a command line to the node. Then waits, without a time limit, until the complete response
 * or a signal arrives.
 */
static int send_command(const char *socket_path, const struct backup_monitor *monitor,
                        const char *line, struct response *response, struct ms_err *err)
{
    static const char error_prefix[] = "error: ";
    struct pollfd wait[2] = {{.events = POLLIN}, {.fd = monitor->cancel_fd, .events = POLLIN}};
    int rc;

    MS_TRY(admin_connection_open(socket_path, 0, &wait[0].fd, err));
    MS_TRY_GOTO(out, admin_connection_send(wait[0].fd, line, err));
    while (strstr(response->text, "\n\n") == NULL) {
        if (poll(wait, 2, TICK_MS) > 0) {
            rc = wait[1].revents != 0
                     ? ms_err_set(err, MS_EAGAIN, 0, "interrupted; nothing was written")
                     : receive(wait[0].fd, response, err);
        }
        monitor->progress(monitor->ctx, "waiting for the snapshot", 0, 0);
        if (rc != MS_OK) {
            goto out;
        }
    }
    if (strncmp(response->text, error_prefix, sizeof(error_prefix) - 1) == 0) {
        response->text[strcspn(response->text, "\n")] = '\0';
        rc = ms_err_set(err, MS_EPERM, 0, "%s", response->text + sizeof(error_prefix) - 1);
    }
out:
    (void)close(wait[0].fd);
    return rc;
}

/* ---- requests ------------------------------------------------------------------------------- */

int backup_snapshot_open(const struct backup_socket *node, const struct backup_monitor *monitor,
                         struct backup_snapshot *out, struct ms_err *err)
{
    struct response response = {.fd = -1};
    json_int_t first_index = 0;
    json_int_t bytes = 0;
    const char *key_file = "";
    size_t path_bytes;
    char line[64];
    json_t *info = NULL;
    int rc;

    if (node->after_index != 0) {
        (void)snprintf(line, sizeof(line), "--json archive %" PRIu64 "%s\n", node->after_index,
                       node->is_local ? " --local" : "");
    } else {
        (void)snprintf(line, sizeof(line), "--json backup --descriptor%s\n",
                       node->is_local ? " --local" : "");
    }
    MS_TRY_GOTO(out, send_command(node->path, monitor, line, &response, err));
    info = json_loads(response.text, 0, NULL);
    if (json_unpack(info, "{s:I, s?I, s?s}", "bytes", &bytes, "first_index", &first_index,
                    "key_file_base64", &key_file) != 0 ||
        !ms_base64_decode(key_file, strlen(key_file), (uint8_t *)out->key_file, &path_bytes) ||
        bytes <= 0 || response.fd < 0) {
        rc = ms_err_set(err, MS_EPROTO, 0, "invalid response from the node");
        goto out;
    }
    out->fd = response.fd;
    out->size_bytes = (uint64_t)bytes;
    out->first_index = (raft_index)first_index;
    out->key_file[path_bytes] = '\0';
    response.fd = -1;
out:
    json_decref(info);
    ms_file_close(response.fd);
    return rc;
}

int backup_snapshot_take(const char *socket_path, bool json, const struct backup_monitor *monitor,
                         char text[static BACKUP_SNAPSHOT_TEXT_BYTES], struct ms_err *err)
{
    struct response response = {.fd = -1};
    const int rc = send_command(socket_path, monitor, json ? "--json snapshot\n" : "snapshot\n",
                                &response, err);

    (void)snprintf(text, BACKUP_SNAPSHOT_TEXT_BYTES, "%.*s", (int)strcspn(response.text, "\n"),
                   response.text);
    return rc;
}
