#include "tests/simulator/scenario/step.h"

#include <sys/param.h>

#include "tests/simulator/scenario/task.h"

static bool voters_are_frozen;
static pthread_cond_t change = PTHREAD_COND_INITIALIZER;

void step_wait(const struct step *step)
{
    for (uint64_t ms = 0; ms < step->duration_ms && !step->must_end; ms += TASK_POLL_MS) {
        task_sleep_ms(MIN(TASK_POLL_MS, step->duration_ms - ms));
    }
}

void step_freeze(bool is_frozen)
{
    voters_are_frozen = is_frozen;
}

void step_await_thaw(void)
{
    while (voters_are_frozen) {
        task_sleep_ms(TASK_POLL_MS);
    }
}

void step_announce_change(void)
{
    (void)pthread_cond_broadcast(&change);
}

bool step_await_change(uint64_t limit_ms)
{
    static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
    bool is_announced;

    (void)pthread_mutex_lock(&lock);
    is_announced = task_wait_until(&change, &lock, task_now_ms() + limit_ms);
    (void)pthread_mutex_unlock(&lock);
    return is_announced;
}
