#include "supervisor/worker/helper.h"

#include <errno.h>
#include <signal.h>
#include <sys/signalfd.h>
#include <unistd.h>

#include "common/base/log.h"
#include "supervisor/worker/offline.h"

static void on_event(void *ctx, const struct ms_offline_response *event)
{
    (void)ctx;
    if (event->kind == MS_OFFLINE_FINDING && event->state == MS_OFFLINE_CORRUPT) {
        ms_log(MS_LOG_WARN, "found a corrupt file in the data directory",
               MS_F_STR("file", event->name), MS_F_STR("detail", event->text));
    }
}

int helper_run(int program_fd, const struct ms_offline_request *request, int file_fd,
               struct ms_offline_response *done, struct ms_err *err)
{
    struct offline_events events = {.progress = on_event, .finding = on_event};
    struct offline helper;
    sigset_t signals;
    int rc;

    (void)sigemptyset(&signals);
    (void)sigaddset(&signals, SIGTERM);
    (void)sigaddset(&signals, SIGINT);
    events.signal_fd = signalfd(-1, &signals, SFD_CLOEXEC);
    if (events.signal_fd < 0) {
        return ms_err_set(err, MS_EIO, errno, "cannot create a signalfd");
    }
    MS_TRY_GOTO(out, offline_start_helper(
                         program_fd, request->work >= MS_OFFLINE_FIND_ID ? "lookup" : "offline",
                         &helper, err));
    rc = offline_run(&helper, request, file_fd, &events, done, err);
    offline_stop(&helper);
out:
    (void)close(events.signal_fd);
    return rc;
}
