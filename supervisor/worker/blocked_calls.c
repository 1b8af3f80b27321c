#include "supervisor/worker/blocked_calls.h"

#include <stdlib.h>
#include <unistd.h>

#include "common/base/log.h"
#include "common/os/file.h"
#include "common/sandbox/syscalls.h"

struct blocked_calls {
    uv_poll_t poll;
    int listener;
    const struct worker *worker;
    struct ms_metrics_page *metrics;
    bool was_logged[MS_SYSCALL_OTHER + 1];
};

static void report(struct blocked_calls *calls, uint32_t number)
{
    char name[MS_SYSCALL_NAME_BYTES];

    ms_metrics_count_blocked_call(calls->metrics, calls->worker->role->role, number);
    if (!calls->was_logged[number]) {
        calls->was_logged[number] = true;
        ms_syscalls_name(number, name);
        ms_log(MS_LOG_WARN, "sandbox blocked a system call",
               MS_F_STR("worker", calls->worker->name), MS_F_STR("call", name),
               MS_F_I64("pid", calls->worker->pid));
    }
}

static void on_readable(uv_poll_t *poll, int status, int events)
{
    struct blocked_calls *calls = poll->data;
    struct ms_err err = {0};
    uint32_t number = 0;
    const int rc = ms_syscalls_reject_next(calls->listener, &number, &err);

    (void)events;
    if (rc == MS_OK) {
        report(calls, number);
    } else if (rc == MS_EPEER) {
        (void)uv_poll_stop(poll);
        return;
    } else if (rc != MS_EAGAIN) {
        /*
         * Close the seccomp listener. Otherwise a worker that makes a blocked call would wait
         * forever for a response.
         */
        ms_log_err(MS_LOG_WARN, "blocked system calls will not be reported", &err);
        (void)uv_poll_stop(poll);
        (void)close(calls->listener);
        calls->listener = -1;
        return;
    }
    /*
     * Resume polling, because libuv stops after POLLERR. The kernel reports POLLERR on the listener
     * if a signal interrupts the poll.
     */
    if (status < 0) {
        (void)uv_poll_start(poll, UV_READABLE, on_readable);
    }
}

int blocked_calls_create_take(uv_loop_t *loop, const struct worker *worker,
                              struct ms_metrics_page *metrics, int listener,
                              struct blocked_calls **out, struct ms_err *err)
{
    struct blocked_calls *calls = calloc(1, sizeof(*calls));
    int code = calls == NULL ? UV_ENOMEM : uv_poll_init(loop, &calls->poll, listener);

    if (code != 0) {
        free(calls);
        (void)close(listener);
        return ms_err_set(err, code == UV_ENOMEM ? MS_ENOMEM : MS_EIO, -code,
                          "cannot monitor the sandbox of %s", worker->name);
    }
    calls->poll.data = calls;
    calls->listener = listener;
    calls->worker = worker;
    calls->metrics = metrics;
    /* uv_poll_start() fails only if the loop already polls the descriptor. */
    (void)uv_poll_start(&calls->poll, UV_READABLE, on_readable);
    *out = calls;
    return MS_OK;
}

static void on_closed(uv_handle_t *handle)
{
    free(handle->data);
}

void blocked_calls_destroy(struct blocked_calls *calls)
{
    if (calls != NULL) {
        uv_close((uv_handle_t *)&calls->poll, on_closed);
        ms_file_close(calls->listener);
    }
}
