#include "common/ipc/channel.h"

#include <poll.h>
#include <unistd.h>

#include "common/base/exit_codes.h"
#include "common/base/log.h"

[[noreturn]] void ms_channel_exit_on_error(int rc, const struct ms_err *err)
{
    if (rc == MS_EPEER) {
        ms_log_err(MS_LOG_WARN, "supervisor has exited; stopping worker", err);
        _exit(MS_EXIT_ORPHANED);
    }
    ms_log_err(MS_LOG_ERROR, "control channel failed", err);
    _exit(MS_EXIT_INTERNAL);
}

int ms_channel_send(int channel_fd, enum ms_control_type type, const void *payload, const int *fds,
                    struct ms_err *err)
{
    int rc = ms_control_send(channel_fd, type, payload, fds, err);

    if (rc == MS_EAGAIN) {
        return ms_err_set(err, MS_EFULL, 0,
                          "cannot send %s: the supervisor is not reading the control channel",
                          ms_control_name(type));
    }
    return rc;
}

void ms_channel_send_fd_or_exit(int channel_fd, enum ms_control_type type, const void *payload,
                                const int *fd)
{
    struct ms_err err;
    int rc = ms_channel_send(channel_fd, type, payload, fd, &err);

    if (rc != MS_OK) {
        ms_channel_exit_on_error(rc, &err);
    }
}

void ms_channel_send_or_exit(int channel_fd, enum ms_control_type type, const void *payload)
{
    ms_channel_send_fd_or_exit(channel_fd, type, payload, NULL);
}

void ms_channel_send_event(void *ctx, const struct ms_node_event *event)
{
    struct pollfd channel = {.fd = *(const int *)ctx, .events = POLLOUT};
    struct ms_err err;

    /*
     * Drop the event unless the control channel is nearly empty. If events filled the channel,
     * sending a more important message would fail, and the worker would exit. The kernel reports
     * POLLOUT only while three quarters of the buffer are free.
     */
    if (poll(&channel, 1, 0) != 1 ||
        ms_control_send(channel.fd, MS_CONTROL_EVENT, event, NULL, &err) != MS_OK) {
        ms_log(MS_LOG_WARN, "cannot record an event, because the supervisor is not responding",
               MS_F_STR("event", event->message));
    }
}
