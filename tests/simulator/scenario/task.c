#include "tests/simulator/scenario/task.h"

#include <stdarg.h>
#include <unistd.h>

#include "common/base/clock.h"

bool task_clients_stop;

pthread_t task_start(void *(*run)(void *), void *ctx)
{
    pthread_t thread;

    check_that(pthread_create(&thread, NULL, run, ctx) == 0, "cannot start a thread");
    return thread;
}

uint64_t task_now_ms(void)
{
    return ms_clock_now().ns / MS_CLOCK_NS_PER_MS;
}

void task_sleep_ms(uint64_t duration_ms)
{
    (void)usleep((useconds_t)(duration_ms * 1000));
}

bool task_wait_until(pthread_cond_t *condition, pthread_mutex_t *lock, uint64_t end_ms)
{
    const struct timespec end = {(time_t)(end_ms / 1000), (long)(end_ms % 1000 * 1000000)};

    return pthread_cond_clockwait(condition, lock, CLOCK_MONOTONIC, &end) == 0;
}

void task_note(const char *format, ...)
{
    char line[2048];
    va_list arguments;

    va_start(arguments, format);
    (void)vsnprintf(line, sizeof(line), format, arguments);
    va_end(arguments);
    (void)puts(line);
}

bool task_one_in(uint64_t *random, unsigned n)
{
    return test_random_below(random, n) == 0;
}
