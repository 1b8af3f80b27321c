/*
 * The commands `metastorectl snapshot` and `metastorectl backup`.
 *
 * For a backup, the node only hands metastorectl an open descriptor of a snapshot. metastorectl
 * itself writes the backup file. The file is therefore created with the user's permissions,
 * relative to the user's working directory.
 */
#include <errno.h>
#include <inttypes.h>
#include <jansson.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#include "common/exit_codes.h"
#include "common/file.h"
#include "supervisor/admin/backup_file.h"
#include "supervisor/admin/command.h"
#include "supervisor/ctl/admin/commands.h"
#include "supervisor/ctl/admin/private.h"
#include "supervisor/ctl/cli/local.h"
#include "supervisor/ctl/cli/progress.h"
#include "supervisor/ctl/cli/signals.h"

#define RESPONSE_BYTES_MAX 4096

/* Interval for refreshing the progress line while waiting for the node. */
#define TICK_MS 100

/* The node's response text and the descriptor that came with it. */
struct response {
    char text[RESPONSE_BYTES_MAX];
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
static int send_command(const char *socket_path, int signal_fd, const char *line,
                        struct response *response, struct ms_err *err)
{
    static const char error_prefix[] = "error: ";
    struct progress progress;
    struct pollfd wait[2] = {{.events = POLLIN}, {.fd = signal_fd, .events = POLLIN}};
    int rc = ctl_connect(socket_path, 0, &wait[0].fd, err);

    if (rc != MS_OK) {
        return rc;
    }
    progress_begin(&progress);
    rc = ctl_send_all(wait[0].fd, line, err);
    while (rc == MS_OK && strstr(response->text, "\n\n") == NULL) {
        if (poll(wait, 2, TICK_MS) > 0) {
            rc = wait[1].revents != 0
                     ? ms_err_set(err, MS_EAGAIN, 0, "interrupted; nothing was written")
                     : receive(wait[0].fd, response, err);
        }
        progress_show(&progress, "waiting for the snapshot", 0, 0);
    }
    progress_end(&progress);
    (void)close(wait[0].fd);
    if (rc == MS_OK && strncmp(response->text, error_prefix, sizeof(error_prefix) - 1) == 0) {
        response->text[strcspn(response->text, "\n")] = '\0';
        rc = ms_err_set(err, MS_EPERM, 0, "%s", response->text + sizeof(error_prefix) - 1);
    }
    return rc;
}

/* ---- writing -------------------------------------------------------------------------------- */

struct writing {
    struct progress progress;
    int signal_fd;
    uint64_t total_bytes;
};

static bool should_continue(void *ctx, uint64_t done_bytes)
{
    struct writing *writing = ctx;

    progress_show(&writing->progress, "writing", done_bytes, writing->total_bytes);
    return !ctl_signals_pending(writing->signal_fd);
}

static int write_backup(const struct arguments *arguments, int signal_fd,
                        const struct response *response, const json_t *info, struct ms_err *err)
{
    struct writing writing = {.signal_fd = signal_fd};
    const struct backup_file_progress progress = {.should_continue = should_continue,
                                                  .ctx = &writing};
    const json_t *bytes = json_object_get(info, "bytes");
    int rc;

    if (!json_is_integer(bytes) || json_integer_value(bytes) <= 0 || response->fd < 0) {
        return ms_err_set(err, MS_EPROTO, 0, "invalid response from the node");
    }
    writing.total_bytes = (uint64_t)json_integer_value(bytes);
    progress_begin(&writing.progress);
    rc = backup_file_write(response->fd, writing.total_bytes, arguments->operands[0], &progress,
                           err);
    progress_end(&writing.progress);
    return rc;
}

static json_int_t get_integer(const json_t *info, const char *name)
{
    return json_integer_value(json_object_get(info, name));
}

static int report(const struct arguments *arguments, json_t *info, struct ms_err *err)
{
    int done;

    if (arguments_has(arguments, OPTION_JSON)) {
        done = json_object_set_new(info, "file", ctl_json_name(arguments->operands[0])) == 0
                   ? ctl_json_print(info)
                   : -1;
    } else {
        done = printf("%s: index %" JSON_INTEGER_FORMAT ", term %" JSON_INTEGER_FORMAT
                      ", revision %" JSON_INTEGER_FORMAT ", %" JSON_INTEGER_FORMAT " bytes\n",
                      arguments->operands[0], get_integer(info, "index"), get_integer(info, "term"),
                      get_integer(info, "revision"), get_integer(info, "bytes"));
    }
    if (done < 0 || fflush(stdout) != 0) {
        return ms_err_set(err, MS_EIO, errno,
                          "the backup was written, but printing the result failed");
    }
    return MS_OK;
}

static int back_up(const struct arguments *arguments, int signal_fd, struct ms_err *err)
{
    char socket_path[LOCAL_SOCKET_BYTES];
    struct response response = {.fd = -1};
    json_t *info = NULL;
    char line[64];
    int rc =
        /*
         * Check for an existing file first, so that the command fails before the node takes a
         * snapshot.
         */
        backup_file_check_absent(arguments->operands[0], err);

    if (rc != MS_OK) {
        return rc;
    }
    (void)snprintf(line, sizeof(line), "--json backup --descriptor%s\n",
                   arguments_has(arguments, OPTION_LOCAL) ? " --local" : "");
    rc = send_command(local_socket(arguments, socket_path), signal_fd, line, &response, err);
    if (rc != MS_OK) {
        goto out;
    }
    info = json_loads(response.text, 0, NULL);
    if (info == NULL) {
        rc = ms_err_set(err, MS_EPROTO, 0, "invalid response from the node");
        goto out;
    }
    rc = write_backup(arguments, signal_fd, &response, info, err);
    if (rc == MS_OK) {
        rc = report(arguments, info, err);
    }

out:
    json_decref(info);
    ms_file_close(response.fd);
    return rc;
}

/* ---- commands ------------------------------------------------------------------------------- */

int ctl_snapshot(const struct arguments *arguments)
{
    char socket_path[LOCAL_SOCKET_BYTES];
    struct response response = {.fd = -1};
    struct ms_err err = {0};
    int signal_fd = -1;

    if (ctl_signals_open(&signal_fd, &err) != MS_OK ||
        send_command(local_socket(arguments, socket_path), signal_fd,
                     arguments_has(arguments, OPTION_JSON) ? "--json snapshot\n" : "snapshot\n",
                     &response, &err) != MS_OK) {
        return ctl_failure(&err);
    }
    (void)close(signal_fd);
    *strstr(response.text, "\n\n") = '\0';
    return puts(response.text) >= 0 ? MS_EXIT_OK : MS_EXIT_CANNOT_RUN;
}

int ctl_backup(const struct arguments *arguments)
{
    struct ms_err err = {0};
    int signal_fd = -1;

    if (ctl_signals_open(&signal_fd, &err) != MS_OK ||
        back_up(arguments, signal_fd, &err) != MS_OK) {
        return ctl_failure(&err);
    }
    (void)close(signal_fd);
    return MS_EXIT_OK;
}
