/*
 * Tests signaling and resetting an eventfd.
 */
#include "common/os/eventfd.h"

#include <criterion/criterion.h>
#include <sys/eventfd.h>

Test(event, one_reset_consumes_all_signals)
{
    int fd = eventfd(0, EFD_NONBLOCK | EFD_CLOEXEC);

    cr_assert_not(ms_eventfd_reset(fd));
    ms_eventfd_signal(fd);
    ms_eventfd_signal(fd);
    cr_assert(ms_eventfd_reset(fd));
    cr_assert_not(ms_eventfd_reset(fd));
    (void)close(fd);
}
