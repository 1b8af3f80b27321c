/*
 * Tests the clocks, and time arithmetic at the limits of its range.
 */
#include "common/base/clock.h"

#include <criterion/criterion.h>
#include <fcntl.h>
#include <sched.h>
#include <string.h>
#include <sys/wait.h>
#include <time.h>
#include <unistd.h>

Test(clock, now_is_monotonic)
{
    struct ms_instant before = ms_clock_now();

    for (int i = 0; i < 1000; i++) {
        struct ms_instant after = ms_clock_now();

        cr_assert_geq(after.ns, before.ns);
        before = after;
    }
}

/*
 * Simulates a system suspend by using a time namespace in which only CLOCK_BOOTTIME has advanced.
 */
Test(clock, now_includes_suspended_time)
{
    static const char offset[] = "boottime 1000 0";
    struct ms_instant before = ms_clock_now();
    int status;
    pid_t child;
    int fd;

    if (unshare(CLONE_NEWTIME) != 0) {
        cr_skip("time namespaces are not permitted here");
    }
    fd = open("/proc/self/timens_offsets", O_WRONLY | O_CLOEXEC);
    cr_assert_eq(write(fd, offset, strlen(offset)), (ssize_t)strlen(offset));
    (void)close(fd);
    child = fork(); /* Fork, because only child processes enter the new time namespace. */
    if (child == 0) {
        _exit(ms_clock_elapsed_ms(before, ms_clock_now()) >= 1000000 ? 0 : 1);
    }
    cr_assert_eq(waitpid(child, &status, 0), child);
    cr_assert_eq(status, 0);
}

Test(clock, wall_clock_matches_time)
{
    time_t before_s = time(NULL);
    uint64_t now_ms = ms_clock_wall_ms();
    time_t after_s = time(NULL);

    /* time() may use a coarser clock that lags by one tick. */
    cr_assert_geq(now_ms / 1000, (uint64_t)before_s);
    cr_assert_leq(now_ms / 1000, (uint64_t)after_s + 1);
}

Test(clock, elapsed_is_zero_when_later_is_earlier)
{
    struct ms_instant early = {5};
    struct ms_instant late = {2000005};

    cr_assert_eq(ms_clock_elapsed_ns(early, late), 2000000);
    cr_assert_eq(ms_clock_elapsed_ms(early, late), 2);
    cr_assert_eq(ms_clock_elapsed_ns(late, early), 0);
    cr_assert_eq(ms_clock_elapsed_ms(late, early), 0);
    cr_assert_eq(ms_clock_elapsed_ns(early, early), 0);
}

Test(clock, add_saturates_on_overflow)
{
    struct ms_instant at = {7};

    cr_assert_eq(ms_clock_add_ms(at, 3).ns, 3000007);
    cr_assert_eq(ms_clock_add_ms(at, UINT64_MAX).ns, UINT64_MAX);
    cr_assert_eq(ms_clock_add_ms((struct ms_instant){UINT64_MAX}, 1).ns, UINT64_MAX);
}
