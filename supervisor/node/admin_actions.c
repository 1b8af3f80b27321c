/*
 * Executes the commands that arrive on the admin socket.
 */
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "common/base/clock.h"
#include "common/base/log.h"
#include "common/status/cluster_status.h"
#include "supervisor/node/private.h"

static void send_to_all(struct supervisor *s, enum ms_control_type type, const void *payload)
{
    for (size_t i = 0; i < s->workers.count; i++) {
        if (worker_is_alive(&s->workers.workers[i])) {
            worker_send(&s->workers.workers[i], type, payload, NULL);
        }
    }
}

static int do_reload(void *ctx, struct ms_err *err)
{
    return reload_begin(ctx, err);
}

static void do_set_log_level(void *ctx, enum ms_log_level level)
{
    struct supervisor *s = ctx;
    struct ms_control_log_level message = {.level = (uint32_t)level};

    /*
     * Store the log level in the configuration, so that workers that start later use this level
     * too.
     */
    s->config.log_level = (uint32_t)level;
    ms_log_set_level(level);
    send_to_all(s, MS_CONTROL_LOG_LEVEL, &message);
}

static int do_restart(void *ctx, const char *name, struct ms_err *err)
{
    struct supervisor *s = ctx;
    struct worker *worker = worker_table_by_name(&s->workers, name);

    if (worker == NULL) {
        return ms_err_set(err, MS_ENOENT, 0,
                          "unknown worker \"%.64s\"; run \"workers\" to list them", name);
    }
    if (s->state >= NODE_STOPPING) {
        return ms_err_set(err, MS_EBUSY, 0, "the node is stopping");
    }
    ms_log(MS_LOG_INFO, "restarting worker on admin request", MS_F_STR("worker", worker->name));
    if (worker_is_alive(worker)) {
        worker_replace(worker, KILL_ADMIN);
    } else {
        /* The worker is waiting to be restarted, so skip the rest of its restart delay. */
        (void)uv_timer_stop(&worker->timer);
        lifecycle_start(s, worker);
    }
    return MS_OK;
}

static const struct ms_event_page *do_get_events(void *ctx)
{
    return event_recorder_history(((const struct supervisor *)ctx)->events)->page;
}

static void do_stop(void *ctx)
{
    stop_begin(ctx, MS_EXIT_OK, "admin socket");
}

static int do_get_status(void *ctx, struct v3_arena *arena, struct admin_status *out,
                         struct ms_err *err)
{
    struct supervisor *s = ctx;
    const struct worker *raftd = worker_table_by_role(&s->workers, MS_ROLE_RAFTD, 0);
    const struct ms_instant now = ms_clock_now();
    struct ms_node_status node = {.id = s->config.id,
                                  .storage = s->config.storage,
                                  .now = now,
                                  .is_raftd_down = raftd == NULL || !worker_is_alive(raftd)};

    /* If the page is unreadable, last_status keeps the last consistent copy. */
    (void)ms_status_page_read(s->status_page, true, &s->last_status);
    node.raft = s->last_status;
    ms_node_status_read(&node, s->status_page);
    if (ms_cluster_status_build(&node, arena, &out->cluster) != MS_OK) {
        return ms_err_set(err, MS_ENOMEM, 0, "out of memory while collecting the status");
    }
    out->client_urls = s->listeners.api.urls;
    out->peer_urls = s->listeners.peer.urls;
    out->metrics_urls = s->listeners.metrics.urls;
    out->worker_count = s->workers.count;
    for (size_t i = 0; i < s->workers.count; i++) {
        const struct worker *worker = &s->workers.workers[i];
        struct admin_worker *row = &out->workers[i];

        memcpy(row->name, worker->name, sizeof(row->name));
        row->state = worker_state_name(worker);
        row->pid = worker->pid;
        row->last_pid = worker->last_pid;
        row->restarts = worker->generation > 1 ? worker->generation - 1 : 0;
        if (worker_is_alive(worker)) {
            row->uptime_ms = ms_clock_elapsed_ms(worker->started_at, now);
            if (worker->role->role == MS_ROLE_APID) {
                row->watches = ms_status_get(&s->status_page->apids[worker->instance].watches);
            }
        }
    }
    return MS_OK;
}

/*
 * Sets the request's deadline and forwards the admin request to the worker with the given role.
 * deadline_ns points to the deadline field of the request. A worker that is still starting handles
 * the request once it is ready.
 */
static int forward_to_worker(struct supervisor *s, enum ms_role role, enum ms_control_type type,
                             void *request, uint64_t *deadline_ns, struct ms_err *err)
{
    struct worker *worker = worker_table_by_role(&s->workers, role, 0);
    const bool is_segment = type == MS_CONTROL_TAKE_SNAPSHOT &&
                            ((const struct ms_control_take_snapshot *)request)->after_index != 0;

    if (s->state >= NODE_STOPPING && !is_segment) {
        return ms_err_set(err, MS_EBUSY, 0, "the node is stopping");
    }
    if (worker == NULL || !worker_is_alive(worker) || worker->terminating) {
        return ms_err_set(err, MS_EUNAVAILABLE, 0, "%s is restarting; the request was not executed",
                          ms_role_name(role));
    }
    *deadline_ns = ms_clock_add_ms(ms_clock_now(), s->config.request_timeout_ms).ns;
    worker_send(worker, type, request, NULL);
    return MS_OK;
}

static int do_request_member_change(void *ctx, struct ms_control_member_request *request,
                                    struct ms_err *err)
{
    return forward_to_worker(ctx, MS_ROLE_RAFTD, MS_CONTROL_MEMBER_REQUEST, request,
                             &request->header.deadline_ns, err);
}

static int do_request_read_index(void *ctx, struct ms_read_index *request, struct ms_err *err)
{
    return forward_to_worker(ctx, MS_ROLE_RAFTD, MS_CONTROL_READ_INDEX, request,
                             &request->deadline_ns, err);
}

static int do_take_snapshot(void *ctx, struct ms_control_take_snapshot *request, struct ms_err *err)
{
    return forward_to_worker(ctx, MS_ROLE_STORAGED, MS_CONTROL_TAKE_SNAPSHOT, request,
                             &request->deadline_ns, err);
}

static int do_reset_root(void *ctx, struct ms_control_reset_root *request, struct ms_err *err)
{
    return forward_to_worker(ctx, MS_ROLE_APID, MS_CONTROL_RESET_ROOT, request,
                             &request->deadline_ns, err);
}

static int do_find_ensured(void *ctx, uint64_t cluster_id, node_id member, uint64_t tag,
                           uint64_t *digest, struct ms_err *err)
{
    struct supervisor *s = ctx;
    const struct ms_raft_status *raft = &s->last_status;

    /* If the page is unreadable, last_status keeps the last consistent copy. */
    (void)ms_status_page_read(s->status_page, true, &s->last_status);
    for (uint32_t i = 0; raft->cluster_id == cluster_id && i < raft->member_count; i++) {
        if (raft->members[i].id == member && raft->members[i].tag == tag) {
            *digest = ms_status_get(&s->status_page->storaged.ensured_digest);
            return MS_OK;
        }
    }
    return ms_err_set(err, MS_EINVAL, 0,
                      "the node at the admin socket belongs to another cluster than the endpoints, "
                      "so no password was changed; run the command on a member, or name its "
                      "socket with --socket");
}

static void do_audit(void *ctx, const struct ms_audit_record *record)
{
    audit_log_write(((struct supervisor *)ctx)->audit_log, record);
}

static bool is_worker(void *ctx, int64_t pid)
{
    return worker_table_has_pid(&((const struct supervisor *)ctx)->workers, (pid_t)pid);
}

static void do_get_backup_key_file(void *ctx, char dst[static PATH_MAX])
{
    const char *path = ((const struct supervisor *)ctx)->config.backup_key_file;
    char directory[PATH_MAX - MS_CONFIG_PATH_BYTES] = "";
    const bool is_joined =
        path[0] != '\0' && path[0] != '/' && getcwd(directory, sizeof(directory)) != NULL;

    (void)snprintf(dst, PATH_MAX, "%s%s%s", directory, is_joined ? "/" : "", path);
}

const struct admin_actions admin_actions = {.get_status = do_get_status,
                                            .get_events = do_get_events,
                                            .restart = do_restart,
                                            .set_log_level = do_set_log_level,
                                            .reload = do_reload,
                                            .stop = do_stop,
                                            .request_member_change = do_request_member_change,
                                            .request_read_index = do_request_read_index,
                                            .take_snapshot = do_take_snapshot,
                                            .get_backup_key_file = do_get_backup_key_file,
                                            .reset_root = do_reset_root,
                                            .find_ensured = do_find_ensured,
                                            .audit = do_audit,
                                            .is_worker = is_worker};
