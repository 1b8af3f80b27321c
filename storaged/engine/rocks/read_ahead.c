#include "storaged/engine/rocks/read_ahead.h"

void rocks_read_ahead_init(struct rocks_read_ahead *ahead, rocks_read_ahead_reader *read, void *ctx)
{
    *ahead =
        (struct rocks_read_ahead){.read = read, .ctx = ctx, .mutex = PTHREAD_MUTEX_INITIALIZER};
}

void rocks_read_ahead_fini(struct rocks_read_ahead *ahead)
{
    (void)pthread_mutex_lock(&ahead->mutex);
    ahead->count = 0;
    (void)pthread_mutex_unlock(&ahead->mutex);
    while (ahead->thread_count > 0) {
        ms_work_thread_fini(&ahead->threads[--ahead->thread_count]);
    }
    (void)pthread_mutex_destroy(&ahead->mutex);
}

void rocks_read_ahead_add(struct rocks_read_ahead *ahead, struct engine_rev rev)
{
    (void)pthread_mutex_lock(&ahead->mutex);
    if (ahead->count < ROCKS_READ_AHEAD_QUEUE_MAX) {
        ahead->queue[(ahead->first + ahead->count++) % ROCKS_READ_AHEAD_QUEUE_MAX] = rev;
        ahead->hits = 0;
    }
    ahead->has_added = true;
    (void)pthread_mutex_unlock(&ahead->mutex);
}

static void read_queue(void *ctx)
{
    struct rocks_read_ahead *ahead = ctx;

    (void)pthread_mutex_lock(&ahead->mutex);
    while (ahead->count > 0 && ahead->hits < ROCKS_READ_AHEAD_HITS_MAX) {
        const struct engine_rev rev = ahead->queue[ahead->first];
        bool has_waited;

        ahead->first = (ahead->first + 1) % ROCKS_READ_AHEAD_QUEUE_MAX;
        ahead->count--;
        (void)pthread_mutex_unlock(&ahead->mutex);
        has_waited = ahead->read(ahead->ctx, &rev);
        (void)pthread_mutex_lock(&ahead->mutex);
        ahead->hits = has_waited ? 0 : ahead->hits + 1;
    }
    ahead->count = 0;
    (void)pthread_mutex_unlock(&ahead->mutex);
}

void rocks_read_ahead_start(struct rocks_read_ahead *ahead)
{
    (void)pthread_mutex_lock(&ahead->mutex);
    if (!ahead->has_added) {
        (void)pthread_mutex_unlock(&ahead->mutex);
        return;
    }
    ahead->has_added = false;
    /* If a thread cannot be created, the next call tries again. */
    while (ahead->thread_count < ROCKS_READ_AHEAD_THREADS &&
           ms_work_thread_init_normal_priority(&ahead->threads[ahead->thread_count], read_queue,
                                               ahead, NULL) == MS_OK) {
        ahead->thread_count++;
    }
    for (size_t i = 0; i < ahead->thread_count; i++) {
        ms_work_thread_start(&ahead->threads[i]);
    }
    (void)pthread_mutex_unlock(&ahead->mutex);
}
