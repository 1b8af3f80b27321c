/*
 * State of the supervisor. Only the files in supervisor/node/ may include this header.
 */
#ifndef METASTORE_SUPERVISOR_NODE_PRIVATE_H
#define METASTORE_SUPERVISOR_NODE_PRIVATE_H

#include <stdint.h>
#include <uv.h>

#include "common/base/exit_codes.h"
#include "common/status/metrics.h"
#include "common/status/status_page.h"
#include "supervisor/admin/admin.h"
#include "supervisor/audit/log.h"
#include "supervisor/backup/schedule.h"
#include "supervisor/datadir/datadir.h"
#include "supervisor/datadir/in_use_marker.h"
#include "supervisor/events/recorder.h"
#include "supervisor/listen/certificates.h"
#include "supervisor/listen/listeners.h"
#include "supervisor/node/reload.h"
#include "supervisor/node/supervisor.h"
#include "supervisor/node/token_file.h"
#include "supervisor/start/context.h"
#include "supervisor/start/privileges.h"
#include "supervisor/worker/control.h"
#include "supervisor/worker/links.h"
#include "supervisor/worker/restart_policy.h"
#include "supervisor/worker/table.h"

/*
 * Time limit for a worker's startup. The timer restarts whenever the worker is seen to have used
 * CPU time.
 */
#define START_DEADLINE_MS 120000

/*
 * States of the node, and their transitions.
 *
 *   NODE_STARTING  Workers were started, but have not yet all been ready at the same time.
 *                    -> NODE_SERVING (all workers are RUNNING), NODE_STOPPING
 *   NODE_SERVING   Readiness was reported to the service manager. Workers may still restart.
 *                    -> NODE_STOPPING (signal, admin `stop`, removal from the cluster, a worker
 *                       that cannot run, or the restart limit)
 *   NODE_STOPPING  Workers are being stopped, one shutdown phase at a time.
 *                    -> NODE_STOPPED (no worker process is left)
 *   NODE_STOPPED   The event loop exits.
 */
enum node_state {
    NODE_STARTING,
    NODE_SERVING,
    NODE_STOPPING,
    NODE_STOPPED,
};

struct supervisor {
    const struct supervisor_options *options;
    struct ms_config config;
    uint64_t run_id; /* See struct ms_control_welcome. 0 until the first worker is started. */
    enum node_state state;
    /* Exit status of the supervisor. It is MS_EXIT_OK unless the node has failed. */
    enum ms_exit exit_status;

    uv_loop_t loop;
    struct ms_instant stop_signal_at; /* Time of the first SIGTERM or SIGINT, or 0. */
    /* Last time at which raftd was seen running, or at which no stop was waiting for it. */
    struct ms_instant raftd_seen_at;
    uv_signal_t on_term;
    uv_signal_t on_int;
    uv_signal_t on_hup;
    uv_signal_t on_chld;
    /* No-op work item that starts libuv's thread pool. See start_threads(). */
    uv_work_t first_work;
    uv_timer_t liveness_timer;
    uv_timer_t watchdog_timer;
    uv_timer_t late_sockets_timer;
    uv_timer_t announce_timer;
    uv_timer_t membership_timer;

    int program_fd;
    struct privileges_user user;
    struct datadir datadir;
    struct certificates api_certificates;
    struct certificates peer_certificates; /* Includes the cluster keys. */
    struct listeners listeners;
    int status_fds[MS_ROLE_COUNT];  /* Valid if status_page is not NULL. */
    int metrics_fds[MS_ROLE_COUNT]; /* Valid if metrics_page is not NULL. */
    struct ms_status_page *status_page;
    struct ms_raft_status last_status; /* Last consistent copy of the status page. */
    struct ms_metrics_page *metrics_page;
    struct ms_metrics *metrics;
    uint64_t cpu_ns; /* The CPU time of all processes that the metrics show. */
    struct admin *admin;
    struct backup_schedule *backups;
    struct event_recorder *events;
    struct token_file *tokens;
    struct ms_control_token_page token_secrets;
    struct audit_log *audit_log; /* NULL without --audit-log. */
    /* Last time that authentication was seen to be enabled. Initially the node's start time. */
    struct ms_instant auth_seen_at;
    /* The warnings of exposure.c that currently apply. */
    bool are_peers_unprotected;
    bool is_api_unprotected;
    bool is_api_cleartext;
    bool is_list_invalid; /* True while --initial-cluster names a file that cannot be used. */

    struct worker_table workers;
    struct links links;
    struct restart_window window;
    struct reload reload;
    struct in_use_marker in_use_marker;
    struct ms_instant last_tick; /* Time when the liveness timer last fired. */
    /* Whether the service manager has yet to be sent READY=1, and the current status line. */
    bool ready_pending;
    bool status_pending;

    /* The following fields are used in NODE_STOPPING. */
    unsigned stop_phase; /* Current shutdown phase. */
    /*
     * True after a second stop signal. The shutdown deadlines of all workers then expire
     * immediately.
     */
    bool stop_forced;
    /*
     * True if the node, once its workers have stopped, waits to be added to the cluster again
     * instead of exiting. Set when a node with --auto-membership is removed. A stop request clears
     * it.
     */
    bool waits_after_stop;
};

/* Returns the parts of the supervisor that the steps in supervisor/start/ use. */
static inline struct start_context start_context_of(struct supervisor *s)
{
    return (struct start_context){&s->config, &s->datadir, s->program_fd};
}

/* ---- admin_actions.c ------------------------------------------------------------------------- */

/* The callbacks for admin_create(). Their context is the supervisor. */
extern const struct admin_actions admin_actions;

/* ---- lifecycle.c ----------------------------------------------------------------------------- */

/* Initializes the timers of all workers. Call once, before any other lifecycle function. */
void lifecycle_init(struct supervisor *s);

/*
 * Starts a worker that is in state WAITING. A failure to start is treated as a crash, and the start
 * is retried.
 */
void lifecycle_start(struct supervisor *s, struct worker *worker);

/* Reaps all children that have exited, including orphans, and handles each worker exit. */
void lifecycle_reap(struct supervisor *s);

/* ---- control_messages.c ---------------------------------------------------------------------- */

/* Receives and handles a bounded number of control messages from the worker. */
void control_messages_receive(struct supervisor *s, struct worker *worker);

/* ---- exposure.c ---- */

/*
 * Checks whether other machines can reach the client or peer port without TLS or authentication,
 * and reports the result in warnings and gauges. Call it at startup, and then periodically.
 */
void exposure_check(struct supervisor *s);

/* ---- late_sockets.c ---- */

#define LATE_SOCKETS_CHECK_MS 50

/*
 * Decides which client sockets must wait. Needs the status page, and no worker may run yet. Returns
 * MS_EIO if the data directory cannot be examined.
 */
int late_sockets_init(struct supervisor *s, struct ms_err *err);

/* The callback of late_sockets_timer. Stops the timer once all client sockets serve. */
void late_sockets_check(uv_timer_t *timer);

/* ---- health.c -------------------------------------------------------------------------------- */

/*
 * Pings the workers, and replaces any worker that has not responded within the liveness deadline.
 * The liveness timer calls this function.
 */
void health_check(struct supervisor *s);
/* Returns true if the worker is in a state in which it must respond to pings. */
bool health_is_pinged(const struct worker *worker);
/* Returns the interval at which health_check() must be called. */
uint64_t health_interval_ms(const struct supervisor *s);
/* Handles a worker's PONG, which shows that the worker does not hang. */
void health_on_pong(const struct supervisor *s, struct worker *worker, uint64_t seq);

/* Updates the metrics for the memory and the file descriptors of the node's processes. */
void health_measure(struct supervisor *s);

/*
 * Returns false if any running worker has left a ping without a response for longer than the
 * liveness deadline. Otherwise returns true.
 */
bool health_is_good(const struct supervisor *s);

/* ---- events.c ---- */

/* Records the node's start, and whether its previous stop was clean. */
void node_events_started(const struct supervisor *s);

/* Records that the node has begun to stop. */
void node_events_stopping(const struct supervisor *s, const char *reason);

/* Records that all workers have exited. */
void node_events_stopped(const struct supervisor *s);

/*
 * Records a worker's exit in the event history, unless the worker was asked to stop. Call this
 * function before worker->pid is cleared.
 */
void node_events_worker_exited(const struct worker *worker, const struct death_inputs *inputs,
                               const struct death *death);

/* ---- stop.c ---------------------------------------------------------------------------------- */

/*
 * Stops the node with exit status 0. Called when raftd reports that the node was removed from the
 * cluster. With --auto-membership, the node then waits to be added again, instead of exiting.
 */
void stop_removed(struct supervisor *s);

/*
 * Begins shutting down the node. If shutdown has already begun, the only effect is that a failure
 * in `exit_status` replaces an earlier MS_EXIT_OK.
 */
void stop_begin(struct supervisor *s, enum ms_exit exit_status, const char *reason);

/* Asks the service manager to allow the time that a shutdown can take, if it begins now. */
void stop_extend_timeout(const struct supervisor *s);

/* Makes all deadlines of the current shutdown expire immediately. */
void stop_force(struct supervisor *s);

/* Returns true if the given worker would be allowed to restart if it died now. */
bool stop_permits_restart(const struct supervisor *s, const struct worker *worker);

/*
 * Advances to the next shutdown phase once all workers of the current phase are STOPPED. Stops the
 * event loop after the last phase.
 */
void stop_advance(struct supervisor *s);

/*
 * Handles DRAINED, by which a worker reports that it has finished its accepted requests. Sends STOP
 * to that worker.
 */
void stop_drained(struct supervisor *s, struct worker *worker);

/* ---- service_status.c ------------------------------------------------------------------------ */

/*
 * Updates the service manager after a worker became ready or died. Reports readiness the first time
 * that all workers are running.
 */
void service_status_workers_changed(struct supervisor *s);

/* Reports readiness to the service manager, as soon as its socket has space. */
void service_status_ready(struct supervisor *s);

/*
 * Sends the pending notifications. They stay pending while the service manager's socket is full, so
 * the liveness timer calls this function too.
 */
void service_status_send_pending(struct supervisor *s);

/* Returns true if the node is part of a working cluster, and has applied its committed entries. */
bool service_status_has_caught_up(const struct ms_status_page *page);

#define ANNOUNCE_CHECK_MS 20

/* The callback of announce_timer. Logs etcd's readiness message once, because scripts await it. */
void service_status_announce(uv_timer_t *timer);

/* Logs a warning if rc, the result of a notify function, is not MS_OK. */
void service_status_log_failure(int rc, const struct ms_err *err);

#endif
