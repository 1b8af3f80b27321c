#include "tests/simulator/machine/events.h"

#include "tests/simulator/machine/world.h"

enum {
    EVENTS_MAX = 4096
};

static int epoll_fd;
static uint64_t rounds;
static bool are_expected;

void events_init(void)
{
    epoll_fd = epoll_create1(0);
    REQUIRE(epoll_fd >= 0);
}

void events_control(int operation, int fd, uint32_t events, struct event_handler *handler)
{
    struct epoll_event event = {events, {.ptr = handler}};

    REQUIRE(fd < 0 || epoll_ctl(epoll_fd, operation, fd, &event) == 0 || errno == EPERM);
}

static const struct event_handler *handler_of(const struct epoll_event *event)
{
    return event->data.ptr;
}

static int compare_events(const void *a, const void *b)
{
    return handler_of(a)->order - handler_of(b)->order;
}

void events_dispatch(void)
{
    static struct epoll_event events[EVENTS_MAX];
    const int count = epoll_wait(epoll_fd, events, EVENTS_MAX, 0);

    REQUIRE(count >= 0 && count < EVENTS_MAX);
    rounds++;
    are_expected = false;
    qsort(events, count, sizeof(events[0]), compare_events);
    for (const struct epoll_event *event = events; event < events + count; event++) {
        handler_of(event)->handle(handler_of(event)->ctx, event->events);
    }
}

uint64_t events_round(void)
{
    return rounds;
}

void events_expect(void)
{
    are_expected = true;
}

bool events_are_expected(void)
{
    return are_expected;
}
