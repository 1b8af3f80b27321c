#include "tests/simulator/scenario/step.h"

#include <sys/param.h>

#include "tests/simulator/scenario/task.h"

struct step_faults step_faults;

static bool voters_are_frozen;
static pthread_cond_t change = PTHREAD_COND_INITIALIZER;
static int clock_stops;
static uint64_t clock_stopped_ms;
static uint64_t clock_lag_ms;

void step_note_fault(bool begins)
{
    step_faults.changed_ms = task_now_ms();
    step_faults.began_ms = begins ? step_faults.changed_ms : step_faults.began_ms;
}

/* Reading the time can switch threads, so it comes first. */
static uint64_t plan_now_ms(void)
{
    const uint64_t now_ms = task_now_ms();

    return (clock_stops > 0 ? clock_stopped_ms : now_ms) - clock_lag_ms;
}

void step_stop_clock(bool is_stopped)
{
    const uint64_t now_ms = task_now_ms();

    if (is_stopped && clock_stops++ == 0) {
        clock_stopped_ms = now_ms;
    } else if (!is_stopped && --clock_stops == 0) {
        clock_lag_ms += now_ms - clock_stopped_ms;
    }
}

/* Sleeps for at most limit_ms, and returns true, unless the plan's clock runs and shows end_ms. */
static bool sleep_toward(uint64_t end_ms, uint64_t limit_ms)
{
    const uint64_t now_ms = plan_now_ms();
    const uint64_t left_ms = end_ms - MIN(end_ms, now_ms);
    const uint64_t sleep_ms = MIN(limit_ms, MAX(left_ms, clock_stops > 0 ? TASK_POLL_MS : 0));

    if (sleep_ms > 0) {
        task_sleep_ms(sleep_ms);
    }
    return sleep_ms > 0;
}

void step_sleep_ms(uint64_t duration_ms)
{
    const uint64_t end_ms = plan_now_ms() + duration_ms;

    while (sleep_toward(end_ms, UINT64_MAX)) {
    }
}

void step_wait(const struct step *step)
{
    const uint64_t began_ms = plan_now_ms();

    while (!step->must_end && sleep_toward(began_ms + step->duration_ms, TASK_POLL_MS)) {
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
