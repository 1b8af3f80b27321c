/*
 * A forked process that runs the worker runtime, and the means to act as its supervisor.
 */
#ifndef METASTORE_TESTS_UNIT_COMMON_IPC_WORKER_FIXTURE_H
#define METASTORE_TESTS_UNIT_COMMON_IPC_WORKER_FIXTURE_H

#include <criterion/criterion.h>
#include <fcntl.h>
#include <poll.h>
#include <signal.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/socket.h>
#include <sys/wait.h>
#include <unistd.h>

#include "common/base/exit_codes.h"
#include "common/base/log.h"
#include "common/ipc/fds.h"
#include "common/ipc/worker.h"
#include "common/status/metrics.h"

#define CAPACITY   4096u
#define TIMEOUT_MS 20000

/* Exit code of the forked worker when one of its checks fails. */
#define EXIT_WRONG 99

struct worker_fixture {
    int fd; /* the supervisor's end of the control channel */
    pid_t pid;
};

/* Records the events that the handlers received. */
struct seen {
    struct ms_worker *worker;
    struct ms_link link;
    int links;
    int listeners;
    int peers_down;
    int reloads;
    bool stopped;
};

/* ---- the worker's side --------------------------------------------------------------------- */

static inline void expect(bool condition)
{
    if (!condition) {
        _exit(EXIT_WRONG);
    }
}

static inline void on_link(void *ctx, struct ms_link *link)
{
    struct seen *seen = ctx;

    expect(ms_link_is_open(link));
    ms_link_fini(&seen->link);
    seen->link = *link;
    seen->links++;
}

static inline void on_listener(void *ctx, const struct ms_control_listener *listener, int fd)
{
    struct seen *seen = ctx;

    expect(listener->kind == MS_LISTENER_PEER);
    expect(close(fd) == 0);
    seen->listeners++;
}

static inline void on_peer_down(void *ctx, const struct ms_control_peer_down *down)
{
    struct seen *seen = ctx;

    expect(down->role == MS_ROLE_STORAGED && down->end == MS_END_KILLED);
    seen->peers_down++;
}

/* Accepts the first reload and rejects the second. */
static inline int on_reload(void *ctx, const struct ms_config *config, struct ms_err *err)
{
    struct seen *seen = ctx;

    expect(config->request_timeout_ms == 4321);
    expect(ms_worker_config(seen->worker) == config);
    expect(ms_log_get_level() == MS_LOG_ERROR);
    seen->reloads++;
    return seen->reloads == 1 ? MS_OK : ms_err_set(err, MS_EINVAL, 0, "of no use");
}

static inline void on_drain(void *ctx)
{
    struct seen *seen = ctx;

    ms_worker_drained(seen->worker);
}

static inline void on_stop(void *ctx)
{
    struct seen *seen = ctx;

    seen->stopped = true;
}

static inline void on_read_index(void *ctx, const struct ms_read_index *request)
{
    struct seen *seen = ctx;
    const struct ms_read_ready ready = {.request = request->request, .index = 12};

    expect(request->deadline_ns == 77);
    ms_worker_respond_read_index(seen->worker, &ready);
}

/*
 * Responds to the first snapshot request with a pipe that contains "snap", and to the second
 * request with a failure.
 */
static inline void on_take_snapshot(void *ctx, const struct ms_control_take_snapshot *request)
{
    struct ms_control_snapshot_taken taken = {.request = request->request, .size_bytes = 4};
    struct seen *seen = ctx;
    struct ms_err err;
    int fds[2];

    expect(request->min_index == 5);
    expect(pipe2(fds, O_CLOEXEC) == 0 && write(fds[1], "snap", 4) == 4);
    ms_worker_snapshot_taken(seen->worker, &taken, fds[0]);
    expect(close(fds[0]) == 0 && close(fds[1]) == 0);
    (void)ms_err_set(&err, MS_ENOSPC, 0, "no space");
    ms_worker_snapshot_failed(seen->worker, request->request + 1, &err);
}

static const struct ms_worker_handlers all_handlers = {
    .on_link = on_link,
    .on_listener = on_listener,
    .on_peer_down = on_peer_down,
    .on_reload = on_reload,
    .on_drain = on_drain,
    .on_read_index = on_read_index,
    .on_take_snapshot = on_take_snapshot,
    .on_stop = on_stop,
};

static inline void wait_readable(int fd)
{
    struct pollfd wait = {.fd = fd, .events = POLLIN};

    expect(poll(&wait, 1, TIMEOUT_MS) == 1);
}

/* Dispatches control messages until STOP arrives. */
static inline void run_until_stopped(struct seen *seen)
{
    ms_worker_dispatch(seen->worker);
    while (!seen->stopped) {
        wait_readable(ms_worker_fd(seen->worker));
        ms_worker_dispatch(seen->worker);
    }
    ms_link_fini(&seen->link);
    ms_worker_destroy(seen->worker);
}

static inline void create_worker(struct seen *seen)
{
    struct ms_err err;

    memset(seen, 0, sizeof(*seen));
    ms_link_init_closed(&seen->link);
    expect(ms_worker_create(MS_ROLE_RAFTD, &seen->worker, &err) == MS_OK);
    ms_worker_set_handlers(seen->worker, &all_handlers, seen);
}

/*
 * A worker that handles every message but does not check how many messages of each type it
 * received.
 */
static inline void basic_worker(void)
{
    struct seen seen;

    create_worker(&seen);
    ms_worker_ready(seen.worker);
    run_until_stopped(&seen);
}

/* ---- the supervisor's side ----------------------------------------------------------------- */

static inline void fork_worker(struct worker_fixture *f, void (*body)(void))
{
    struct ms_err err;
    int fds[2];

    cr_assert_eq(ms_control_pair(fds, &err), MS_OK, "%s", err.text);
    f->pid = fork();
    cr_assert_geq(f->pid, 0);
    if (f->pid == 0) {
        /*
         * Duplicate the descriptor to a higher number first, because either end of the socket pair
         * might already have the number MS_FD_CONTROL.
         */
        int own = fcntl(fds[1], F_DUPFD_CLOEXEC, MS_FD_CONTROL + 1);

        (void)close(fds[0]);
        (void)close(fds[1]);
        expect(dup2(own, MS_FD_CONTROL) == MS_FD_CONTROL);
        expect(close(own) == 0);
        body();
        _exit(MS_EXIT_OK);
    }
    (void)close(fds[1]);
    f->fd = fds[0];
}

static inline void send_message(struct worker_fixture *f, enum ms_control_type type,
                                const void *payload, const int *fds)
{
    struct ms_err err;

    cr_assert_eq(ms_control_send(f->fd, type, payload, fds, &err), MS_OK, "%s", err.text);
}

static inline void send_plain(struct worker_fixture *f, enum ms_control_type type)
{
    const struct ms_control_empty nothing = {0};

    send_message(f, type, &nothing, NULL);
}

/*
 * Waits for the next control message. The caller owns any file descriptors attached to the message.
 */
static inline void await_message(struct worker_fixture *f, struct ms_control_message *message)
{
    struct pollfd wait = {.fd = f->fd, .events = POLLIN};
    struct ms_err err;

    cr_assert_eq(poll(&wait, 1, TIMEOUT_MS), 1, "no message");
    cr_assert_eq(ms_control_receive(f->fd, false, message, &err), MS_OK, "%s", err.text);
}

/* Waits for the next message, asserts its type, and returns its payload. */
static inline const void *await(struct worker_fixture *f, enum ms_control_type type)
{
    static struct ms_control_message message;

    await_message(f, &message);
    cr_assert_eq(message.type, type, "%s instead of %s", ms_control_name(message.type),
                 ms_control_name(type));
    return message.payload;
}

static inline void assert_exits(struct worker_fixture *f, int exit_status)
{
    int status;

    cr_assert_eq(waitpid(f->pid, &status, 0), f->pid);
    cr_assert(WIFEXITED(status), "wait status %x", (unsigned)status);
    cr_assert_eq(WEXITSTATUS(status), exit_status, "exit status %d", WEXITSTATUS(status));
    (void)close(f->fd);
}

static inline void send_welcome(struct worker_fixture *f)
{
    static struct ms_control_welcome welcome = {
        .protocol = MS_CONTROL_PROTOCOL,
        .role = MS_ROLE_RAFTD,
        .previous_end = MS_END_KILLED,
        .generation = 8,
        .incarnation_id = 0x1234,
        .data_id = 0xda7a,
        .data_was_used = 1,
        .config = {.log_level = MS_LOG_WARN, .request_timeout_ms = 1234},
    };

    send_message(f, MS_CONTROL_WELCOME, &welcome, NULL);
}

static inline void send_pages(struct worker_fixture *f)
{
    const struct ms_control_empty nothing = {0};
    struct ms_metrics_page *metrics_page;
    struct ms_status_page *status_page;
    int fds[MS_ROLE_COUNT];

    cr_assert_eq(ms_status_page_create(MS_ROLE_SUPERVISOR, fds, &status_page, NULL), MS_OK);
    send_message(f, MS_CONTROL_STATUS_PAGE, &nothing, fds);
    ms_role_page_close(fds);
    ms_status_page_unmap(status_page);
    cr_assert_eq(ms_metrics_page_create(fds, &metrics_page, NULL), MS_OK);
    send_message(f, MS_CONTROL_METRICS_PAGE, &nothing, fds);
    ms_role_page_close(fds);
    ms_metrics_page_unmap(metrics_page);
}

static inline void send_link(struct worker_fixture *f)
{
    const struct ms_link_info info = {
        .kind = MS_LINK_RAFT_LOG, .peer_role = MS_ROLE_STORAGED, .generation = 5};
    int left[MS_LINK_FD_COUNT];
    int right[MS_LINK_FD_COUNT];

    cr_assert_eq(ms_link_create(&info, CAPACITY, left, right, NULL), MS_OK);
    send_message(f, MS_CONTROL_LINK, &info, left);
    for (size_t i = 0; i < MS_LINK_FD_COUNT; i++) {
        (void)close(left[i]);
        (void)close(right[i]);
    }
}

static inline void send_listener(struct worker_fixture *f)
{
    const struct ms_control_listener listener = {.kind = MS_LISTENER_PEER};
    int fd = dup(STDERR_FILENO); /* any descriptor will do */

    send_message(f, MS_CONTROL_LISTENER, &listener, &fd);
    (void)close(fd);
}

static inline void send_start(struct worker_fixture *f)
{
    (void)await(f, MS_CONTROL_HELLO);
    send_welcome(f);
    send_pages(f);
    send_plain(f, MS_CONTROL_GO);
}

#endif
