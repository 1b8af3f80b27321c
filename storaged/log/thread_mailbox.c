/*
 * The log thread's two mailboxes. One carries requests from the thread that started the log thread,
 * and the other carries events back.
 */
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "common/os/eventfd.h"
#include "storaged/log/thread_private.h"

void log_thread_free_link(struct log_thread_link *link)
{
    if (link != NULL) {
        ms_link_fini(&link->link);
        free(link);
    }
}

int log_thread_take_link(struct log_thread *thread, const struct log_thread_link *link)
{
    struct log_thread_link *copy = malloc(sizeof(*copy));
    struct log_thread_link *older;

    if (copy == NULL) {
        struct ms_link unused = link->link;

        ms_link_fini(&unused);
        return MS_ENOMEM;
    }
    *copy = *link;
    (void)pthread_mutex_lock(&thread->lock);
    older = thread->requests.link;
    thread->requests.link = copy;
    thread->requests.drop_link = true;
    (void)pthread_mutex_unlock(&thread->lock);
    log_thread_free_link(older);
    ms_eventfd_signal(thread->request_fd);
    return MS_OK;
}

uint64_t log_thread_drop_link(struct log_thread *thread)
{
    struct log_thread_link *older;

    (void)pthread_mutex_lock(&thread->lock);
    older = thread->requests.link;
    thread->requests.link = NULL;
    thread->requests.drop_link = true;
    thread->requests.drop_number = ++thread->drops;
    (void)pthread_mutex_unlock(&thread->lock);
    log_thread_free_link(older);
    ms_eventfd_signal(thread->request_fd);
    return thread->drops;
}

void log_thread_snapshot_done(struct log_thread *thread,
                              const struct log_thread_snapshot_done *snapshot)
{
    (void)pthread_mutex_lock(&thread->lock);
    thread->requests.has_snapshot = true;
    thread->requests.snapshot = *snapshot;
    (void)pthread_mutex_unlock(&thread->lock);
    ms_eventfd_signal(thread->request_fd);
}

void log_thread_fail(struct log_thread *thread, const struct ms_err *cause, bool is_corrupt)
{
    (void)pthread_mutex_lock(&thread->lock);
    thread->events.failed = true;
    thread->events.failure = *cause;
    thread->events.is_corrupt |= is_corrupt;
    (void)pthread_mutex_unlock(&thread->lock);
    ms_eventfd_signal(thread->event_fd);
}

void log_thread_report_corruption(struct log_thread *thread, const struct ms_err *cause)
{
    log_thread_fail(thread, cause, true);
}

void log_thread_set_write_stall(struct log_thread *thread,
                                struct log_thread_write_stall write_stall)
{
    (void)pthread_mutex_lock(&thread->lock);
    thread->requests.write_stall = write_stall;
    (void)pthread_mutex_unlock(&thread->lock);
    ms_eventfd_signal(thread->request_fd);
}

int log_thread_fd(const struct log_thread *thread)
{
    return thread->event_fd;
}

void log_thread_collect(struct log_thread *thread, struct log_thread_events *out)
{
    (void)ms_eventfd_reset(thread->event_fd);
    (void)pthread_mutex_lock(&thread->lock);
    *out = thread->events;
    memset(&thread->events, 0, sizeof(thread->events));
    (void)pthread_mutex_unlock(&thread->lock);
}

void log_thread_take_requests(struct log_thread *thread)
{
    struct log_thread_requests *pending = &thread->pending;
    struct log_thread_requests *requests = &thread->requests;
    struct log_thread_link *older = NULL;

    (void)pthread_mutex_lock(&thread->lock);
    pending->stop = pending->stop || requests->stop;
    if (requests->drop_link) {
        /*
         * If an earlier link is still waiting for the log thread to pick it up, discard that link.
         * It is obsolete, because a newer link has arrived or the raftd process at its other end
         * has died.
         */
        older = pending->link;
        pending->link = requests->link;
        if (requests->drop_number != 0) {
            pending->drop_number = requests->drop_number;
        }
        thread->draining = true;
    }
    if (requests->has_snapshot) {
        pending->has_snapshot = true;
        pending->snapshot = requests->snapshot;
    }
    pending->write_stall = requests->write_stall;
    *requests = (struct log_thread_requests){.write_stall = pending->write_stall};
    (void)pthread_mutex_unlock(&thread->lock);
    log_thread_free_link(older);
}
