#include "supervisor/node/auto_membership.h"

#include <errno.h>
#include <inttypes.h>
#include <poll.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/random.h>
#include <sys/signalfd.h>
#include <sys/socket.h>
#include <unistd.h>

#include "common/base/clock.h"
#include "common/base/log.h"
#include "common/config/initial_cluster.h"
#include "common/os/file.h"
#include "common/status/member_names.h"
#include "supervisor/datadir/removal.h"
#include "supervisor/node/notify.h"
#include "supervisor/node/private.h"
#include "supervisor/start/member_id.h"
#include "supervisor/worker/helper.h"
#include "supervisor/worker/offline.h"

/*
 * Interval of the periodic work while the node waits to become a member. Also the delay before the
 * lookup helper is restarted.
 */
#define TICK_MS 500
/* Time by which each tick extends the service manager's startup timeout. */
#define EXTEND_MS 30000

enum {
    POLL_SIGNAL,
    POLL_HELPER,
    POLL_LISTENERS
};

struct wait {
    struct supervisor *s;
    struct ms_offline_request request;
    struct ms_offline_response done;
    nfds_t fd_count;
    struct pollfd fds[POLL_LISTENERS + 2 * MS_LISTENERS_MAX];
};

/* ---- following a file ---- */

/* Reads --initial-cluster if it is a file. Returns true if the declared nodes have changed. */
static bool read_declared(struct supervisor *s)
{
    const bool was_invalid = s->is_list_invalid;
    struct ms_config fresh = s->config;
    struct ms_err err;

    if (!ms_initial_cluster_is_file(&fresh)) {
        return false;
    }
    s->is_list_invalid = ms_initial_cluster_resolve(&fresh, &err) != MS_OK;
    if (s->is_list_invalid && !was_invalid) {
        ms_log_err(MS_LOG_WARN, "ignoring the list of members until it is valid", &err);
    }
    if (s->is_list_invalid || strcmp(fresh.declared_pairs, s->config.declared_pairs) == 0) {
        return false;
    }
    memcpy(s->config.declared, fresh.declared, sizeof(fresh.declared));
    memcpy(s->config.declared_pairs, fresh.declared_pairs, sizeof(fresh.declared_pairs));
    ms_log(MS_LOG_INFO, "read the list of members", MS_F_STR("urls", fresh.declared));
    return true;
}

void auto_membership_follow(struct supervisor *s)
{
    struct worker *raftd = worker_table_by_role(&s->workers, MS_ROLE_RAFTD, 0);

    if (read_declared(s) && worker_is_alive(raftd)) {
        /* No reload has the number 0, so the response is ignored. */
        const struct ms_control_reload message = {.number = 0, .config = s->config};

        worker_send(raftd, MS_CONTROL_RELOAD, &message, NULL);
    }
}

/* ---- waiting for the helper ---- */

static void watch_listeners(struct wait *wait, const struct listener_set *set)
{
    for (size_t i = 0; i < set->count; i++) {
        wait->fds[wait->fd_count++] = (struct pollfd){.fd = set->fds[i], .events = POLLIN};
    }
}

/* Waits for an event, but at most one tick. Returns MS_EAGAIN after a stop signal. */
static int tick(struct wait *wait, struct ms_err *err)
{
    struct ms_err ignored;

    if (poll(wait->fds, wait->fd_count, TICK_MS) < 0) {
        wait->fds[POLL_HELPER].revents = 0;
        return errno == EINTR ? MS_OK : ms_err_set(err, MS_EIO, errno, "cannot wait for events");
    }
    if (wait->fds[POLL_SIGNAL].revents != 0) {
        wait->s->stop_signal_at = ms_clock_now();
        return ms_err_set(err, MS_EAGAIN, 0, "interrupted");
    }
    /* No apid is running yet. Disconnect each client at once, so that it can try another node. */
    for (nfds_t i = POLL_LISTENERS; i < wait->fd_count; i++) {
        if (wait->fds[i].revents != 0) {
            ms_file_close(accept4(wait->fds[i].fd, NULL, NULL, SOCK_CLOEXEC));
        }
    }
    (void)uv_run(&wait->s->loop, UV_RUN_NOWAIT); /* This reloads changed TLS files. */
    /* If a notification to the service manager fails, the next tick sends it again. */
    (void)notify_extend(EXTEND_MS, &ignored);
    (void)notify_watchdog(&ignored);
    return MS_OK;
}

static int send_request(struct wait *wait, int helper_fd, struct ms_err *err)
{
    const struct listener_set *peer = &wait->s->listeners.peer;

    wait->request.work = MS_OFFLINE_LISTENER;
    for (size_t i = 0; i < peer->count; i++) {
        MS_TRY(ms_offline_send_request(helper_fd, &wait->request, peer->fds[i], err));
    }
    wait->request.work = MS_OFFLINE_AUTO_JOIN;
    return ms_offline_send_request(helper_fd, &wait->request, wait->s->peer_certificates.bundle_fd,
                                   err);
}

/* Returns true if a valid file lists other nodes than the helper was given, on either line. */
static bool has_new_list(struct wait *wait)
{
    struct ms_config fresh = wait->request.config;
    struct ms_err ignored;

    return read_declared(wait->s) || (ms_initial_cluster_is_file(&fresh) &&
                                      ms_initial_cluster_resolve(&fresh, &ignored) == MS_OK &&
                                      strcmp(fresh.members, wait->request.config.members) != 0);
}

/*
 * Runs the lookup helper until it responds. Returns MS_EPEER if the helper must be restarted,
 * because it has exited or because the peer certificates or the listed nodes have changed.
 */
static int run_helper(struct wait *wait, struct ms_err *err)
{
    const struct certificates *certificates = &wait->s->peer_certificates;
    const int bundle_fd = certificates->bundle_fd;
    struct offline helper;
    int rc;

    wait->request.config.id = 0;
    /* The file was valid when the node started. read_declared() logs that it is not any more. */
    while (ms_initial_cluster_resolve(&wait->request.config, err) != MS_OK) {
        if (!ms_initial_cluster_is_file(&wait->request.config)) {
            return err->status;
        }
        (void)read_declared(wait->s);
        MS_TRY(tick(wait, err));
    }
    MS_TRY(offline_start_helper(wait->s->program_fd, "lookup", &helper, err));
    wait->fds[POLL_HELPER] = (struct pollfd){.fd = helper.fd, .events = POLLIN};
    MS_TRY_GOTO(out, send_request(wait, helper.fd, err));
    while (wait->fds[POLL_HELPER].revents == 0) {
        MS_TRY_GOTO(out, certificates->bundle_fd == bundle_fd && !has_new_list(wait)
                             ? tick(wait, err)
                             : MS_EPEER);
    }
    rc = ms_offline_receive_response(helper.fd, &wait->done, err);
out:
    offline_stop(&helper);
    wait->fds[POLL_HELPER].fd = -1;
    return rc;
}

/*
 * Runs the lookup helper process until it returns a result, restarting it if necessary. The result
 * is stored in wait->done.
 */
static int ask_helper(struct wait *wait, const struct removal *removal, struct ms_err *err)
{
    const struct supervisor *s = wait->s;
    struct ms_offline_request *request = &wait->request;
    int rc;

    request->config = s->config;
    request->data_id = s->datadir.data_id;
    request->data_was_used = s->datadir.was_used;
    request->removed_id = removal->is_removed ? s->config.id : 0;
    request->removed_cluster_id = removal->cluster_id;
    /*
     * Pass this node's peer URLs to the helper explicitly. If the node was removed from the
     * cluster, --initial-cluster may no longer list them.
     */
    if (ms_config_own_urls(&s->config, request->config.advertise_peer_urls) != MS_OK) {
        return ms_err_set(err, MS_EINVAL, 0, "this node has no peer URL");
    }
    while ((rc = run_helper(wait, err)) == MS_EPEER) {
        ms_log_plain(MS_LOG_INFO, "restarting the lookup helper");
        MS_TRY(tick(wait, err));
    }
    MS_TRY(rc);
    if (wait->done.status != MS_OK) {
        return ms_err_set(err, wait->done.status, 0, "%s", wait->done.text);
    }
    return MS_OK;
}

/* ---- the steps ---- */

static int record_member(struct supervisor *s, struct ms_err *err)
{
    const struct start_context start = start_context_of(s);

    return member_id_record(&start, err);
}

static int bootstrap(struct supervisor *s, struct ms_err *err)
{
    struct ms_config *config = &s->config;
    struct ms_config_member self = {.id = 1};
    uint64_t token;

    /* A random token keeps this cluster apart from any earlier one with the same peer URLs. */
    if (getrandom(&token, sizeof(token), 0) != (ssize_t)sizeof(token)) {
        return ms_err_set(err, MS_EIO, errno, "cannot generate a random cluster token");
    }
    (void)snprintf(config->cluster_token, sizeof(config->cluster_token), "%016" PRIx64, token);
    (void)ms_config_own_urls(config, self.peer_urls); /* ask_helper() checked the URLs. */
    memset(config->members, 0, sizeof(config->members));
    (void)ms_config_add_member(config, &self); /* One member always fits. */
    config->id = self.id;
    ms_log_plain(MS_LOG_WARN,
                 "bootstrapping a new cluster, because no node in --initial-cluster has any data");
    if (ms_initial_cluster_size(config) > 1) {
        ms_log_plain(MS_LOG_INFO, "clients wait until a majority of the listed nodes has joined");
    }
    return record_member(s, err);
}

static int join(struct supervisor *s, const struct ms_offline_response *done, struct ms_err *err)
{
    s->config.id = done->member_id;
    s->config.join = 1;
    s->config.join_index = done->index;
    memcpy(s->config.members, done->members, sizeof(s->config.members));
    MS_TRY(record_member(s, err));
    ms_log(MS_LOG_INFO, "joined the cluster as a learner", MS_F_MEMBER("id", s->config.id));
    return MS_OK;
}

static int discard(struct supervisor *s, struct ms_err *err)
{
    int rc;

    ms_log(MS_LOG_WARN,
           "this node was removed from the cluster; deleting the obsolete data so that the "
           "node can join as a new member",
           MS_F_STR("data_dir", s->config.node_dir));
    rc = removal_discard(&s->datadir, &s->config, err);
    reload_reset_config(&s->options->config, &s->config);
    MS_TRY(rc);
    return member_id_load(&s->config, err);
}

static int take_step(struct wait *wait, const struct removal *removal, struct ms_err *err)
{
    struct supervisor *s = wait->s;
    const uint64_t step = wait->done.next_step;

    if (step == MS_OFFLINE_STEP_REMEMBER) {
        wait->request.knows_cluster = 1;
        return MS_OK;
    }
    if (removal->is_removed && step == MS_OFFLINE_STEP_DISCARD) {
        wait->request.knows_cluster = 1;
        return discard(s, err);
    }
    if (removal->is_removed && step == MS_OFFLINE_STEP_RESUME) {
        ms_log_plain(MS_LOG_WARN,
                     "this node is marked as removed, but the cluster still lists it as a "
                     "member; starting it with its existing data");
        return removal_clear(&s->config, err);
    }
    if (!removal->is_removed && step == MS_OFFLINE_STEP_BOOTSTRAP && !s->config.join) {
        return bootstrap(s, err);
    }
    if (!removal->is_removed && step == MS_OFFLINE_STEP_JOIN && wait->done.member_id != 0) {
        return join(s, &wait->done, err);
    }
    return ms_err_set(err, MS_EPROTO, 0, "invalid response from the lookup helper");
}

static int become_member(struct wait *wait, struct ms_err *err)
{
    struct supervisor *s = wait->s;
    struct removal removal;

    for (;;) {
        (void)read_declared(s);
        MS_TRY(removal_read(&s->datadir, &s->config, &removal, err));
        if (removal.is_discarding) {
            MS_TRY(discard(s, err));
            continue;
        }
        if (s->config.id != 0 && !removal.is_removed) {
            return MS_OK;
        }
        if (s->config.id == 0 && (removal.is_removed || removal_finds_data(&s->datadir))) {
            return ms_err_set(err, MS_ECORRUPT, 0,
                              "data dir %s holds data, but its identity file was lost; start this "
                              "node with an empty data directory",
                              s->config.node_dir);
        }
        MS_TRY(ask_helper(wait, &removal, err));
        MS_TRY(take_step(wait, &removal, err));
    }
}

/* ---- interface ---- */

int auto_membership_wait(struct supervisor *s, struct ms_err *err)
{
    struct wait *wait;
    sigset_t signals;
    int signal_fd;
    int rc;

    if (!s->config.auto_membership) {
        return MS_OK;
    }
    wait = calloc(1, sizeof(*wait));
    if (wait == NULL) {
        return ms_err_set(err, MS_ENOMEM, 0, "out of memory");
    }
    (void)sigemptyset(&signals);
    (void)sigaddset(&signals, SIGTERM);
    (void)sigaddset(&signals, SIGINT);
    signal_fd = signalfd(-1, &signals, SFD_CLOEXEC);
    wait->s = s;
    wait->fds[POLL_SIGNAL] = (struct pollfd){.fd = signal_fd, .events = POLLIN};
    wait->fds[POLL_HELPER].fd = -1;
    wait->fd_count = POLL_LISTENERS;
    watch_listeners(wait, &s->listeners.api);
    watch_listeners(wait, &s->listeners.metrics);
    rc = signal_fd < 0 ? ms_err_set(err, MS_EIO, errno, "cannot create a signalfd")
                       : become_member(wait, err);
    ms_file_close(signal_fd);
    free(wait);
    return rc;
}

bool auto_membership_record_removal(struct supervisor *s)
{
    struct ms_err err;

    /* If the page is unreadable, last_status keeps the last consistent copy. */
    (void)ms_status_page_read(s->status_page, true, &s->last_status);
    if (removal_write(&s->datadir, &s->config, s->last_status.cluster_id, &err) != MS_OK) {
        ms_log_err(MS_LOG_ERROR, "cannot record the removal of this node", &err);
        return false;
    }
    /*
     * Return true if this process can set up the node again. It cannot if it has given up root's
     * privileges or has used sockets from the service manager.
     */
    return !s->user.must_switch && !s->listeners.is_activated;
}

int auto_membership_resize(struct supervisor *s, struct ms_err *err)
{
    struct ms_offline_request *request = calloc(1, sizeof(*request));
    struct ms_offline_response done;
    int rc;

    if (request == NULL) {
        return ms_err_set(err, MS_ENOMEM, 0, "out of memory");
    }
    certificates_init_peer(&s->peer_certificates, &s->loop, &s->workers, s->metrics);
    MS_TRY_GOTO(out, ms_initial_cluster_resolve(&s->config, err));
    if (s->config.members[0] == '\0') {
        rc = ms_err_set(err, MS_EUSAGE, 0, "option --initial-cluster must list at least one node");
        goto out;
    }
    MS_TRY_GOTO(out, certificates_start(&s->peer_certificates, &s->config, &s->user, err));
    request->work = MS_OFFLINE_RESIZE;
    request->config = s->config;
    rc = helper_run(s->program_fd, request, s->peer_certificates.bundle_fd, &done, err);
out:
    free(request);
    return rc;
}
