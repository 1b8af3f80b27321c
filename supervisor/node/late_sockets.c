/*
 * Gives the API workers the client sockets that must not serve as soon as the node starts.
 *
 *   - If the data directory expects a password (supervisor/admin/address.h), the sockets that other
 *     machines can reach wait until authentication is enabled. Their clients wait in the backlog.
 *   - The addresses in --takeover-client-urls are bound once the cluster is promoted and they are
 *     free.
 *
 * A socket then serves until the node stops. In particular, a demotion does not close it, because a
 * switchover still reads from the demoted cluster.
 */
#include <errno.h>
#include <fcntl.h>
#include <unistd.h>

#include "common/base/log.h"
#include "supervisor/admin/address.h"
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

static void release_exposed(struct supervisor *s)
{
    ms_log_plain(MS_LOG_INFO, "authentication is enabled; serving all client URLs");
    s->has_seen_auth = true;
    s->listeners.awaits_auth = false;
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

void late_sockets_init(struct supervisor *s)
{
    s->listeners.awaits_auth =
        !s->has_seen_auth &&
        (faccessat(s->datadir.dir_fd, ROOT_PASSWORD_LINK_NAME, F_OK, 0) == 0 || errno != ENOENT);
    if (s->listeners.awaits_auth) {
        ms_log_plain(MS_LOG_INFO,
                     "serving only loopback and Unix URLs until this node has caught up "
                     "and authentication is enabled; see \"metastorectl auth ensure --help\"");
    }
    if (s->config.takeover_client_urls[0] != '\0') {
        ms_log(MS_LOG_INFO,
               "takeover addresses stay closed until the cluster is known to be promoted",
               MS_F_STR("urls", s->config.takeover_client_urls));
    }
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
        if (ms_status_get(&storaged->is_auth_enabled) == 0) {
            return;
        }
        release_exposed(s);
    }
    if (s->config.takeover_client_urls[0] == '\0' ||
        (ms_status_get(&storaged->is_promoted) != 0 && take_over(s))) {
        (void)uv_timer_stop(timer);
    }
}
