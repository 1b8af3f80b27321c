/*
 * Tests for exit classification, restart backoff and the restart limit.
 */
#include <criterion/criterion.h>
#include <signal.h>
#include <string.h>
#include <sys/wait.h>

#include "common/base/exit_codes.h"
#include "supervisor/worker/restart_policy.h"

#define MS UINT64_C(1000000)

static struct death classify(int wait_status, bool was_ready, bool asked, enum kill_reason reason)
{
    const struct death_inputs inputs = {.wait_status = wait_status,
                                        .was_ready = was_ready,
                                        .asked_to_stop = asked,
                                        .kill_reason = reason};
    struct death death;

    restart_policy_classify(&inputs, &death);
    return death;
}

static int exited(int status)
{
    return W_EXITCODE(status, 0);
}

static int signaled(int signo)
{
    return W_EXITCODE(0, signo);
}

Test(restart_policy, external_signals_are_not_crashes)
{
    static const int outside[] = {SIGKILL, SIGTERM, SIGINT, SIGHUP, SIGUSR1, SIGPIPE, SIGALRM};

    for (size_t i = 0; i < sizeof(outside) / sizeof(outside[0]); i++) {
        struct death death = classify(signaled(outside[i]), true, false, KILL_NONE);

        cr_assert_eq(death.class, DEATH_EXTERNAL, "signal %d", outside[i]);
        cr_assert_eq(death.end, MS_END_KILLED);
    }
    cr_assert_eq(strcmp(classify(signaled(9), true, false, KILL_NONE).cause, "signal 9"), 0);
}

Test(restart_policy, crash_signals_are_crashes)
{
    static const int crash[] = {SIGSEGV, SIGBUS, SIGABRT, SIGILL, SIGFPE, SIGTRAP, SIGSYS};

    for (size_t i = 0; i < sizeof(crash) / sizeof(crash[0]); i++) {
        struct death death = classify(signaled(crash[i]), true, false, KILL_NONE);

        cr_assert_eq(death.class, DEATH_CRASH, "signal %d", crash[i]);
        cr_assert_eq(death.end, MS_END_CRASHED);
    }
    /* A core dump sets an additional bit in the wait status. */
    cr_assert_eq(classify(SIGSEGV | WCOREFLAG, true, false, KILL_NONE).class, DEATH_CRASH);
}

Test(restart_policy, unexpected_exits_are_crashes)
{
    cr_assert_eq(classify(exited(MS_EXIT_INTERNAL), true, false, KILL_NONE).class, DEATH_CRASH);
    cr_assert_eq(classify(exited(0), true, false, KILL_NONE).class, DEATH_CRASH);
    cr_assert_eq(classify(exited(0), true, false, KILL_NONE).end, MS_END_CRASHED);
    cr_assert_eq(strcmp(classify(exited(70), true, false, KILL_NONE).cause, "exit status 70"), 0);
}

Test(restart_policy, exit_after_stop_is_requested)
{
    struct death death = classify(exited(0), true, true, KILL_NONE);

    cr_assert_eq(death.class, DEATH_REQUESTED);
    cr_assert_eq(death.end, MS_END_STOPPED);
}

Test(restart_policy, cannot_run_status_has_its_own_class)
{
    cr_assert_eq(classify(exited(MS_EXIT_CANNOT_RUN), false, false, KILL_NONE).class,
                 DEATH_CANNOT_RUN);
}

/*
 * An exit after a disk failure counts toward the restart limit, like a crash. However, the memory
 * engine's state is not rebuilt, because a disk failure cannot have corrupted memory.
 */
Test(restart_policy, a_disk_failure_counts_but_leaves_memory_trusted)
{
    struct death death = classify(exited(MS_EXIT_DISK), true, false, KILL_NONE);

    cr_assert_eq(death.class, DEATH_CRASH);
    cr_assert_eq(death.end, MS_END_KILLED);
}

/* Exits for lack of memory or disk space have external causes, so they never count as crashes. */
Test(restart_policy, lack_of_memory_or_space_is_not_a_crash)
{
    static const int statuses[] = {MS_EXIT_MEMORY, MS_EXIT_NO_SPACE};

    for (size_t i = 0; i < sizeof(statuses) / sizeof(statuses[0]); i++) {
        struct death death = classify(exited(statuses[i]), true, false, KILL_NONE);

        cr_assert_eq(death.class, DEATH_EXTERNAL);
        cr_assert_eq(death.end, MS_END_KILLED);
    }
}

Test(restart_policy, kill_reason_determines_class)
{
    cr_assert_eq(classify(signaled(SIGKILL), true, false, KILL_FROZEN).class, DEATH_EXTERNAL);
    cr_assert_eq(classify(signaled(SIGTERM), true, false, KILL_ADMIN).class, DEATH_EXTERNAL);
    cr_assert_eq(classify(signaled(SIGABRT), true, false, KILL_HUNG).class, DEATH_CRASH);
    cr_assert_eq(classify(signaled(SIGKILL), true, false, KILL_HUNG).class, DEATH_CRASH);
    cr_assert_eq(classify(signaled(SIGKILL), true, false, KILL_HUNG).end, MS_END_CRASHED);
    cr_assert_eq(classify(signaled(SIGABRT), true, false, KILL_PROTOCOL).class, DEATH_CRASH);
    cr_assert_eq(classify(signaled(SIGKILL), false, false, KILL_UNCONNECTED).class, DEATH_CRASH);
    cr_assert_eq(classify(signaled(SIGKILL), false, false, KILL_UNCONNECTED).end, MS_END_KILLED);
    cr_assert_eq(classify(signaled(SIGKILL), true, true, KILL_STOP_DEADLINE).end, MS_END_KILLED);
}

struct policy_fixture {
    struct restart_window window;
    struct restart_backoff backoff;
    struct ms_instant now;
};

static void policy_init(struct policy_fixture *f, uint64_t intensity)
{
    memset(f, 0, sizeof(*f));
    restart_window_init(&f->window, intensity, 60000);
    f->now.ns = 1000 * MS;
}

static struct restart_decision after(struct policy_fixture *f, enum death_class class,
                                     bool was_ready, uint64_t ready_for_ms)
{
    const struct death death = {.class = class};

    return restart_policy_decide(&f->window, &f->backoff, &death,
                                 &(struct restart_inputs){.was_ready = was_ready,
                                                          .ready_for_ms = ready_for_ms,
                                                          .now = f->now});
}

Test(restart_policy, kill_after_ready_always_restarts_immediately)
{
    struct policy_fixture f;

    policy_init(&f, 3);
    for (int i = 0; i < 1000; i++) {
        cr_assert_eq(after(&f, DEATH_EXTERNAL, true, 1).action, RESTART_NOW);
    }
}

Test(restart_policy, kill_before_ready_backs_off_without_counting)
{
    static const uint64_t expected[] = {10, 20, 40, 80, 160, 320, 640, 1280, 2560, 5000, 5000};
    struct policy_fixture f;

    policy_init(&f, 0);
    for (size_t i = 0; i < sizeof(expected) / sizeof(expected[0]); i++) {
        struct restart_decision decision = after(&f, DEATH_EXTERNAL, false, 0);

        cr_assert_eq(decision.action, RESTART_DELAYED);
        cr_assert_eq(decision.delay_ms, expected[i], "death %zu: %ju", i,
                     (uintmax_t)decision.delay_ms);
    }
    /* The worker's restart backoff is reset as soon as the worker reports READY. */
    cr_assert_eq(after(&f, DEATH_EXTERNAL, true, 1).action, RESTART_NOW);
    cr_assert_eq(after(&f, DEATH_EXTERNAL, false, 0).delay_ms, 10);
}

Test(restart_policy, crash_backoff_resets_after_stable_run)
{
    struct policy_fixture f;

    policy_init(&f, 100);
    cr_assert_eq(after(&f, DEATH_CRASH, true, 100).delay_ms, 10);
    cr_assert_eq(after(&f, DEATH_CRASH, true, 100).delay_ms, 20);
    cr_assert_eq(after(&f, DEATH_CRASH, false, 0).delay_ms, 40);
    cr_assert_eq(after(&f, DEATH_CRASH, true, RESTART_DELAY_MAX_MS).delay_ms, 10);
}

Test(restart_policy, gives_up_past_the_intensity)
{
    struct policy_fixture f;

    policy_init(&f, 10);
    for (int i = 0; i < 10; i++) {
        cr_assert_eq(after(&f, DEATH_CRASH, true, 1).action, RESTART_DELAYED, "death %d", i);
        f.now.ns += 1000 * MS;
    }
    cr_assert_eq(after(&f, DEATH_CRASH, true, 1).action, RESTART_GIVE_UP);
}

Test(restart_policy, api_workers_that_crash_together_count_once)
{
    for (uint32_t workers = 1; workers <= MS_API_WORKERS_MAX; workers++) {
        struct policy_fixture f;
        struct restart_inputs inputs = {.was_ready = true};
        uint32_t tolerated = 0;

        policy_init(&f, 10);
        do {
            inputs.api_worker_bit = UINT32_C(1) << (tolerated++ % workers);
        } while (restart_policy_decide(&f.window, &f.backoff, &(struct death){.class = DEATH_CRASH},
                                       &inputs)
                     .action == RESTART_DELAYED);
        cr_assert_eq(tolerated - 1, 10 * workers);
    }
}

Test(restart_policy, does_not_give_up_when_faults_are_far_apart)
{
    struct policy_fixture f;

    policy_init(&f, 10);
    /* At this rate, there are never more than ten crashes within 60 seconds. */
    for (int i = 0; i < 100; i++) {
        cr_assert_eq(after(&f, DEATH_CRASH, true, 1).action, RESTART_DELAYED, "death %d", i);
        f.now.ns += 6000 * MS;
    }
}

Test(restart_policy, intensity_zero_gives_up_at_the_first_fault)
{
    struct policy_fixture f;

    policy_init(&f, 0);
    cr_assert_eq(after(&f, DEATH_CRASH, true, 1).action, RESTART_GIVE_UP);
}

Test(restart_policy, intensity_is_clamped)
{
    struct policy_fixture f;
    int tolerated = 0;

    policy_init(&f, UINT64_MAX);
    while (after(&f, DEATH_CRASH, true, 1).action == RESTART_DELAYED) {
        tolerated++;
    }
    cr_assert_eq(tolerated, RESTART_INTENSITY_MAX);
}

Test(restart_policy, cannot_run_ends_the_node)
{
    struct policy_fixture f;

    policy_init(&f, 10);
    cr_assert_eq(after(&f, DEATH_CANNOT_RUN, false, 0).action, RESTART_CANNOT_RUN);
}
