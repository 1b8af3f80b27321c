/*
 * The libuv event loop that drives the store node.
 */
#include "storaged/process.h"

#include <sys/mman.h>
#include <unistd.h>
#include <uv.h>

#include "common/base/clock.h"
#include "common/base/exit_codes.h"
#include "common/base/log.h"
#include "common/os/shm.h"
#include "storaged/disk/node_dirs.h"
#include "storaged/node/node.h"
#include "storaged/startup/rocks_setup.h"
#include "storaged/startup/shortage.h"

struct process {
    struct ms_worker *worker; /* borrowed */
    struct store_node *node;
    /* shared memory that records how long ago each log index was applied (struct apply_times) */
    void *apply_times;
    uv_loop_t loop;
    uv_poll_t control; /* readable when the supervisor has sent a message */
    uv_poll_t wake;    /* readable when the node has work to do */
    uv_timer_t tick;
    uv_idle_t busy; /* keeps the loop from blocking while the node has more work */
    int exit_status;
    bool exiting;  /* true once the process is exiting and exit_status is final */
    bool stopping; /* true if the shutdown is graceful */
};

static void request_exit(struct process *process, int exit_status)
{
    if (!process->exiting) {
        process->exit_status = exit_status;
        process->exiting = true;
    }
    uv_stop(&process->loop);
}

static void fail(struct process *process, int exit_status, const struct ms_err *err)
{
    ms_log_err(MS_LOG_ERROR, "exiting after a fatal error", err);
    request_exit(process, exit_status);
}

static void on_busy(uv_idle_t *handle);

/*
 * Acts on the status returned by store_node_run() or store_node_tick(): updates the timers, or
 * makes the process exit.
 */
static void after_run(struct process *process, int rc, const struct ms_err *err)
{
    const uint64_t tick_ms = store_node_tick_ms(process->node);

    if (tick_ms != uv_timer_get_repeat(&process->tick)) {
        uv_timer_set_repeat(&process->tick, tick_ms);
        (void)uv_timer_again(&process->tick); /* fails only if the timer was never started */
    }
    if (rc == MS_OK) {
        (void)uv_idle_stop(&process->busy);
    } else if (rc == MS_EAGAIN) {
        (void)uv_idle_start(&process->busy, on_busy); /* fails only if the callback is NULL */
    } else {
        fail(process, (int)store_node_exit(process->node), err);
    }
}

static void run_node(struct process *process)
{
    struct ms_err err = {.status = MS_OK};

    if (!process->exiting) {
        after_run(process, store_node_run(process->node, ms_clock_now(), &err), &err);
    }
}

/* ---- events --------------------------------------------------------------------------------- */

static void on_busy(uv_idle_t *handle)
{
    run_node(handle->data);
}

static void on_wake(uv_poll_t *handle, int status, int events)
{
    /*
     * the poll status is ignored, because a descriptor error shows up when the descriptor is used
     */
    (void)status;
    (void)events;
    run_node(handle->data);
}

static void on_control(uv_poll_t *handle, int status, int events)
{
    struct process *process = handle->data;

    /*
     * the poll status is ignored, because ms_worker_dispatch() detects a failed control socket and
     * exits
     */
    (void)status;
    (void)events;
    ms_worker_dispatch(process->worker);
    run_node(process);
}

static void on_tick(uv_timer_t *handle)
{
    struct process *process = handle->data;
    struct ms_err err = {.status = MS_OK};

    if (!process->exiting) {
        after_run(process, store_node_tick(process->node, ms_clock_now(), &err), &err);
    }
}

/* ---- supervisor messages ---- */

static void on_link(void *ctx, struct ms_link *link)
{
    struct process *process = ctx;
    struct ms_err err = {.status = MS_OK};

    if (store_node_take_link(process->node, link, &err) != MS_OK) {
        fail(process, (int)store_node_exit(process->node), &err);
    }
}

static void on_peer_down(void *ctx, const struct ms_control_peer_down *down)
{
    store_node_peer_down(((struct process *)ctx)->node, down);
}

static int on_reload(void *ctx, const struct ms_config *config, struct ms_err *err)
{
    /*
     * the argument is not needed, because the store node already holds a pointer to the updated
     * configuration
     */
    (void)config;
    return store_node_reload(((struct process *)ctx)->node, err);
}

/*
 * Handles the supervisor's drain request. Before shutdown, that request asks a worker to finish the
 * client requests that it has accepted. storaged accepts none itself, so it reports completion
 * immediately.
 */
static void on_drain(void *ctx)
{
    ms_worker_drained(((struct process *)ctx)->worker);
}

static void on_stop(void *ctx)
{
    struct process *process = ctx;

    process->stopping = !process->exiting;
    request_exit(process, MS_EXIT_OK);
}

static bool is_stopped(void *ctx)
{
    return ms_worker_stop_requested(((struct process *)ctx)->worker);
}

static void on_take_snapshot(void *ctx, const struct ms_control_take_snapshot *request)
{
    store_node_take_snapshot(((struct process *)ctx)->node, request);
}

static void on_snapshot_taken(void *ctx, const struct ms_control_snapshot_taken *taken, int fd)
{
    ms_worker_snapshot_taken(((struct process *)ctx)->worker, taken, fd);
}

static void on_snapshot_failed(void *ctx, uint64_t request, const struct ms_err *err)
{
    ms_worker_snapshot_failed(((struct process *)ctx)->worker, request, err);
}

static void on_protocol_violation(void *ctx, const struct ms_link_info *peer, const char *text)
{
    struct process *process = ctx;

    ms_log(MS_LOG_ERROR, "IPC protocol violation by worker",
           MS_F_STR("worker", ms_role_name((enum ms_role)peer->peer_role)),
           MS_F_STR("detail", text));
    ms_worker_report_peer(process->worker, peer, text);
}

/* ---- startup and shutdown ---- */

/*
 * Returns the exit code for a failed startup. On storaged's first start, a disk error is fatal to
 * the node. On a restart of storaged, a disk error makes the supervisor try again. So does a disk
 * that is too full for RocksDB to open existing data.
 */
static int startup_exit_code(int rc, const struct ms_worker *worker)
{
    const enum ms_worker_end previous_end = ms_worker_identity(worker)->previous_end;
    const struct ms_config *config = ms_worker_config(worker);
    const bool has_rocksdb_data =
        ms_worker_identity(worker)->data_was_used &&
        (config->storage == MS_STORAGE_ROCKSDB || config->raft_log == MS_RAFT_LOG_ROCKSDB);

    switch (rc) {
    case MS_ECORRUPT:
    case MS_EINVAL:
    case MS_ENOENT:
    case MS_EPERM:
    case MS_EUNAVAILABLE:
    case MS_EVERSION:
        return MS_EXIT_CANNOT_RUN;
    case MS_ENOSPC:
        return previous_end == MS_END_NONE && !has_rocksdb_data ? MS_EXIT_CANNOT_RUN
                                                                : MS_EXIT_NO_SPACE;
    case MS_EIO:
        return previous_end == MS_END_NONE ? MS_EXIT_CANNOT_RUN : MS_EXIT_DISK;
    default: /* any other error may be temporary, so a restart can help */
        return MS_EXIT_INTERNAL;
    }
}

/*
 * Maps the shared memory that holds struct apply_times. The supervisor keeps this memory, so a
 * restarted storaged normally reuses it. If the previous storaged crashed, this function creates
 * new memory instead, because a stray write may have corrupted the old contents.
 */
static int map_apply_times(struct process *process, struct ms_err *err)
{
    int fd = ms_worker_stored_fd(process->worker, MS_STORED_APPLY_TIMES);
    int rc;

    if (fd >= 0 && ms_worker_identity(process->worker)->previous_end != MS_END_CRASHED) {
        return ms_shm_map(fd, sizeof(struct apply_times), true, &process->apply_times, err);
    }
    MS_TRY(ms_shm_create("metastore-apply-times", sizeof(struct apply_times), "", 0, &fd, err));
    ms_worker_store_fd(process->worker, MS_STORED_APPLY_TIMES, fd);
    rc = ms_shm_map(fd, sizeof(struct apply_times), true, &process->apply_times, err);
    (void)close(fd);
    return rc;
}

/* Opens more and more of the storage read-only. `err` has the lack of space, and is not changed. */
static int create_read_only_node(const struct store_node_options *options, struct store_node **out,
                                 const struct ms_err *err)
{
    struct ms_err cause = *err;
    int rc = MS_ENOSPC;

    for (enum shortage_part part = options->config->storage == MS_STORAGE_ROCKSDB ? SHORTAGE_STATE
                                                                                  : SHORTAGE_LOG;
         part < SHORTAGE_PART_COUNT && rc == MS_ENOSPC; part++) {
        shortage_begin(part, cause.sys_errno);
        rc = store_node_create(options, out, &cause);
    }
    if (rc != MS_OK) {
        ms_log_err(MS_LOG_WARN, "cannot serve reads from the full disk", &cause);
        return MS_ENOSPC;
    }
    return MS_OK;
}

static int create_node(struct process *process, struct ms_err *err)
{
    const struct store_node_options options = {
        .config = ms_worker_config(process->worker),
        .previous_end = ms_worker_identity(process->worker)->previous_end,
        .data_was_used = ms_worker_identity(process->worker)->data_was_used,
        .data_id = ms_worker_identity(process->worker)->data_id,
        .run_id = ms_worker_identity(process->worker)->run_id,
        .page = ms_worker_status_page(process->worker),
        .metrics = ms_worker_metrics(process->worker),
        .apply_times = process->apply_times,
        .report_peer = on_protocol_violation,
        .is_stopped = is_stopped,
        .snapshot_events = {.taken = on_snapshot_taken,
                            .failed = on_snapshot_failed,
                            .ctx = process},
        .ctx = process,
    };
    struct ms_status_value *log_write_errno = &options.page->storaged.log_write_errno;
    int rc;

    /* The small writes of a start could succeed, and the same large one then fail again. */
    if (ms_status_get(log_write_errno) != 0) {
        shortage_begin(SHORTAGE_LOG, (int)ms_status_get(log_write_errno));
        ms_status_set(log_write_errno, 0);
    }
    rc = store_node_create(&options, &process->node, err);
    if (rc == MS_EIO || rc == MS_ECORRUPT) {
        ms_log_err(MS_LOG_WARN, "cannot open the storage; trying once more", err);
        rc = store_node_create(&options, &process->node, err);
    }
    /* The disk can fill up before the supervisor has marked the directory as used. */
    return rc == MS_ENOSPC && (options.data_was_used || options.previous_end != MS_END_NONE ||
                               node_dirs_may_exist(options.config, MS_NODE_FILE_LOG_MARK))
               ? create_read_only_node(&options, &process->node, err)
               : rc;
}

/* Starts all libuv handles. Returns a libuv status. */
static int watch(struct process *process)
{
    int rc = uv_poll_init(&process->loop, &process->control, ms_worker_fd(process->worker));

    if (rc == 0) {
        rc = uv_poll_init(&process->loop, &process->wake, store_node_fd(process->node));
    }
    if (rc == 0) {
        rc = uv_timer_init(&process->loop, &process->tick);
    }
    if (rc == 0) {
        rc = uv_idle_init(&process->loop, &process->busy);
    }
    if (rc != 0) {
        return rc;
    }
    process->control.data = process;
    process->wake.data = process;
    process->tick.data = process;
    process->busy.data = process;
    rc = uv_poll_start(&process->control, UV_READABLE, on_control);
    if (rc == 0) {
        rc = uv_poll_start(&process->wake, UV_READABLE, on_wake);
    }
    if (rc == 0) {
        rc = uv_timer_start(&process->tick, on_tick, STORE_NODE_TICK_MS, STORE_NODE_TICK_MS);
    }
    return rc;
}

static void close_handle(uv_handle_t *handle, void *ctx)
{
    (void)ctx;
    uv_close(handle, NULL);
}

/* Runs the event loop until the process must exit. */
static void run(struct process *process)
{
    const struct ms_worker_handlers handlers = {
        .on_link = on_link,
        .on_peer_down = on_peer_down,
        .on_reload = on_reload,
        .on_drain = on_drain,
        .on_take_snapshot = on_take_snapshot,
        .on_stop = on_stop,
    };
    int rc = watch(process);

    if (rc != 0) {
        struct ms_err err;

        (void)ms_err_set(&err, MS_EIO, -rc, "cannot register descriptors with the event loop");
        fail(process, MS_EXIT_INTERNAL, &err);
        return;
    }
    ms_worker_set_handlers(process->worker, &handlers, process);
    /*
     * Dispatch the control messages that arrived before the supervisor's GO message. They have
     * already been read from the control socket and queued in struct ms_worker, so polling the
     * socket would not report them.
     */
    ms_worker_dispatch(process->worker);
    ms_worker_ready(process->worker);
    run_node(process);
    if (!process->exiting) {
        (void)uv_run(&process->loop, UV_RUN_DEFAULT);
    }
}

/* Creates the node and runs it until the process must exit. Returns an error of the startup. */
static int start_and_run(struct process *process, struct ms_err *err)
{
    MS_TRY(map_apply_times(process, err));
    MS_TRY(create_node(process, err));
    run(process);
    return MS_OK;
}

int storaged_process_run(struct ms_worker *worker)
{
    struct process process = {.worker = worker, .exit_status = MS_EXIT_OK};
    struct ms_err err = {.status = MS_OK};
    int rc = uv_loop_init(&process.loop);

    if (rc != 0) {
        (void)ms_err_set(&err, MS_EIO, -rc, "cannot create the event loop");
        ms_log_err(MS_LOG_ERROR, "cannot start storaged", &err);
        return MS_EXIT_INTERNAL;
    }
    rc = start_and_run(&process, &err);
    if (rc != MS_OK) {
        ms_log_err(MS_LOG_ERROR, "cannot start storaged", &err);
        /* RocksDB reports some failed reads as corruption. */
        process.exit_status = startup_exit_code(err.sys_errno == EIO ? MS_EIO : rc, worker);
    }
    uv_walk(&process.loop, close_handle, NULL);
    /*
     * run the loop until all handles are closed; an earlier uv_stop() can make the first uv_run()
     * return too soon
     */
    do {
        (void)uv_run(&process.loop, UV_RUN_DEFAULT);
    } while (uv_loop_alive(&process.loop) != 0);
    (void)uv_loop_close(&process.loop);
    if (process.node != NULL && process.stopping) {
        store_node_stop(process.node);
    } else {
        store_node_destroy(process.node);
    }
    if (process.apply_times != NULL) {
        (void)munmap(process.apply_times, sizeof(struct apply_times));
    }
    return process.exit_status;
}
