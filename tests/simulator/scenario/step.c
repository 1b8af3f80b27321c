#include "tests/simulator/scenario/step.h"

#include <sys/param.h>

#include "tests/simulator/scenario/task.h"

static bool voters_are_frozen;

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
