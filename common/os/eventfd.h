/*
 * Lets one storaged thread wake another through a non-blocking eventfd.
 */
#ifndef METASTORE_COMMON_OS_EVENTFD_H
#define METASTORE_COMMON_OS_EVENTFD_H

#include <assert.h>
#include <errno.h>
#include <stdint.h>
#include <unistd.h>

/* Makes the eventfd readable. Any thread may call this. */
static inline void ms_eventfd_signal(int fd)
{
    const uint64_t one = 1;
    ssize_t written = write(fd, &one, sizeof(one));

    /* EAGAIN means that the counter is full, so the eventfd is already readable. */
    assert(written == (ssize_t)sizeof(one) || errno == EAGAIN);
    (void)written;
}

/* Resets a non-blocking eventfd or timerfd. Returns true if it was readable. */
static inline bool ms_eventfd_reset(int fd)
{
    uint64_t count;

    return read(fd, &count, sizeof(count)) == (ssize_t)sizeof(count);
}

#endif
