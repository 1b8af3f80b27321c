/*
 * Worker lifecycle: starts worker processes, reaps them, and restarts them according to the restart
 * policy.
 *
 * While a new process starts, the supervisor writes everything that the process needs to the
 * control socket: WELCOME, shared pages, listeners, links and GO. The new process therefore never
 * has to request anything from the supervisor.
 */
#include <assert.h>
#include <errno.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <sys/random.h>
#include <sys/wait.h>
#include <unistd.h>

#include "common/base/clock.h"
#include "common/base/log.h"
#include "common/ipc/control.h"
#include "supervisor/datadir/outdated.h"
#include "supervisor/node/notify.h"
#include "supervisor/node/private.h"
#include "supervisor/worker/blocked_calls.h"
#include "supervisor/worker/process.h"

/* ---- signals and messages -------------------------------------------------------------------- */

static void sibling_failed(void *ctx, struct worker *sibling, const struct ms_err *err)
{
    (void)ctx;
    ms_log(MS_LOG_WARN, "failed to send a new link to worker; killing it",
           MS_F_STR("worker", sibling->name), MS_F_STR("error", err->text));
    worker_replace(sibling, KILL_HUNG);
}

/* ---- starting a worker process --------------------------------------------------------------- */

static void on_watch_closed(uv_handle_t *handle)
{
    struct worker_watch *watch = handle->data;

    if (--watch->open_handles == 0) {
        free(watch);
    }
}

static void on_control(uv_poll_t *poll, int status, int events)
{
    struct worker_watch *watch = poll->data;

    (void)status; /* `status` is ignored, because a socket error is detected by the read below. */
    (void)events;
    control_messages_receive(watch->worker->owner, watch->worker);
}

static void on_death(uv_poll_t *poll, int status, int events)
{
    struct worker_watch *watch = poll->data;

    (void)status;
    (void)events;
    lifecycle_reap(watch->worker->owner);
}

static int watch_start(struct supervisor *s, struct worker *worker, struct ms_err *err)
{
    struct worker_watch *watch = calloc(1, sizeof(*watch));
    int rc;

    if (watch == NULL) {
        return ms_err_set(err, MS_ENOMEM, 0, "cannot monitor worker %s", worker->name);
    }
    watch->worker = worker;
    watch->control.data = watch;
    watch->death.data = watch;
    rc = uv_poll_init(&s->loop, &watch->control, worker->control_fd);
    if (rc != 0) {
        free(watch);
        return ms_err_set(err, MS_EIO, -rc, "cannot monitor worker %s", worker->name);
    }
    watch->open_handles++;
    worker->watch = watch;
    rc = uv_poll_init(&s->loop, &watch->death, worker->pidfd);
    if (rc == 0) {
        watch->open_handles++;
        rc = uv_poll_start(&watch->death, UV_READABLE, on_death);
    }
    if (rc == 0) {
        rc = uv_poll_start(&watch->control, UV_READABLE, on_control);
    }
    return rc == 0 ? MS_OK : ms_err_set(err, MS_EIO, -rc, "cannot monitor worker %s", worker->name);
}

static void watch_stop(struct worker *worker)
{
    struct worker_watch *watch = worker->watch;

    worker->watch = NULL;
    if (watch == NULL) {
        return;
    }
    if (watch->open_handles > 1) {
        uv_close((uv_handle_t *)&watch->death, on_watch_closed);
    }
    uv_close((uv_handle_t *)&watch->control, on_watch_closed);
}

static int generate_id(uint64_t *out, struct ms_err *err)
{
    do {
        if (getrandom(out, sizeof(*out), 0) != (ssize_t)sizeof(*out)) {
            return ms_err_set(err, MS_EIO, errno, "cannot generate a random id");
        }
    } while (*out == 0);
    return MS_OK;
}

static int spawn(struct supervisor *s, struct worker *worker, struct ms_err *err)
{
    int pair[2] = {-1, -1};
    struct process_fds fds;
    int rc;

    MS_TRY(generate_id(&worker->client_id, err));
    if (s->run_id == 0) {
        MS_TRY(generate_id(&s->run_id, err));
    }
    MS_TRY(ms_control_pair(pair, err));
    fds = (struct process_fds){
        .program = s->program_fd, .control = pair[1], .lock = s->datadir.lock_fd};
    rc = process_spawn(&fds, ms_role_name(worker->role->role), &worker->pid, &worker->pidfd, err);
    (void)close(pair[1]);
    if (rc != MS_OK) {
        (void)close(pair[0]);
        return rc;
    }
    worker->control_fd = pair[0];
    return MS_OK;
}

/* Sends the startup messages in the order described in common/ipc/worker.h. */
static int send_start_messages(struct supervisor *s, struct worker *worker, struct ms_err *err)
{
    static const struct ms_control_empty empty;
    struct ms_control_welcome welcome = {
        .protocol = MS_CONTROL_PROTOCOL,
        .role = (uint32_t)worker->role->role,
        .instance = worker->instance,
        .previous_end = worker->previous_end,
        .generation = worker->generation,
        .incarnation_id = worker->client_id,
        .run_id = s->run_id,
        .data_id = s->datadir.data_id,
        .data_was_used = s->datadir.was_used,
        .config = s->config,
    };
    const struct links_sizing needs = {
        .max_request_bytes = s->config.max_request_bytes,
        .reads_via_storaged = s->config.storage == MS_STORAGE_ROCKSDB,
    };

    MS_TRY(ms_control_send(worker->control_fd, MS_CONTROL_WELCOME, &welcome, NULL, err));
    MS_TRY(ms_control_send(worker->control_fd, MS_CONTROL_STATUS_PAGE, &empty, s->status_fds, err));
    MS_TRY(
        ms_control_send(worker->control_fd, MS_CONTROL_METRICS_PAGE, &empty, s->metrics_fds, err));
    if (worker->role->role == MS_ROLE_APID) {
        const int page_fd = event_recorder_page_fd(s->events);

        MS_TRY(ms_control_send(worker->control_fd, MS_CONTROL_EVENT_PAGE, &empty, &page_fd, err));
    }
    if (worker->role->role != MS_ROLE_STORAGED) {
        const int page_fd = token_file_page_fd(s->tokens);
        const struct ms_control_token_page secrets = worker->role->role == MS_ROLE_APID
                                                         ? s->token_secrets
                                                         : (struct ms_control_token_page){0};

        MS_TRY(ms_control_send(worker->control_fd, MS_CONTROL_TOKEN_PAGE, &secrets, &page_fd, err));
    }
    for (uint32_t kind = 0; kind < MS_STORED_COUNT; kind++) {
        if (worker->stored_fds[kind] >= 0) {
            MS_TRY(ms_control_send(worker->control_fd, MS_CONTROL_STORED_FD,
                                   &(struct ms_control_stored_fd){.kind = kind},
                                   &worker->stored_fds[kind], err));
        }
    }
    MS_TRY(certificates_send(&s->api_certificates, worker, err));
    MS_TRY(certificates_send(&s->peer_certificates, worker, err));
    MS_TRY(audit_log_connect(s->audit_log, worker, err));
    MS_TRY(listeners_send(&s->listeners, worker->role->role, worker->control_fd, err));
    MS_TRY(links_connect(&s->links, &s->workers, worker, &needs, sibling_failed, s, err));
    return ms_control_send(worker->control_fd, MS_CONTROL_GO, &empty, NULL, err);
}

/* Releases the resources of a worker process that has been reaped. */
static void release_process(struct worker *worker)
{
    (void)uv_timer_stop(&worker->timer);
    watch_stop(worker);
    blocked_calls_destroy(worker->blocked_calls);
    worker->blocked_calls = NULL;
    (void)close(worker->control_fd);
    (void)close(worker->pidfd);
    worker->control_fd = -1;
    worker->pidfd = -1;
    worker->last_pid = worker->pid;
    worker->pid = 0;
    worker->ready_at = (struct ms_instant){0};
    worker->kill_reason = KILL_NONE;
    worker->terminating = false;
}

/* ---- restart --------------------------------------------------------------------------------- */

/*
 * Handles a worker that died. The restart policy decides whether the worker is restarted or the
 * node is stopped. The worker must be in state WAITING and have no process.
 */
static void restart_or_stop(struct supervisor *s, struct worker *worker, const struct death *death,
                            bool was_ready, uint64_t ready_for_ms)
{
    const struct restart_inputs inputs = {
        .was_ready = was_ready,
        .ready_for_ms = ready_for_ms,
        .now = ms_clock_now(),
        .api_worker_bit = worker->role->role == MS_ROLE_APID ? UINT32_C(1) << worker->instance : 0,
    };
    struct restart_decision decision;

    if (!stop_permits_restart(s, worker)) {
        worker->state = WORKER_STOPPED;
        stop_advance(s);
        return;
    }
    decision = restart_policy_decide(&s->window, &worker->backoff, death, &inputs);
    switch (decision.action) {
    case RESTART_NOW:
        lifecycle_start(s, worker);
        break;
    case RESTART_DELAYED:
        ms_log(MS_LOG_INFO, "worker will restart after a delay", MS_F_STR("worker", worker->name),
               MS_F_U64("delay_ms", decision.delay_ms));
        worker_set_deadline(worker, decision.delay_ms);
        break;
    case RESTART_GIVE_UP:
        worker->state = WORKER_STOPPED;
        ms_log(MS_LOG_ERROR, "worker restart limit reached; stopping the node",
               MS_F_STR("worker", worker->name), MS_F_STR("cause", death->cause),
               MS_F_U64("limit", s->config.restart_intensity),
               MS_F_U64("period_ms", s->config.restart_period_ms));
        stop_begin(s, MS_EXIT_RESTART_LIMIT, "worker restart limit reached");
        break;
    case RESTART_CANNOT_RUN:
        worker->state = WORKER_STOPPED;
        ms_log(MS_LOG_ERROR, "worker cannot run; stopping the node",
               MS_F_STR("worker", worker->name));
        stop_begin(s, MS_EXIT_CANNOT_RUN, "a worker cannot run");
        break;
    }
}

static void mark_outdated(const struct supervisor *s)
{
    struct ms_err err;

    if (outdated_write(s->config.node_dir, s->datadir.data_id, &err) != MS_OK) {
        ms_log_err(MS_LOG_ERROR, "cannot mark the data directory as outdated; do not restart",
                   &err);
    }
}

void lifecycle_start(struct supervisor *s, struct worker *worker)
{
    struct ms_err err = {0};
    int rc;

    assert(worker->state == WORKER_WAITING && !worker_is_alive(worker));
    rc = spawn(s, worker, &err);
    if (rc != MS_OK) {
        struct death death = {
            .class = DEATH_CRASH, .end = worker->previous_end, .cause = "failed to spawn"};

        ms_log(MS_LOG_ERROR, "failed to spawn worker", MS_F_STR("worker", worker->name),
               MS_F_STR("error", err.text));
        restart_or_stop(s, worker, &death, false, 0);
        return;
    }
    worker->state = WORKER_STARTING;
    worker->started_at = ms_clock_now();
    worker->generation++;
    liveness_reset(&worker->liveness);
    worker->frozen_since = (struct ms_instant){0};
    if (worker->generation > 1) {
        ms_metrics_add(s->metrics, worker->role->restarts_metric, 1);
    }
    worker_set_deadline(worker, START_DEADLINE_MS);
    ms_log(MS_LOG_DEBUG, "worker started", MS_F_STR("worker", worker->name),
           MS_F_I64("pid", worker->pid), MS_F_U64("generation", worker->generation));

    MS_TRY_GOTO(fail, watch_start(s, worker, &err));
    MS_TRY_GOTO(fail, send_start_messages(s, worker, &err));
    return;
fail:
    if (rc != MS_EPEER) {
        ms_log(MS_LOG_ERROR, "failed to set up worker; killing it",
               MS_F_STR("worker", worker->name), MS_F_STR("error", err.text));
        worker_kill(worker, KILL_UNCONNECTED);
    }
}

static void on_timer(uv_timer_t *timer)
{
    struct worker *worker = timer->data;
    struct supervisor *s = worker->owner;

    if (worker->terminating) {
        worker_kill(worker, KILL_HUNG);
        return;
    }
    switch (worker->state) {
    case WORKER_WAITING:
        lifecycle_start(s, worker);
        break;
    case WORKER_STARTING:
        ms_log(MS_LOG_ERROR, "worker did not become ready in time; killing it",
               MS_F_STR("worker", worker->name), MS_F_U64("deadline_ms", START_DEADLINE_MS));
        worker_replace(worker, KILL_HUNG);
        break;
    case WORKER_DRAINING:
    case WORKER_STOPPING:
        ms_log(MS_LOG_WARN, "worker did not stop in time; killing it",
               MS_F_STR("worker", worker->name));
        worker_kill(worker, KILL_STOP_DEADLINE);
        break;
    case WORKER_RUNNING:
    case WORKER_STOPPED:
        break; /* A worker in one of these states has no deadline. */
    }
}

void lifecycle_init(struct supervisor *s)
{
    for (size_t i = 0; i < s->workers.count; i++) {
        struct worker *worker = &s->workers.workers[i];

        (void)uv_timer_init(&s->loop, &worker->timer); /* uv_timer_init() cannot fail. */
        worker->timer.data = worker;
        worker->on_deadline = on_timer;
        worker->owner = s;
    }
}

/* ---- worker exit ----------------------------------------------------------------------------- */

static void notify_siblings(struct supervisor *s, const struct worker *dead, enum ms_worker_end end)
{
    struct ms_control_peer_down down = {
        .role = (uint32_t)dead->role->role, .instance = dead->instance, .end = end};

    for (size_t i = 0; i < s->workers.count; i++) {
        struct worker *worker = &s->workers.workers[i];

        if (worker_is_alive(worker) && worker_table_linked(worker->role->role, dead->role->role)) {
            worker_send(worker, MS_CONTROL_PEER_DOWN, &down, NULL);
        }
    }
}

static void on_worker_exit(struct supervisor *s, struct worker *worker, int wait_status)
{
    struct death_inputs inputs = {.wait_status = wait_status};
    struct ms_instant now = ms_clock_now();
    struct death death;
    uint64_t ready_for_ms = 0;
    enum ms_log_level level;
    pid_t pid = worker->pid;

    /*
     * Before handling the worker's exit, handle the last messages that the worker sent. Those
     * messages may include READY or PEER_CORRUPT.
     */
    control_messages_receive(s, worker);
    inputs.was_ready = worker->ready_at.ns != 0;
    inputs.asked_to_stop = worker->state == WORKER_STOPPING || worker->state == WORKER_DRAINING;
    inputs.kill_reason = worker->kill_reason;
    restart_policy_classify(&inputs, &death);
    node_events_worker_exited(worker, &inputs, &death);
    if (inputs.was_ready) {
        ready_for_ms = ms_clock_elapsed_ms(worker->ready_at, now);
        worker->lost_at = now;
    }

    audit_log_disconnect(s->audit_log, worker, wait_status != 0 ? death.cause : NULL);
    release_process(worker);
    worker->previous_end = death.end;
    worker->state = WORKER_WAITING;
    notify_siblings(s, worker, death.end);
    reload_worker_lost(s, worker);
    if (worker->role->role == MS_ROLE_RAFTD) {
        admin_on_raftd_lost(s->admin);
    } else if (worker->role->role == MS_ROLE_STORAGED) {
        admin_on_storaged_lost(s->admin);
    } else if (worker->instance == 0) {
        admin_on_apid_lost(s->admin);
    }
    level = death.class == DEATH_REQUESTED ? MS_LOG_INFO : MS_LOG_WARN;
    ms_log(level, death.class == DEATH_REQUESTED ? "worker stopped" : "worker died",
           MS_F_STR("worker", worker->name), MS_F_I64("pid", pid), MS_F_STR("cause", death.cause),
           MS_F_U64("uptime_ms", ready_for_ms));
    if (death.is_outdated) {
        mark_outdated(s);
    }
    restart_or_stop(s, worker, &death, inputs.was_ready, ready_for_ms);
    service_status_workers_changed(s);
}

/*
 * Reaps all child processes that have exited. No other function reaps children. One exit can
 * trigger two calls, through the pidfd and through SIGCHLD, and the second call then does nothing.
 * If the supervisor runs as PID 1, this function also reaps orphaned processes.
 */
void lifecycle_reap(struct supervisor *s)
{
    int wait_status;
    pid_t pid;

    while ((pid = waitpid(-1, &wait_status, WNOHANG)) > 0) {
        struct worker *worker = worker_table_by_pid(&s->workers, pid);

        if (worker != NULL) {
            on_worker_exit(s, worker, wait_status);
        } else {
            ms_log(MS_LOG_DEBUG, "reaped an orphaned process", MS_F_I64("pid", pid));
        }
    }
}
