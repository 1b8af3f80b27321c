/*
 * Overrides gettimeofday(), which libh2o's event loop uses, so that a test can shift the wall clock
 * by wall_step_s. Include this header in only one file of a test program.
 */
#ifndef METASTORE_TESTS_UNIT_APID_WALL_CLOCK_H
#define METASTORE_TESTS_UNIT_APID_WALL_CLOCK_H

#include <stdint.h>
#include <sys/time.h>
#include <time.h>

static int64_t wall_step_s;

int gettimeofday(struct timeval *restrict out, void *restrict zone)
{
    struct timespec now;

    (void)zone;
    (void)clock_gettime(CLOCK_REALTIME, &now);
    *out = (struct timeval){.tv_sec = now.tv_sec + wall_step_s, .tv_usec = now.tv_nsec / 1000};
    return 0;
}

#endif
