/*
 * Gives the API workers the client sockets that must not serve as soon as the node starts.
 *
 *   - If the data directory expects a password (MS_NODE_PASSWORD_LINK), the sockets that other
 *     machines can reach wait until authentication is enabled and, in a restored cluster, until
 *     `auth ensure` has replaced the backup's password. Their clients wait in the backlog.
 *   - The addresses in --takeover-client-urls are bound once the cluster is promoted and they are
 *     free.
 *
 * A socket then serves until the node stops. In particular, a demotion does not close it, because a
 * switchover still reads from the demoted cluster.
 */
#include <errno.h>
#include <limits.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "common/base/log.h"
#include "common/node/files.h"
#include "supervisor/node/private.h"

/* Sends a client socket to the current API workers. Later ones receive it when they start. */
static void send_socket(struct supervisor *s, size_t index)
{
    const struct listener_set *set = &s->listeners.api;
    const struct ms_control_listener listener = listeners_describe(set, index, MS_LISTENER_API);

    for (size_t i = 0; i < s->workers.count; i++) {
        struct worker *worker = &s->workers.workers[i];

        if (worker->role->role == MS_ROLE_APID && !worker->terminating &&
            (worker->state == WORKER_STARTING || worker->state == WORKER_RUNNING)) {
            worker_send(worker, MS_CONTROL_LISTENER, &listener, &set->fds[index]);
        }
    }
}

static void set_awaits_auth(struct supervisor *s, bool awaits_auth)
{
    s->listeners.awaits_auth = awaits_auth;
    ms_status_set(&s->status_page->supervisor.awaits_auth, awaits_auth);
}

static void release_exposed(struct supervisor *s)
{
    ms_log_plain(MS_LOG_INFO, "authentication is enabled; serving all client URLs");
    set_awaits_auth(s, false);
    for (size_t i = 0; i < s->listeners.api.count; i++) {
        if (listener_set_is_exposed_at(&s->listeners.api, i)) {
            send_socket(s, i);
        }
    }
}

/* Returns true once all addresses are bound. */
static bool take_over(struct supervisor *s)
{
    const size_t old_count = s->listeners.api.count;
    const bool is_done = listeners_take_over(&s->listeners, &s->config);

    for (size_t i = old_count; i < s->listeners.api.count; i++) {
        send_socket(s, i);
    }
    return is_done;
}

/*
 * Returns MS_OK if the link at `path`, in `dir`, exists and the operator can have created it.
 * Otherwise returns MS_ENOENT, or MS_EIO if that is unknown.
 */
static int find_link(const struct supervisor *s, const char *dir, const char *path,
                     struct ms_err *err)
{
    const uid_t user = s->user.must_switch ? s->user.uid : geteuid();
    struct stat link;
    struct stat parent;
    int error;

    privileges_use_files_as(&s->user); /* Root itself may be unable to enter the directory. */
    error = lstat(path, &link) == 0 && stat(dir, &parent) == 0 ? 0 : errno;
    privileges_use_files_as_self();
    if (error != 0) {
        return error == ENOENT ? MS_ENOENT
                               : ms_err_set(err, MS_EIO, error, "cannot look up %s", path);
    }
    /* Anyone can create it in a shared directory above the node's own, such as /tmp. */
    if (strlen(dir) < strlen(s->config.top_dir) && (parent.st_mode & S_ISVTX) != 0 &&
        link.st_uid != 0 && link.st_uid != user) {
        ms_log(MS_LOG_WARN, "ignoring a link that another user created in a shared directory",
               MS_F_STR("link", path));
        return MS_ENOENT;
    }
    return MS_OK;
}

/* Removes the last part of `dir` if a node can have added it to the directory that it was given. */
static bool leave_subdirectory(char *dir)
{
    char *name = strrchr(dir, '/') + 1;

    if (name == dir + 1 ||
        (strcmp(name, MS_NODE_ETCD_MEMBER) != 0 && name[strspn(name, "0123456789")] != '\0')) {
        return false;
    }
    name[-1] = '\0';
    return true;
}

/* The link is in the directory that the operator named, which can be above the node's files. */
static int check_password_link(struct supervisor *s, struct ms_err *err)
{
    char dir[MS_CONFIG_PATH_BYTES];
    char path[PATH_MAX];
    struct stat target;

    memcpy(dir, s->config.node_dir, sizeof(dir));
    do {
        int rc;

        (void)snprintf(path, sizeof(path), "%s/" MS_NODE_PASSWORD_LINK, dir);
        rc = find_link(s, dir, path, err);
        if (rc != MS_OK && rc != MS_ENOENT) {
            return rc;
        }
        if (rc == MS_OK && (stat(path, &target) == 0 || errno != ENOENT)) {
            ms_log(MS_LOG_INFO,
                   "serving only loopback and Unix URLs until this node has caught up "
                   "and authentication is enabled; see \"metastorectl auth ensure --help\"",
                   MS_F_STR("link", path));
            ms_status_set(&s->status_page->supervisor.requires_auth, true);
            set_awaits_auth(s, true);
            break;
        }
    } while (leave_subdirectory(dir));
    return MS_OK;
}

int late_sockets_init(struct supervisor *s, struct ms_err *err)
{
    MS_TRY(check_password_link(s, err));
    if (s->config.takeover_client_urls[0] != '\0') {
        ms_log(MS_LOG_INFO,
               "takeover addresses stay closed until the cluster is known to be promoted",
               MS_F_STR("urls", s->config.takeover_client_urls));
    }
    return MS_OK;
}

/* Returns true unless root's password was last ensured in the cluster that a backup came from. */
static bool has_own_password(struct supervisor *s)
{
    const struct ms_storaged_status *storaged = &s->status_page->storaged;
    const uint64_t ensured_in = ms_status_get(&storaged->ensured_cluster_id);

    /* A standby has its source's password, and cannot record another one. */
    return ensured_in == 0 || ms_status_get(&storaged->is_standby) != 0 ||
           (ms_status_page_read(s->status_page, true, &s->last_status) == MS_OK &&
            s->last_status.cluster_id == ensured_in);
}

void late_sockets_check(uv_timer_t *timer)
{
    struct supervisor *s = timer->data;
    const struct ms_storaged_status *storaged = &s->status_page->storaged;

    /* A later log entry may disable authentication, or demote the cluster again. */
    if (s->state == NODE_STOPPING || !service_status_has_caught_up(s->status_page)) {
        return;
    }
    if (s->listeners.awaits_auth) {
        if (ms_status_get(&storaged->is_auth_enabled) == 0 || !has_own_password(s)) {
            return;
        }
        release_exposed(s);
    }
    if (s->config.takeover_client_urls[0] == '\0' ||
        (ms_status_get(&storaged->is_promoted) != 0 && take_over(s))) {
        (void)uv_timer_stop(timer);
    }
}
