/*
 * Reports the overall state of the node to the service manager and to the log.
 */
#include "common/base/log.h"
#include "common/status/promotion.h"
#include "supervisor/node/notify.h"
#include "supervisor/node/private.h"

/* Time by which the service manager's startup timeout is extended while the node catches up. */
#define CATCH_UP_EXTEND_MS 30000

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

/* Returns true if a notification must be sent again. Logs any other failure. */
static bool needs_retry(int rc, const struct ms_err *err)
{
    if (rc != MS_EAGAIN) {
        service_status_log_failure(rc, err);
    }
    return rc == MS_EAGAIN;
}

/* Under etcd's command line, the node is ready only once it has caught up, as etcd is, and a new
 * voter only once it votes. */
static bool awaits_cluster(const struct supervisor *s)
{
    return uv_is_active((const uv_handle_t *)&s->announce_timer) != 0;
}

/* A restart would not make a long catch-up shorter. Without a leader, the timeout applies. */
static void extend_while_catching_up(const struct supervisor *s)
{
    struct ms_raft_status raft;
    struct ms_err ignored; /* The next health check sends the notification again. */

    if (ms_status_page_read(s->status_page, false, &raft) == MS_OK && raft.leader != 0) {
        (void)notify_extend(CATCH_UP_EXTEND_MS, &ignored);
    }
}

void service_status_send_pending(struct supervisor *s)
{
    struct ms_err err = {0};

    if (s->state != NODE_SERVING) {
        return;
    }
    if (awaits_cluster(s)) {
        extend_while_catching_up(s);
    } else if (s->ready_pending) {
        s->ready_pending = needs_retry(notify_ready(&err), &err);
    }
    if (s->status_pending) {
        const int rc = notify_status(&err, "%s on %.160s, %zu of %zu workers running",
                                     awaits_cluster(s) ? "waiting for the cluster" : "serving",
                                     s->listeners.api.urls, count_running(s), s->workers.count);

        s->status_pending = needs_retry(rc, &err);
    }
}

void service_status_ready(struct supervisor *s)
{
    s->ready_pending = true;
    service_status_send_pending(s);
}

void service_status_workers_changed(struct supervisor *s)
{
    size_t running = count_running(s);

    if (s->state == NODE_STARTING && running == s->workers.count) {
        s->state = NODE_SERVING;
        backup_schedule_on_serving(s->backups);
        ms_log(MS_LOG_INFO, "serving", MS_F_STR("listen", s->listeners.api.urls),
               MS_F_U64("workers", running));
        service_status_ready(s);
    }
    s->status_pending = true;
    service_status_send_pending(s);
}

bool service_status_has_caught_up(const struct ms_status_page *page)
{
    const raft_index applied = ms_status_get(&page->storaged.applied);
    struct ms_raft_status raft;

    return ms_status_page_read(page, false, &raft) == MS_OK &&
           (raft.leader != 0 ? applied >= raft.catch_up_index
                             : raft.sole_voter != 0 && applied >= raft.commit);
}

void service_status_announce(uv_timer_t *timer)
{
    struct supervisor *s = timer->data;

    if (s->state == NODE_SERVING && service_status_has_caught_up(s->status_page) &&
        !ms_promotion_is_pending(s->status_page)) {
        ms_log_plain(MS_LOG_INFO, "ready to serve client requests");
        (void)uv_timer_stop(timer);
        s->status_pending = true;
        service_status_send_pending(s);
    }
}
