/*
 * Tests the queue and the threads of read-ahead, with a simulated disk.
 */
#include <criterion/criterion.h>
#include <poll.h>

#include "storaged/engine/rocks/read_ahead.h"
#include "tests/support/timeouts.h"

#define VALUES ((size_t)2 * ROCKS_READ_AHEAD_QUEUE_MAX)

static struct rocks_read_ahead ahead;
static atomic_uint reads[VALUES];

/* `ctx` points to a bool that says whether the values are on the disk. */
static bool count_read(void *ctx, const struct engine_rev *rev)
{
    reads[rev->revision]++;
    return *(const bool *)ctx;
}

static void read_values(size_t count)
{
    for (size_t i = 0; i < count; i++) {
        rocks_read_ahead_add(&ahead, (struct engine_rev){.revision = i});
    }
    rocks_read_ahead_start(&ahead);
    for (size_t i = 0; i < ROCKS_READ_AHEAD_THREADS; i++) {
        struct pollfd done = {.fd = ahead.threads[i].done_fd, .events = POLLIN};

        cr_assert_eq(poll(&done, 1, TEST_TIMEOUT_MS), 1);
        cr_assert(ms_work_thread_collect(&ahead.threads[i]));
    }
}

Test(read_ahead, skips_values_in_memory_and_reads_a_full_queue_from_the_disk)
{
    bool is_on_disk = false;
    unsigned total = 0;

    rocks_read_ahead_init(&ahead, count_read, &is_on_disk);
    rocks_read_ahead_start(&ahead);
    cr_assert_eq(ahead.thread_count, 0);

    read_values(VALUES);
    for (size_t i = 0; i < VALUES; i++) {
        total += atomic_exchange(&reads[i], 0);
    }
    cr_assert_lt(total, ROCKS_READ_AHEAD_HITS_MAX + ROCKS_READ_AHEAD_THREADS);

    is_on_disk = true;
    read_values(VALUES);
    for (size_t i = 0; i < VALUES; i++) {
        cr_assert_eq(atomic_load(&reads[i]), i < ROCKS_READ_AHEAD_QUEUE_MAX, "value %zu", i);
    }
    rocks_read_ahead_fini(&ahead);
}

static bool wait_for_other_reads(void *ctx, const struct engine_rev *rev)
{
    (void)rev;
    (void)pthread_barrier_wait(ctx);
    return true;
}

Test(read_ahead, reads_are_concurrent)
{
    pthread_barrier_t barrier;

    cr_assert_eq(pthread_barrier_init(&barrier, NULL, ROCKS_READ_AHEAD_THREADS), 0);
    rocks_read_ahead_init(&ahead, wait_for_other_reads, &barrier);
    read_values(ROCKS_READ_AHEAD_THREADS);
    rocks_read_ahead_fini(&ahead);
}
