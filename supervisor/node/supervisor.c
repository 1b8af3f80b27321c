/*
 * Sets up a node, runs the supervisor's event loop, and handles signals.
 */
#include "supervisor/node/supervisor.h"

#include <assert.h>
#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include <sodium.h>

#include "common/base/clock.h"
#include "common/base/log.h"
#include "common/config/initial_cluster.h"
#include "common/os/file.h"
#include "common/os/shm.h"
#include "common/status/member_names.h"
#include "supervisor/datadir/joined.h"
#include "supervisor/datadir/outdated.h"
#include "supervisor/datadir/succession.h"
#include "supervisor/etcd/command.h"
#include "supervisor/etcd/data_files.h"
#include "supervisor/node/auto_membership.h"
#include "supervisor/node/notify.h"
#include "supervisor/node/private.h"
#include "supervisor/start/force_new_cluster.h"
#include "supervisor/start/member_id.h"
#include "supervisor/start/predecessor.h"
#include "supervisor/worker/build_info.h"
#include "supervisor/worker/process.h"

/* ---- service manager watchdog ---------------------------------------------------------------- */

static void on_watchdog(uv_timer_t *timer)
{
    struct supervisor *s = timer->data;
    struct ms_err err = {0};

    /*
     * Withhold the watchdog keep-alive while a worker is hung. If the supervisor cannot kill that
     * worker, the service manager then times out and restarts the whole node.
     */
    if (health_is_good(s)) {
        service_status_log_failure(notify_watchdog(&err), &err);
    }
}

static bool has_applied(const struct supervisor *s)
{
    return ms_status_get(&s->status_page->storaged.applied) > 0;
}

/* ---- signals --------------------------------------------------------------------------------- */

/*
 * A stop signal that arrives within this time after the first one is ignored as a duplicate. A
 * later signal forces an immediate stop. Duplicates come from tools such as timeout(1), which
 * signals both the process and its process group.
 */
#define DUPLICATE_SIGNAL_MS 500
/* Interval of on_membership(), which runs only if --initial-cluster is a file. */
#define MEMBERSHIP_CHECK_MS 250

static void on_stop_signal(uv_signal_t *handle, int signo)
{
    struct supervisor *s = handle->data;
    const struct ms_instant now = ms_clock_now();

    if (s->waits_after_stop) {
        /*
         * The node was removed from the cluster, and its workers are already stopping. Make the
         * node exit afterwards instead of waiting to be added again.
         */
        s->waits_after_stop = false;
        s->stop_signal_at = now;
        return;
    }
    if (s->stop_signal_at.ns == 0) {
        s->stop_signal_at = now;
        if (signo == SIGTERM && s->state < NODE_STOPPING &&
            ms_initial_cluster_is_file(&s->config)) {
            ms_log_plain(
                MS_LOG_INFO,
                "waiting until the quorum does not need this member; a second signal stops it now");
            ms_status_set(&s->status_page->supervisor.wants_to_stop, 1);
            return;
        }
    } else if (ms_clock_elapsed_ms(s->stop_signal_at, now) < DUPLICATE_SIGNAL_MS) {
        return;
    }
    if (s->state < NODE_STOPPING) {
        stop_begin(s, MS_EXIT_OK, signo == SIGINT ? "SIGINT" : "SIGTERM");
    } else {
        stop_force(s);
    }
}

static void on_membership(uv_timer_t *timer)
{
    struct supervisor *s = timer->data;
    const struct ms_instant now = ms_clock_now();

    if (s->state >= NODE_STOPPING) {
        return;
    }
    auto_membership_follow(s);
    if (s->stop_signal_at.ns == 0 || s->raftd_seen_at.ns == 0 ||
        worker_is_alive(worker_table_by_role(&s->workers, MS_ROLE_RAFTD, 0))) {
        s->raftd_seen_at = now;
    }
    /* A raftd that keeps failing is of no use to the quorum, and would never allow the stop. */
    if (s->stop_signal_at.ns != 0 &&
        (ms_status_get(&s->status_page->raftd.may_stop) != 0 ||
         ms_clock_elapsed_ms(s->raftd_seen_at, now) >= RESTART_DELAY_MAX_MS / 2)) {
        stop_begin(s, MS_EXIT_OK, "SIGTERM");
    } else if (s->stop_signal_at.ns != 0) {
        stop_extend_timeout(s); /* raftd limits the wait. */
    }
}

static void on_reload_signal(uv_signal_t *handle, int signo)
{
    struct ms_err err = {0};

    (void)signo;
    (void)reload_begin(handle->data, &err); /* reload_begin() logs configuration errors itself. */
}

static void on_child_signal(uv_signal_t *handle, int signo)
{
    (void)signo;
    lifecycle_reap(handle->data);
}

static void on_liveness(uv_timer_t *timer)
{
    struct supervisor *s = timer->data;

    /* libuv runs timers before it polls sockets, so an unread PONG may be waiting. */
    for (size_t i = 0; i < s->workers.count; i++) {
        struct worker *worker = &s->workers.workers[i];

        if (!worker->terminating && health_is_pinged(worker)) {
            control_messages_receive(s, worker);
        }
    }
    health_check(s);
    exposure_check(s);
    if (has_applied(s)) {
        in_use_marker_write(&s->in_use_marker);
    }
    service_status_send_pending(s);
}

/* ---- setup ----------------------------------------------------------------------------------- */

static int check_build(const struct ms_config *config, struct ms_err *err)
{
#if MS_ROCKSDB
    (void)config;
    (void)err;
#else
    if (config->storage == MS_STORAGE_ROCKSDB) {
        return ms_err_set(err, MS_EUNAVAILABLE, 0,
                          "cannot use --storage rocksdb: this build does not include RocksDB");
    }
    if (config->raft_log == MS_RAFT_LOG_ROCKSDB) {
        return ms_err_set(err, MS_EUNAVAILABLE, 0,
                          "cannot use --raft-log rocksdb: this build does not include RocksDB");
    }
#endif
    return MS_OK;
}

/* Gives all apids the same memory for their samples. It holds keys, so nobody else maps it. */
static int make_activity_page(struct supervisor *s, struct ms_err *err)
{
    int fd = -1;
    int rc;

    MS_TRY_GOTO(out,
                ms_shm_create("metastore-activity", MS_STORED_ACTIVITY_BYTES, "", 0, &fd, err));
    for (size_t i = 0; i < s->workers.count; i++) {
        int *stored = &s->workers.workers[i].stored_fds[MS_STORED_ACTIVITY];

        if (s->workers.workers[i].role->role == MS_ROLE_APID) {
            *stored = fcntl(fd, F_DUPFD_CLOEXEC, 0);
            if (*stored < 0) {
                rc = ms_err_set(err, MS_EIO, errno, "cannot share the activity page");
                goto out;
            }
        }
    }
out:
    ms_file_close(fd);
    return rc;
}

static int make_pages(struct supervisor *s, struct ms_err *err)
{
    MS_TRY(ms_status_page_create(MS_ROLE_SUPERVISOR, s->status_fds, &s->status_page, err));
    ms_member_names_attach(&s->config, s->status_page);
    MS_TRY(ms_metrics_page_create(s->metrics_fds, &s->metrics_page, err));
    s->metrics = ms_metrics_slot(s->metrics_page, MS_ROLE_SUPERVISOR, 0);
    return make_activity_page(s, err);
}

static sigset_t blocked_signals(void)
{
    sigset_t set;

    (void)sigemptyset(&set);
    (void)sigaddset(&set, SIGTERM);
    (void)sigaddset(&set, SIGINT);
    (void)sigaddset(&set, SIGHUP);
    return set;
}

void supervisor_block_signals(void)
{
    const sigset_t blocked = blocked_signals();

    /* sigprocmask() can fail only if its first argument is invalid. */
    (void)sigprocmask(SIG_BLOCK, &blocked, NULL);
}

static int start_signal(struct supervisor *s, uv_signal_t *handle, uv_signal_cb callback, int signo,
                        struct ms_err *err)
{
    int rc = uv_signal_init(&s->loop, handle);

    handle->data = s;
    if (rc == 0) {
        rc = uv_signal_start(handle, callback, signo);
    }
    return rc == 0 ? MS_OK
                   : ms_err_set(err, MS_EIO, -rc, "cannot install a handler for signal %d", signo);
}

static void start_timer(struct supervisor *s, uv_timer_t *timer, uv_timer_cb callback,
                        uint64_t interval_ms)
{
    /* Neither uv_timer_init() nor uv_timer_start() can fail here. */
    (void)uv_timer_init(&s->loop, timer);
    timer->data = s;
    if (interval_ms > 0) {
        (void)uv_timer_start(timer, callback, interval_ms, interval_ms);
    }
}

static void do_nothing(uv_work_t *work)
{
    (void)work;
}

/*
 * Starts libuv's thread pool while signals are blocked, so that they stay blocked in the pool's
 * threads. Otherwise, those threads could receive a signal during tear_down(), which blocks signals
 * only in the main thread.
 */
static int start_threads(struct supervisor *s, struct ms_err *err)
{
    int rc = uv_queue_work(&s->loop, &s->first_work, do_nothing, NULL);

    return rc == 0 ? MS_OK : ms_err_set(err, MS_EIO, -rc, "cannot start the thread pool");
}

/*
 * Starts the timers, the signal handlers and the admin socket. On failure, some libuv handles may
 * already be initialized. They are registered with the event loop, so tear_down() can still close
 * them.
 */
static int start_handles(struct supervisor *s, struct ms_err *err)
{
    const sigset_t blocked = blocked_signals();

    ms_metrics_set_commit(s->metrics_page, build_info_commit());
    ms_metrics_set(s->metrics, MS_METRIC_START_TIME, ms_clock_wall_ms() / 1000);
    lifecycle_init(s);
    reload_init(s);
    in_use_marker_init(&s->in_use_marker, &s->loop, &s->datadir, &s->config);
    start_timer(s, &s->liveness_timer, on_liveness, health_interval_ms(s));
    start_timer(s, &s->watchdog_timer, on_watchdog, notify_watchdog_interval_ms());
    if (s->options->etcd != NULL) {
        start_timer(s, &s->announce_timer, service_status_announce, ANNOUNCE_CHECK_MS);
    }
    if (ms_initial_cluster_is_file(&s->config)) {
        start_timer(s, &s->membership_timer, on_membership, MEMBERSHIP_CHECK_MS);
    }
    if (s->listeners.awaits_auth || s->config.takeover_client_urls[0] != '\0') {
        start_timer(s, &s->late_sockets_timer, late_sockets_check, LATE_SOCKETS_CHECK_MS);
    }
    MS_TRY(start_signal(s, &s->on_term, on_stop_signal, SIGTERM, err));
    MS_TRY(start_signal(s, &s->on_int, on_stop_signal, SIGINT, err));
    MS_TRY(start_signal(s, &s->on_hup, on_reload_signal, SIGHUP, err));
    MS_TRY(start_signal(s, &s->on_chld, on_child_signal, SIGCHLD, err));
    MS_TRY(start_threads(s, err));
    /*
     * Unblock the signals. Any pending signals are delivered now and are handled when the event
     * loop runs.
     */
    (void)sigprocmask(SIG_UNBLOCK, &blocked, NULL);
    MS_TRY(event_recorder_create(&s->loop, s->datadir.dir_fd, s->config.node_dir, s->config.id,
                                 &s->events, err));
    randombytes_buf(&s->token_secrets, sizeof(s->token_secrets));
    MS_TRY(token_file_create(&s->loop, s->datadir.dir_fd, s->config.auth_token_ttl_ms, &s->tokens,
                             err));
    MS_TRY(audit_log_create(&s->loop, &s->config, s->metrics, &s->audit_log, err));
    return admin_create(&s->loop, s->config.admin_socket, &admin_actions, s, &s->admin, err);
}

static int open_listeners(struct supervisor *s, struct ms_err *err)
{
    int rc;

    privileges_use_files_as(&s->user); /* New files and sockets must belong to the user. */
    rc = listeners_open(&s->config, &s->listeners, err);
    privileges_use_files_as_self();
    return rc;
}

static int schedule_backups(struct supervisor *s, struct ms_err *err)
{
    const struct backup_schedule_node node = {.loop = &s->loop,
                                              .config = &s->config,
                                              .datadir = &s->datadir,
                                              .status_page = s->status_page,
                                              .metrics = s->metrics,
                                              .program_fd = s->program_fd};

    return backup_schedule_create(&node, &s->backups, err);
}

static int set_up(struct supervisor *s, struct ms_err *err)
{
    struct start_context start;

    MS_TRY(check_build(&s->config, err));
    MS_TRY(member_id_load(&s->config, err));
    MS_TRY(process_open_self(&s->program_fd, err));
    MS_TRY(privileges_open_datadir(&s->config, &s->user, &s->datadir, err));
    MS_TRY(open_listeners(s, err));
    MS_TRY(make_pages(s, err));
    MS_TRY(late_sockets_init(s, err));
    start = start_context_of(s);
    certificates_init_api(&s->api_certificates, &s->loop, &s->workers, s->metrics);
    certificates_init_peer(&s->peer_certificates, &s->loop, &s->workers, s->metrics);
    MS_TRY(certificates_start(&s->api_certificates, &s->config, &s->user, err));
    MS_TRY(certificates_start(&s->peer_certificates, &s->config, &s->user, err));
    MS_TRY(schedule_backups(s, err));
    exposure_check(s);
    MS_TRY(privileges_drop(&s->config, &s->user, err));
    MS_TRY(member_id_find(&start, s->peer_certificates.bundle_fd, err));
    MS_TRY(force_new_cluster_run(&start, err));
    MS_TRY(predecessor_check(&start, s->peer_certificates.bundle_fd, err));
    MS_TRY(auto_membership_wait(s, err));
    ms_status_set(&s->status_page->supervisor.superseded_at, superseded_read(s->datadir.dir_fd));
    if (s->config.join != 0 && s->config.join_index == 0) {
        s->config.join_index = joined_read(&s->datadir);
    }
    /* The previous steps may have replaced the directory of the snapshots. */
    etcd_data_files_block(&s->config, s->options->etcd != NULL, s->datadir.dir_fd);
    MS_TRY(outdated_check(s->config.node_dir, s->datadir.data_id, err));
    return start_handles(s, err);
}

static int resize_cluster(struct supervisor *s, struct ms_err *err)
{
    MS_TRY(process_open_self(&s->program_fd, err));
    MS_TRY(make_pages(s, err));
    return auto_membership_resize(s, err);
}

/* ---- teardown -------------------------------------------------------------------------------- */

static void close_handle(uv_handle_t *handle, void *ctx)
{
    (void)ctx;
    if (!uv_is_closing(handle)) {
        uv_close(handle, NULL);
    }
}

static void tear_down(struct supervisor *s)
{
    int rc;

    /*
     * Block signals before closing the libuv signal handles. Otherwise a second Ctrl-C would kill
     * the process and change its exit status.
     */
    supervisor_block_signals();
    /*
     * Destroy these modules before uv_walk() closes all remaining libuv handles, because a module
     * must close its handles with its own callbacks.
     */
    backup_schedule_destroy(s->backups);
    admin_destroy(s->admin);
    audit_log_destroy(s->audit_log);
    token_file_destroy(s->tokens);
    event_recorder_destroy(s->events);
    uv_walk(&s->loop, close_handle, NULL);
    /* If the node stopped before the loop ever ran, the first call only consumes that uv_stop(). */
    while (uv_run(&s->loop, UV_RUN_DEFAULT) != 0) {
    }
    rc = uv_loop_close(&s->loop);
    assert(rc == 0);
    (void)rc;
    if (s->metrics_page != NULL) {
        ms_metrics_page_unmap(s->metrics_page);
        ms_role_page_close(s->metrics_fds);
    }
    if (s->status_page != NULL) {
        ms_member_names_attach(NULL, NULL);
        ms_status_page_unmap(s->status_page);
        ms_role_page_close(s->status_fds);
    }
    for (size_t i = 0; i < s->workers.count; i++) {
        for (size_t kind = 0; kind < MS_STORED_COUNT; kind++) {
            ms_file_close(s->workers.workers[i].stored_fds[kind]);
        }
    }
    ms_file_close(s->api_certificates.bundle_fd);
    ms_file_close(s->peer_certificates.bundle_fd);
    listeners_close(&s->listeners);
    datadir_close(&s->datadir);
    ms_file_close(s->program_fd);
}

static void run_loop(struct supervisor *s)
{
    s->last_tick = ms_clock_now();
    for (size_t i = 0; i < s->workers.count; i++) {
        /*
         * Start only the workers that are still WAITING. A worker that fails to start can trigger a
         * shutdown, which marks the remaining workers as stopped.
         */
        if (s->workers.workers[i].state == WORKER_WAITING) {
            lifecycle_start(s, &s->workers.workers[i]);
        }
    }
    /*
     * If the supervisor runs as PID 1, reap orphaned processes that exited before the SIGCHLD
     * handler was installed.
     */
    lifecycle_reap(s);
    while (s->state != NODE_STOPPED) {
        (void)uv_run(&s->loop, UV_RUN_DEFAULT);
    }
    /*
     * Make sure that the identity file marks the data directory as used if any log entry was
     * applied. The liveness timer normally writes this mark, but a node can stop before that timer
     * fires.
     */
    in_use_marker_finish(&s->in_use_marker, has_applied(s));
    datadir_remove_memory_dirs(&s->config);
    /*
     * This node was removed from the cluster, and will next wait to be added again. A stop signal
     * must not get lost before that wait begins. Block the signals, so that a new signal stays
     * pending. Then run the loop once more, in case libuv has already caught one.
     */
    if (s->waits_after_stop) {
        supervisor_block_signals();
        (void)uv_run(&s->loop, UV_RUN_NOWAIT);
    }
}

/*
 * Runs the node until it stops. *config holds the initial configuration, and receives the final
 * one. Sets *runs_again if the node stopped because it was removed from the cluster and must now
 * wait to be added again.
 */
static enum ms_exit run_once(const struct supervisor_options *options, struct ms_config *config,
                             bool *runs_again)
{
    struct supervisor *s;
    struct ms_err err = {0};
    enum ms_exit exit_status;
    int rc;

    (void)signal(SIGPIPE, SIG_IGN);
    /*
     * Ignore SIGXFSZ, which would kill a process that exceeds the file size limit. The write then
     * returns an error instead, just as it does on a full disk.
     */
    (void)signal(SIGXFSZ, SIG_IGN);
    s = calloc(1, sizeof(*s));
    if (s == NULL) {
        ms_log_plain(MS_LOG_ERROR, "cannot start the node: out of memory");
        return MS_EXIT_CANNOT_RUN;
    }
    s->options = options;
    s->config = *config;
    s->program_fd = -1;
    s->api_certificates.bundle_fd = -1;
    s->peer_certificates.bundle_fd = -1;
    s->datadir = (struct datadir){.dir_fd = -1, .lock_fd = -1, .log_lock_fd = -1};
    worker_table_init(&s->workers, &s->config);
    restart_window_init(&s->window, s->config.restart_intensity, s->config.restart_period_ms);
    rc = uv_loop_init(&s->loop);
    if (rc != 0) {
        ms_log(MS_LOG_ERROR, "cannot start the node", MS_F_STR("error", uv_strerror(rc)));
        free(s);
        return MS_EXIT_CANNOT_RUN;
    }

    privileges_raise_descriptor_limit();
    rc = s->config.resize_cluster ? resize_cluster(s, &err) : set_up(s, &err);
    if (rc == MS_OK && s->config.resize_cluster) {
        ms_log_plain(MS_LOG_INFO, "the members of the cluster match --initial-cluster");
    } else if (rc == MS_OK) {
        ms_log(MS_LOG_INFO, "starting", MS_F_STR("version", MS_VERSION),
               MS_F_STR("commit", build_info_commit()), MS_F_MEMBER("id", s->config.id),
               MS_F_STR("data_dir", s->config.node_dir), MS_F_I64("pid", getpid()));
        node_events_started(s);
        run_loop(s);
        node_events_stopped(s);
        ms_log(MS_LOG_INFO, "stopped", MS_F_U64("status", s->exit_status));
    } else if (s->stop_signal_at.ns != 0) {
        ms_log(MS_LOG_INFO, "stopped", MS_F_U64("status", s->exit_status));
    } else {
        etcd_command_reword(options->etcd, &err);
        ms_log_err(MS_LOG_ERROR,
                   s->config.resize_cluster ? "cannot resize the cluster" : "cannot start the node",
                   &err);
        s->exit_status = rc == MS_EUSAGE ? MS_EXIT_USAGE : MS_EXIT_CANNOT_RUN;
    }
    exit_status = s->exit_status;
    tear_down(s);
    *config = s->config;
    *runs_again = s->waits_after_stop;
    free(s);
    return exit_status;
}

enum ms_exit supervisor_run(const struct supervisor_options *options)
{
    struct ms_config config = options->config;

    for (;;) {
        bool runs_again = false;
        const enum ms_exit exit_status = run_once(options, &config, &runs_again);

        if (!runs_again) {
            return exit_status;
        }
        reload_reset_config(&options->config, &config);
    }
}
