/*
 * Receives and handles the messages that workers send on their control sockets.
 *
 * The supervisor does not trust workers, and kills and restarts any worker that sends an invalid
 * message. A message must fit the worker's role and state. A worker may report a protocol violation
 * by another worker only if the two share an IPC link.
 */
#include <string.h>
#include <unistd.h>

#include "common/base/clock.h"
#include "common/base/log.h"
#include "common/ipc/control.h"
#include "common/os/file.h"
#include "supervisor/datadir/joined.h"
#include "supervisor/datadir/succession.h"
#include "supervisor/node/private.h"
#include "supervisor/worker/blocked_calls.h"

/* Maximum number of messages read from one worker in one call to control_messages_receive(). */
#define CONTROL_BATCH 64

static void on_protocol_error(struct worker *worker, const char *what)
{
    ms_log(MS_LOG_ERROR, "control protocol violation by worker", MS_F_STR("worker", worker->name),
           MS_F_STR("error", what));
    worker_replace(worker, KILL_PROTOCOL);
}

static void on_hello(struct worker *worker, const void *payload)
{
    struct ms_control_hello hello;

    memcpy(&hello, payload, sizeof(hello));
    if (hello.protocol != MS_CONTROL_PROTOCOL || hello.role != (uint32_t)worker->role->role ||
        hello.pid != (uint64_t)worker->pid) {
        on_protocol_error(worker, "HELLO has the wrong protocol version, role or pid");
    }
}

static void on_sandboxed(struct supervisor *s, struct worker *worker, int listener)
{
    struct ms_err err = {0};

    if (worker->blocked_calls != NULL || worker->ready_at.ns != 0) {
        (void)close(listener);
        on_protocol_error(worker, "SANDBOXED must be sent only once, and before READY");
    } else if (blocked_calls_create_take(&s->loop, worker, s->metrics_page, listener,
                                         &worker->blocked_calls, &err) != MS_OK) {
        ms_log_err(MS_LOG_WARN, "blocked system calls will not be reported", &err);
    }
}

static void on_ready(struct supervisor *s, struct worker *worker)
{
    switch (worker->state) {
    case WORKER_STARTING:
        break;
    /*
     * Ignore READY from a stopping worker. The message is not an error, because the supervisor may
     * have sent STOP while the worker was still starting.
     */
    case WORKER_STOPPING:
        return;
    case WORKER_WAITING:
    case WORKER_RUNNING:
    case WORKER_DRAINING:
    case WORKER_STOPPED:
        on_protocol_error(worker, "unexpected READY from a worker that is not starting");
        return;
    }
    worker->state = WORKER_RUNNING;
    worker->ready_at = ms_clock_now();
    health_measure(s);
    if (worker->lost_at.ns != 0) {
        ms_metrics_add(s->metrics, worker->role->downtime_metric,
                       ms_clock_elapsed_ns(worker->lost_at, worker->ready_at));
    }
    if (!worker->terminating) {
        (void)uv_timer_stop(&worker->timer);
    }
    ms_log(MS_LOG_INFO, "worker ready", MS_F_STR("worker", worker->name),
           MS_F_I64("pid", worker->pid),
           MS_F_U64("start_ms", ms_clock_elapsed_ms(worker->started_at, worker->ready_at)));
    service_status_workers_changed(s);
}

static void on_peer_corrupt(struct supervisor *s, struct worker *reporter, const void *payload)
{
    struct ms_control_peer_corrupt report;
    struct worker *offender;

    memcpy(&report, payload, sizeof(report));
    report.text[sizeof(report.text) - 1] = '\0';
    offender = worker_table_by_role(&s->workers, report.role, report.instance);
    if (offender == NULL || !worker_table_linked(offender->role->role, reporter->role->role)) {
        on_protocol_error(
            reporter,
            "the PEER_CORRUPT message accuses a worker that has no IPC link to the sender");
        return;
    }
    ms_log(MS_LOG_ERROR, "IPC protocol violation by worker", MS_F_STR("worker", offender->name),
           MS_F_STR("reporter", reporter->name), MS_F_STR("error", report.text));
    worker_replace(offender, KILL_PROTOCOL);
}

static void on_member_response(struct supervisor *s, struct worker *worker, const void *payload)
{
    struct ms_control_member_response response;

    if (worker->role->role != MS_ROLE_RAFTD) {
        on_protocol_error(worker, "only raftd may send a membership response");
        return;
    }
    memcpy(&response, payload, sizeof(response));
    response.text[sizeof(response.text) - 1] = '\0';
    admin_on_member_response(s->admin, &response);
}

static void on_read_ready(struct supervisor *s, struct worker *worker, const void *payload)
{
    struct ms_read_ready response;

    if (worker->role->role != MS_ROLE_RAFTD) {
        on_protocol_error(worker, "received READ_READY from a worker other than raftd");
        return;
    }
    memcpy(&response, payload, sizeof(response));
    admin_on_read_ready(s->admin, &response);
}

static void on_snapshot_taken(struct supervisor *s, struct worker *worker, const void *payload,
                              int fd)
{
    struct ms_control_snapshot_taken taken;

    if (worker->role->role != MS_ROLE_STORAGED) {
        (void)close(fd);
        on_protocol_error(worker, "only storaged may send SNAPSHOT_TAKEN");
        return;
    }
    memcpy(&taken, payload, sizeof(taken));
    admin_on_snapshot_taken(s->admin, &taken, fd);
}

static void on_snapshot_failed(struct supervisor *s, struct worker *worker, const void *payload)
{
    struct ms_control_snapshot_failed failed;

    if (worker->role->role != MS_ROLE_STORAGED) {
        on_protocol_error(worker, "only storaged may send SNAPSHOT_FAILED");
        return;
    }
    memcpy(&failed, payload, sizeof(failed));
    failed.text[sizeof(failed.text) - 1] = '\0';
    admin_on_snapshot_failed(s->admin, &failed);
}

static void on_root_reset(struct supervisor *s, struct worker *worker, const void *payload)
{
    struct ms_control_root_reset response;

    if (worker->role->role != MS_ROLE_APID) {
        on_protocol_error(worker, "only apid may send ROOT_RESET");
        return;
    }
    memcpy(&response, payload, sizeof(response));
    admin_on_root_reset(s->admin, &response);
}

static void on_joined(const struct supervisor *s, struct worker *worker, const void *payload)
{
    struct ms_control_joined joined;
    struct ms_err err;

    if (worker->role->role != MS_ROLE_RAFTD) {
        on_protocol_error(worker, "only raftd may send JOINED");
        return;
    }
    memcpy(&joined, payload, sizeof(joined));
    if (joined_write(&s->datadir, s->config.node_dir, joined.index, &err) != MS_OK) {
        ms_log_err(MS_LOG_WARN, "cannot record that this node has joined", &err);
    }
}

static void on_superseded(const struct supervisor *s, struct worker *worker)
{
    const node_id member = ms_status_get(&s->status_page->raftd.superseded_at);
    struct ms_err err;

    if (worker->role->role != MS_ROLE_RAFTD) {
        on_protocol_error(worker, "only raftd may send SUPERSEDED");
        return;
    }
    ms_status_set(&s->status_page->supervisor.superseded_at, member);
    if (superseded_write(s->config.node_dir, member, &err) != MS_OK) {
        ms_log_err(MS_LOG_ERROR, "cannot record whether this cluster was replaced", &err);
    }
}

static void on_removed(struct supervisor *s, struct worker *worker)
{
    if (worker->role->role != MS_ROLE_RAFTD) {
        on_protocol_error(worker, "only raftd may send REMOVED");
        return;
    }
    stop_removed(s);
}

static void on_reloaded(struct supervisor *s, struct worker *worker, const void *payload)
{
    struct ms_control_reloaded response;

    memcpy(&response, payload, sizeof(response));
    response.text[sizeof(response.text) - 1] = '\0';
    reload_on_response(s, worker, &response);
}

static void on_store_fd(struct worker *worker, const void *payload, int fd)
{
    struct ms_control_stored_fd stored;

    memcpy(&stored, payload, sizeof(stored));
    if (stored.kind >= MS_STORED_COUNT) {
        ms_file_close(fd);
        on_protocol_error(worker, "STORE_FD message has an unknown kind of descriptor");
        return;
    }
    ms_file_close(worker->stored_fds[stored.kind]);
    worker->stored_fds[stored.kind] = fd;
}

static void on_event(struct supervisor *s, struct worker *worker, const void *payload)
{
    struct ms_node_event event;

    memcpy(&event, payload, sizeof(event));
    if (!event_history_permits(worker->role->role, &event)) {
        on_protocol_error(worker, "EVENT is invalid, or has a kind that belongs to another role");
        return;
    }
    event_recorder_add(s->events, &event);
}

static void on_message(struct supervisor *s, struct worker *worker,
                       const struct ms_control_message *message)
{
    struct ms_control_ping pong;

    switch (message->type) {
    case MS_CONTROL_HELLO:
        on_hello(worker, message->payload);
        break;
    case MS_CONTROL_SANDBOXED:
        on_sandboxed(s, worker, message->fds[0]);
        break;
    case MS_CONTROL_READY:
        on_ready(s, worker);
        break;
    case MS_CONTROL_PONG:
        memcpy(&pong, message->payload, sizeof(pong));
        health_on_pong(s, worker, pong.seq);
        break;
    case MS_CONTROL_DRAINED:
        stop_drained(s, worker);
        break;
    case MS_CONTROL_PEER_CORRUPT:
        on_peer_corrupt(s, worker, message->payload);
        break;
    case MS_CONTROL_MEMBER_RESPONSE:
        on_member_response(s, worker, message->payload);
        break;
    case MS_CONTROL_ROOT_RESET:
        on_root_reset(s, worker, message->payload);
        break;
    case MS_CONTROL_JOINED:
        on_joined(s, worker, message->payload);
        break;
    case MS_CONTROL_SUPERSEDED:
        on_superseded(s, worker);
        break;
    case MS_CONTROL_REMOVED:
        on_removed(s, worker);
        break;
    case MS_CONTROL_RELOADED:
        on_reloaded(s, worker, message->payload);
        break;
    case MS_CONTROL_READ_READY:
        on_read_ready(s, worker, message->payload);
        break;
    case MS_CONTROL_SNAPSHOT_TAKEN:
        on_snapshot_taken(s, worker, message->payload, message->fds[0]);
        break;
    case MS_CONTROL_SNAPSHOT_FAILED:
        on_snapshot_failed(s, worker, message->payload);
        break;
    case MS_CONTROL_STORE_FD:
        on_store_fd(worker, message->payload, message->fds[0]);
        break;
    case MS_CONTROL_EVENT:
        on_event(s, worker, message->payload);
        break;
    case MS_CONTROL_WELCOME:
    case MS_CONTROL_STATUS_PAGE:
    case MS_CONTROL_METRICS_PAGE:
    case MS_CONTROL_EVENT_PAGE:
    case MS_CONTROL_TOKEN_PAGE:
    case MS_CONTROL_LISTENER:
    case MS_CONTROL_LINK:
    case MS_CONTROL_GO:
    case MS_CONTROL_PEER_DOWN:
    case MS_CONTROL_PING:
    case MS_CONTROL_LOG_LEVEL:
    case MS_CONTROL_RELOAD:
    case MS_CONTROL_DRAIN:
    case MS_CONTROL_STOP:
    case MS_CONTROL_MEMBER_REQUEST:
    case MS_CONTROL_READ_INDEX:
    case MS_CONTROL_TAKE_SNAPSHOT:
    case MS_CONTROL_AUDIT_SOCKET:
    case MS_CONTROL_RESET_ROOT:
    case MS_CONTROL_STORED_FD:
    case MS_CONTROL_TLS_BUNDLE:
        /*
         * Not reached. Only the supervisor may send these message types, so ms_control_receive()
         * rejects them if they come from a worker.
         */
        break;
    }
}

void control_messages_receive(struct supervisor *s, struct worker *worker)
{
    struct ms_control_message message;
    struct ms_err err = {0};
    bool reset_seen = false;

    for (int i = 0; i < CONTROL_BATCH; i++) {
        int rc = ms_control_receive(worker->control_fd, false, &message, &err);

        if (rc == MS_OK) {
            on_message(s, worker, &message);
            continue;
        }
        if (rc == MS_EAGAIN) {
            return;
        }
        if (rc == MS_EPEER && !reset_seen) {
            /*
             * Keep reading after the first connection reset. If the worker died with unread
             * messages, the kernel reports a reset, but only once. Later reads still return the
             * messages that the worker sent before it died.
             */
            reset_seen = true;
            continue;
        }
        /*
         * End of file or a fatal error. Stop polling, or the event loop would spin. A worker that
         * closed its socket but is still running will fail to respond to the next ping and be
         * replaced.
         */
        worker_stop_listening(worker);
        if (rc != MS_EPEER) {
            on_protocol_error(worker, err.text);
        }
        return;
    }
}
