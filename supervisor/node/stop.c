/*
 * Graceful shutdown of a node.
 *
 * Workers stop in the order given by the worker table: apid, then raftd, then storaged. A worker
 * that misses its deadline is killed.
 *
 * Before apid stops, it finishes the requests that it has accepted. Those requests need raftd and
 * storaged, so both are still restarted if they die during that time.
 */
#include <assert.h>

#include "common/base/log.h"
#include "common/status/member_names.h"
#include "supervisor/node/auto_membership.h"
#include "supervisor/node/notify.h"
#include "supervisor/node/private.h"

/* Shutdown deadline for a worker that has nothing to flush to disk. */
#define STOP_QUICK_MS 2000
/* Shutdown deadline for storaged, which must flush its data to disk. */
#define STOP_STORAGE_MS 10000
/*
 * Deadline for finishing accepted requests when the node stops because of a failure. The deadline
 * is short, because most requests can no longer complete after a failure.
 */
#define DRAIN_AFTER_FAULT_MS 1000
/* Time that a stop may take for the archive's last segment, and between the workers' deadlines. */
#define STOP_MARGIN_MS 10000

static uint64_t stop_deadline_ms(const struct supervisor *s, const struct worker *worker)
{
    if (s->stop_forced) {
        return 0;
    }
    switch (worker->role->role) {
    case MS_ROLE_STORAGED:
        return STOP_STORAGE_MS;
    case MS_ROLE_RAFTD:
        /*
         * Allow one extra election timeout, because a leader transfers leadership before it stops.
         */
        return STOP_QUICK_MS + s->config.election_timeout_ms;
    case MS_ROLE_APID:
    case MS_ROLE_SUPERVISOR:
        break;
    }
    return STOP_QUICK_MS;
}

/*
 * Returns true if the node is stopping because of a failure. Workers that die during such a
 * shutdown are not restarted.
 */
static bool has_failed(const struct supervisor *s)
{
    return s->exit_status != MS_EXIT_OK;
}

static uint64_t drain_deadline_ms(const struct supervisor *s)
{
    uint64_t deadline = s->config.request_timeout_ms;

    if (s->stop_forced) {
        return 0;
    }
    return has_failed(s) && deadline > DRAIN_AFTER_FAULT_MS ? DRAIN_AFTER_FAULT_MS : deadline;
}

void stop_extend_timeout(const struct supervisor *s)
{
    const uint64_t stop_ms = drain_deadline_ms(s) + 2 * STOP_QUICK_MS +
                             s->config.election_timeout_ms + STOP_STORAGE_MS + STOP_MARGIN_MS;
    struct ms_err ignored; /* The service manager then applies the timeout that it has. */

    (void)notify_extend(stop_ms, &ignored);
}

static const struct ms_control_empty empty;

static void send_stop(struct supervisor *s, struct worker *worker)
{
    worker->state = WORKER_STOPPING;
    worker->frozen_since = (struct ms_instant){0};
    worker_set_deadline(worker, stop_deadline_ms(s, worker));
    worker_send(worker, MS_CONTROL_STOP, &empty, NULL);
}

static void send_drain(struct supervisor *s, struct worker *worker)
{
    worker->state = WORKER_DRAINING;
    worker_set_deadline(worker, drain_deadline_ms(s));
    worker_send(worker, MS_CONTROL_DRAIN, &empty, NULL);
}

static void stop_worker(struct supervisor *s, struct worker *worker)
{
    switch (worker->state) {
    case WORKER_WAITING:
        (void)uv_timer_stop(&worker->timer);
        worker->state = WORKER_STOPPED;
        break;
    case WORKER_STARTING: /* Stop it at once, because it has not accepted any requests yet. */
        send_stop(s, worker);
        break;
    case WORKER_RUNNING:
        if (worker->role->drains) {
            send_drain(s, worker);
        } else {
            send_stop(s, worker);
        }
        break;
    case WORKER_DRAINING:
    case WORKER_STOPPING:
    case WORKER_STOPPED:
        break;
    }
}

static void enter_stop_phase(struct supervisor *s)
{
    for (size_t i = 0; i < s->workers.count; i++) {
        if (s->workers.workers[i].role->stop_phase == s->stop_phase) {
            stop_worker(s, &s->workers.workers[i]);
        }
    }
}

/* Cancels all pending worker restarts. Restarts are pointless once the node has failed. */
static void cancel_restarts(struct supervisor *s)
{
    for (size_t i = 0; i < s->workers.count; i++) {
        if (s->workers.workers[i].state == WORKER_WAITING) {
            stop_worker(s, &s->workers.workers[i]);
        }
    }
}

static void resume_stop(void *ctx)
{
    stop_advance(ctx);
}

void stop_begin(struct supervisor *s, enum ms_exit exit_status, const char *reason)
{
    struct ms_err err = {0};

    if (s->state >= NODE_STOPPING) {
        s->waits_after_stop = false;
    }
    if (exit_status != MS_EXIT_OK && !has_failed(s)) {
        s->exit_status = exit_status;
        cancel_restarts(s);
    }
    if (s->state >= NODE_STOPPING) {
        if (s->state == NODE_STOPPING && has_failed(s)) {
            stop_advance(s);
        }
        return;
    }
    s->state = NODE_STOPPING;
    backup_schedule_stop(s->backups, resume_stop, s);
    ms_log(MS_LOG_INFO, "stopping", MS_F_STR("reason", reason));
    node_events_stopping(s, reason);
    /*
     * Do not send STOPPING=1 if the node will keep running to wait for a rejoin. The service
     * manager would kill such a node.
     */
    if ((!s->waits_after_stop && notify_stopping(&err) != MS_OK) ||
        notify_status(&err, "stopping: %s", reason) != MS_OK) {
        ms_log_err(MS_LOG_WARN, "failed to notify the service manager", &err);
    }
    stop_extend_timeout(s);
    s->stop_phase = 0;
    enter_stop_phase(s);
    stop_advance(s);
}

void stop_force(struct supervisor *s)
{
    if (s->state != NODE_STOPPING || s->stop_forced) {
        return;
    }
    ms_log_plain(MS_LOG_WARN, "received a second stop signal; stopping immediately");
    s->stop_forced = true;
    for (size_t i = 0; i < s->workers.count; i++) {
        struct worker *worker = &s->workers.workers[i];

        if (worker->state == WORKER_DRAINING || worker->state == WORKER_STOPPING) {
            worker_set_deadline(worker, 0);
        }
    }
}

bool stop_permits_restart(const struct supervisor *s, const struct worker *worker)
{
    if (s->state < NODE_STOPPING) {
        return true;
    }
    return s->state == NODE_STOPPING && !has_failed(s) && !s->stop_forced &&
           worker->role->stop_phase > s->stop_phase;
}

static bool phase_is_finished(const struct supervisor *s)
{
    for (size_t i = 0; i < s->workers.count; i++) {
        const struct worker *worker = &s->workers.workers[i];

        if (worker->role->stop_phase == s->stop_phase && worker->state != WORKER_STOPPED) {
            return false;
        }
    }
    return true;
}

/* The last segment needs only storaged. raftd stops first, so that the cluster does not wait. */
static bool waits_for_archive(struct supervisor *s)
{
    return s->stop_phase + 1 ==
               worker_table_by_role(&s->workers, MS_ROLE_STORAGED, 0)->role->stop_phase &&
           !s->stop_forced && !has_failed(s) && s->backups != NULL &&
           !backup_schedule_flush(s->backups);
}

void stop_advance(struct supervisor *s)
{
    assert(s->state >= NODE_STOPPING);
    while (s->state == NODE_STOPPING && phase_is_finished(s) && !waits_for_archive(s)) {
        s->stop_phase++;
        if (s->stop_phase == worker_table_stop_phases()) {
            s->state = NODE_STOPPED;
            uv_stop(&s->loop);
        } else {
            enter_stop_phase(s);
        }
    }
}

void stop_drained(struct supervisor *s, struct worker *worker)
{
    if (worker->state == WORKER_DRAINING) {
        send_stop(s, worker);
    }
}

void stop_removed(struct supervisor *s)
{
    if (s->state >= NODE_STOPPING) {
        return;
    }
    ms_log(MS_LOG_WARN, "this node was removed from the cluster", MS_F_MEMBER("id", s->config.id));
    s->waits_after_stop =
        s->config.auto_membership && auto_membership_record_removal(s) && s->stop_signal_at.ns == 0;
    stop_begin(s, MS_EXIT_OK, "removed from the cluster");
}
