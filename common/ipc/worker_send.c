/*
 * The messages that a worker sends to the supervisor over the control channel.
 */
#include <stdio.h>

#include "common/ipc/channel.h"
#include "common/ipc/worker.h"

void ms_worker_drained(struct ms_worker *worker)
{
    const struct ms_control_empty empty = {0};

    ms_channel_send_or_exit(ms_worker_fd(worker), MS_CONTROL_DRAINED, &empty);
}

void ms_worker_report_peer(struct ms_worker *worker, const struct ms_link_info *peer,
                           const char *text)
{
    struct ms_control_peer_corrupt report = {
        .role = peer->peer_role,
        .instance = peer->peer_instance,
    };

    (void)snprintf(report.text, sizeof(report.text), "%s", text);
    ms_channel_send_or_exit(ms_worker_fd(worker), MS_CONTROL_PEER_CORRUPT, &report);
}

void ms_worker_respond_member(struct ms_worker *worker,
                              const struct ms_control_member_response *response)
{
    ms_channel_send_or_exit(ms_worker_fd(worker), MS_CONTROL_MEMBER_RESPONSE, response);
}

void ms_worker_respond_reset_root(struct ms_worker *worker, uint64_t request,
                                  enum ms_reset_root_code code)
{
    const struct ms_control_root_reset response = {.request = request, .code = code};

    ms_channel_send_or_exit(ms_worker_fd(worker), MS_CONTROL_ROOT_RESET, &response);
}

void ms_worker_respond_read_index(struct ms_worker *worker, const struct ms_read_ready *response)
{
    ms_channel_send_or_exit(ms_worker_fd(worker), MS_CONTROL_READ_READY, response);
}

void ms_worker_snapshot_taken(struct ms_worker *worker,
                              const struct ms_control_snapshot_taken *taken, int fd)
{
    ms_channel_send_fd_or_exit(ms_worker_fd(worker), MS_CONTROL_SNAPSHOT_TAKEN, taken, &fd);
}

void ms_worker_snapshot_failed(struct ms_worker *worker, uint64_t request, const struct ms_err *err)
{
    struct ms_control_snapshot_failed failed = {.request = request, .status = err->status};

    (void)snprintf(failed.text, sizeof(failed.text), "%s", err->text);
    ms_channel_send_or_exit(ms_worker_fd(worker), MS_CONTROL_SNAPSHOT_FAILED, &failed);
}

void ms_worker_joined(struct ms_worker *worker, uint64_t index)
{
    const struct ms_control_joined joined = {.index = index};

    ms_channel_send_or_exit(ms_worker_fd(worker), MS_CONTROL_JOINED, &joined);
}

void ms_worker_superseded(struct ms_worker *worker)
{
    const struct ms_control_empty empty = {0};

    ms_channel_send_or_exit(ms_worker_fd(worker), MS_CONTROL_SUPERSEDED, &empty);
}

void ms_worker_removed(struct ms_worker *worker)
{
    const struct ms_control_empty empty = {0};

    ms_channel_send_or_exit(ms_worker_fd(worker), MS_CONTROL_REMOVED, &empty);
}

void ms_worker_store_fd(struct ms_worker *worker, enum ms_stored_fd_kind kind, int fd)
{
    const struct ms_control_stored_fd stored = {.kind = kind};

    ms_channel_send_fd_or_exit(ms_worker_fd(worker), MS_CONTROL_STORE_FD, &stored, &fd);
}
