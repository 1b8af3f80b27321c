#include "supervisor/worker/offline.h"

#include <errno.h>
#include <poll.h>
#include <signal.h>
#include <stdio.h>
#include <sys/wait.h>
#include <unistd.h>

#include "common/ipc/fds.h"
#include "supervisor/worker/process.h"

/* A helper holds no lock, so input_fd, which may be -1, takes the lock's place. */
static int spawn(int program_fd, const char *name, int input_fd, struct offline *out,
                 struct ms_err *err)
{
    struct process_fds fds = {.program = program_fd, .control = -1, .lock = input_fd};
    struct offline offline;
    int pair[2];
    int rc;

    MS_TRY(ms_offline_pair(pair, err));
    fds.control = pair[1];
    rc = process_spawn(&fds, name, &offline.pid, &offline.pidfd, err);
    (void)close(pair[1]);
    if (rc != MS_OK) {
        (void)close(pair[0]);
        return rc;
    }
    offline.fd = pair[0];
    *out = offline;
    return MS_OK;
}

static int spawn_self(int input_fd, struct offline *out, struct ms_err *err)
{
    int program_fd;
    int rc;

    MS_TRY(process_open_self(&program_fd, err));
    rc = spawn(program_fd, "offline", input_fd, out, err);
    (void)close(program_fd);
    return rc;
}

int offline_start(struct offline *out, struct ms_err *err)
{
    return spawn_self(-1, out, err);
}

int offline_start_with_input(int input_fd, struct ms_offline_request *request, struct offline *out,
                             struct ms_err *err)
{
    MS_TRY(spawn_self(input_fd, out, err));
    (void)snprintf(request->file, sizeof(request->file), "/proc/%d/fd/%d", (int)out->pid,
                   MS_FD_LOCK);
    return MS_OK;
}

int offline_start_helper(int program_fd, const char *name, struct offline *out, struct ms_err *err)
{
    return spawn(program_fd, name, -1, out, err);
}

void offline_stop(struct offline *offline)
{
    (void)close(offline->fd);
    (void)process_signal(offline->pidfd, SIGKILL, NULL);
    while (waitpid(offline->pid, NULL, 0) < 0 && errno == EINTR) {
    }
    (void)close(offline->pidfd);
}

/*
 * Waits for the next message from the offline helper process. Returns MS_EAGAIN if interrupted by a
 * signal.
 */
static int next_event(const struct offline *offline, const struct offline_events *events,
                      struct ms_offline_response *out, struct ms_err *err)
{
    struct pollfd wait[2] = {{.fd = offline->fd, .events = POLLIN},
                             {.fd = events->signal_fd, .events = POLLIN}};
    int rc;

    while (poll(wait, 2, -1) < 0) {
        if (errno != EINTR) {
            return ms_err_set(err, MS_EIO, errno, "cannot wait for the storage subprocess");
        }
    }
    if (wait[1].revents != 0) {
        return ms_err_set(err, MS_EAGAIN, 0, "interrupted");
    }
    rc = ms_offline_receive_response(offline->fd, out, err);
    return rc == MS_EPEER ? ms_err_set(err, MS_EPEER, 0, "the storage subprocess died") : rc;
}

int offline_run(struct offline *offline, const struct ms_offline_request *request, int file_fd,
                const struct offline_events *events, struct ms_offline_response *done,
                struct ms_err *err)
{
    MS_TRY(ms_offline_send_request(offline->fd, request, file_fd, err));
    for (;;) {
        MS_TRY(next_event(offline, events, done, err));
        switch ((enum ms_offline_kind)done->kind) {
        case MS_OFFLINE_PROGRESS:
            events->progress(events->ctx, done);
            break;
        case MS_OFFLINE_FINDING:
            events->finding(events->ctx, done);
            break;
        case MS_OFFLINE_DONE:
            return done->status == MS_OK ? MS_OK
                                         : ms_err_set(err, done->status, 0, "%s", done->text);
        }
    }
}
