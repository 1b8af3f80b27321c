/*
 * Tests signaling and resetting an eventfd.
 */
#include "storaged/disk/event.h"

#include <criterion/criterion.h>
#include <sys/eventfd.h>

Test(event, one_reset_consumes_all_signals)
{
    int fd = eventfd(0, EFD_NONBLOCK | EFD_CLOEXEC);

    cr_assert_not(event_reset(fd));
    event_signal(fd);
    event_signal(fd);
    cr_assert(event_reset(fd));
    cr_assert_not(event_reset(fd));
    (void)close(fd);
}
