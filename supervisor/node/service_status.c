/*
 * Reports the overall state of the node to the service manager and to the log.
 */
#include "common/base/log.h"
#include "supervisor/node/notify.h"
#include "supervisor/node/private.h"

void service_status_log_failure(int rc, const struct ms_err *err)
{
    if (rc != MS_OK) {
        ms_log_err(MS_LOG_WARN, "failed to notify the service manager", err);
    }
}

static size_t count_running(const struct supervisor *s)
{
    size_t running = 0;

    for (size_t i = 0; i < s->workers.count; i++) {
        running += s->workers.workers[i].state == WORKER_RUNNING;
    }
    return running;
}

/*
 * Sends the node's status line to the service manager. If the service manager's socket is full, the
 * periodic liveness timer retries later with an up-to-date status.
 */
void service_status_send(struct supervisor *s)
{
    struct ms_err err = {0};
    int rc;

    if (s->state != NODE_SERVING) {
        return;
    }
    rc = notify_status(&err, "serving on %.160s, %zu of %zu workers running", s->listeners.api.urls,
                       count_running(s), s->workers.count);
    s->status_pending = rc == MS_EAGAIN;
    if (!s->status_pending) {
        service_status_log_failure(rc, &err);
    }
}

void service_status_workers_changed(struct supervisor *s)
{
    size_t running = count_running(s);
    struct ms_err err = {0};

    if (s->state == NODE_STARTING && running == s->workers.count) {
        s->state = NODE_SERVING;
        backup_schedule_on_serving(s->backups);
        ms_log(MS_LOG_INFO, "serving", MS_F_STR("listen", s->listeners.api.urls),
               MS_F_U64("workers", running));
        service_status_log_failure(notify_ready(&err), &err);
    }
    service_status_send(s);
}
