/*
 * Binds the addresses in --takeover-client-urls once the cluster is promoted and they are free.
 *
 * A bound socket joins the other client sockets, and stays open until the node stops. A demotion
 * does not close it, because a switchover still reads from the demoted cluster.
 */
#include "supervisor/node/private.h"

/*
 * Returns true if the cluster is promoted. A node that has not caught up cannot tell, because a
 * later log entry may have demoted the cluster again.
 */
static bool is_promoted(const struct ms_status_page *page)
{
    return service_status_has_caught_up(page) && ms_status_get(&page->storaged.is_promoted) != 0;
}

/* Sends a client socket to the current API workers. Later ones receive it when they start. */
static void send_socket(struct supervisor *s, size_t index)
{
    const struct listener_set *set = &s->listeners.api;
    const struct ms_control_listener listener = {MS_LISTENER_API, set->security[index]};

    for (size_t i = 0; i < s->workers.count; i++) {
        struct worker *worker = &s->workers.workers[i];

        if (worker->role->role == MS_ROLE_APID && !worker->terminating &&
            (worker->state == WORKER_STARTING || worker->state == WORKER_RUNNING)) {
            worker_send(worker, MS_CONTROL_LISTENER, &listener, &set->fds[index]);
        }
    }
}

void takeover_check(uv_timer_t *timer)
{
    struct supervisor *s = timer->data;
    const size_t old_count = s->listeners.api.count;

    if (s->state == NODE_STOPPING || !is_promoted(s->status_page)) {
        return;
    }
    if (listeners_take_over(&s->listeners, &s->config)) {
        (void)uv_timer_stop(timer);
    }
    for (size_t i = old_count; i < s->listeners.api.count; i++) {
        send_socket(s, i);
    }
}
