/*
 * The messages that a worker sends to the supervisor over the control channel.
 */
#include <poll.h>
#include <stdio.h>
#include <unistd.h>

#include "common/base/exit_codes.h"
#include "common/base/log.h"
#include "common/ipc/worker.h"
#include "common/ipc/worker_private.h"

_Noreturn void ms_worker_exit_on_error(int rc, const struct ms_err *err)
{
    if (rc == MS_EPEER) {
        ms_log_err(MS_LOG_WARN, "supervisor has exited; stopping worker", err);
        _exit(MS_EXIT_ORPHANED);
    }
    ms_log_err(MS_LOG_ERROR, "control channel failed", err);
    _exit(MS_EXIT_INTERNAL);
}

int ms_worker_send(struct ms_worker *worker, enum ms_control_type type, const void *payload,
                   const int *fds, struct ms_err *err)
{
    int rc = ms_control_send(ms_worker_fd(worker), type, payload, fds, err);

    if (rc == MS_EAGAIN) {
        return ms_err_set(err, MS_EFULL, 0,
                          "cannot send %s: the supervisor is not reading the control channel",
                          ms_control_name(type));
    }
    return rc;
}

void ms_worker_send_fd_or_exit(struct ms_worker *worker, enum ms_control_type type,
                               const void *payload, const int *fd)
{
    struct ms_err err;
    int rc = ms_worker_send(worker, type, payload, fd, &err);

    if (rc != MS_OK) {
        ms_worker_exit_on_error(rc, &err);
    }
}

void ms_worker_send_or_exit(struct ms_worker *worker, enum ms_control_type type,
                            const void *payload)
{
    ms_worker_send_fd_or_exit(worker, type, payload, NULL);
}

void ms_worker_send_event(void *ctx, const struct ms_node_event *event)
{
    struct pollfd channel = {.fd = ms_worker_fd(ctx), .events = POLLOUT};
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

void ms_worker_drained(struct ms_worker *worker)
{
    const struct ms_control_empty empty = {0};

    ms_worker_send_or_exit(worker, MS_CONTROL_DRAINED, &empty);
}

void ms_worker_report_peer(struct ms_worker *worker, const struct ms_link_info *peer,
                           const char *text)
{
    struct ms_control_peer_corrupt report = {
        .role = peer->peer_role,
        .instance = peer->peer_instance,
    };

    (void)snprintf(report.text, sizeof(report.text), "%s", text);
    ms_worker_send_or_exit(worker, MS_CONTROL_PEER_CORRUPT, &report);
}

void ms_worker_respond_member(struct ms_worker *worker,
                              const struct ms_control_member_response *response)
{
    ms_worker_send_or_exit(worker, MS_CONTROL_MEMBER_RESPONSE, response);
}

void ms_worker_respond_reset_root(struct ms_worker *worker, uint64_t request,
                                  enum ms_reset_root_code code)
{
    const struct ms_control_root_reset response = {.request = request, .code = code};

    ms_worker_send_or_exit(worker, MS_CONTROL_ROOT_RESET, &response);
}

void ms_worker_respond_read_index(struct ms_worker *worker, const struct ms_read_ready *response)
{
    ms_worker_send_or_exit(worker, MS_CONTROL_READ_READY, response);
}

void ms_worker_snapshot_taken(struct ms_worker *worker,
                              const struct ms_control_snapshot_taken *taken, int fd)
{
    ms_worker_send_fd_or_exit(worker, MS_CONTROL_SNAPSHOT_TAKEN, taken, &fd);
}

void ms_worker_snapshot_failed(struct ms_worker *worker, uint64_t request, const struct ms_err *err)
{
    struct ms_control_snapshot_failed failed = {.request = request, .status = err->status};

    (void)snprintf(failed.text, sizeof(failed.text), "%s", err->text);
    ms_worker_send_or_exit(worker, MS_CONTROL_SNAPSHOT_FAILED, &failed);
}

void ms_worker_removed(struct ms_worker *worker)
{
    const struct ms_control_empty empty = {0};

    ms_worker_send_or_exit(worker, MS_CONTROL_REMOVED, &empty);
}

void ms_worker_store_fd(struct ms_worker *worker, enum ms_stored_fd_kind kind, int fd)
{
    const struct ms_control_stored_fd stored = {.kind = kind};

    ms_worker_send_fd_or_exit(worker, MS_CONTROL_STORE_FD, &stored, &fd);
}
