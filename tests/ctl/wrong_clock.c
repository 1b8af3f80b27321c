/*
 * Shifts the wall clock, when loaded with LD_PRELOAD. WRONG_CLOCK names a symbolic link whose
 * target is the offset in seconds, so that a test can set the clock of running processes.
 */
#include <stdlib.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

int clock_gettime(clockid_t id, struct timespec *out)
{
    const char *link = getenv("WRONG_CLOCK");
    const int rc = (int)syscall(SYS_clock_gettime, id, out);
    char offset[32] = "";

    if (id == CLOCK_REALTIME && link != nullptr && readlink(link, offset, sizeof(offset) - 1) > 0) {
        out->tv_sec += strtol(offset, nullptr, 10);
    }
    return rc;
}
