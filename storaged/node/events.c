#include "storaged/node/events.h"

#include <errno.h>
#include <sys/epoll.h>

int node_events_watch(int epoll_fd, int fd, enum node_event what, struct ms_err *err)
{
    struct epoll_event event = {.events = EPOLLIN, .data = {.u32 = (uint32_t)what}};

    if (epoll_ctl(epoll_fd, EPOLL_CTL_ADD, fd, &event) != 0) {
        return ms_err_set(err, MS_EIO, errno, "cannot add a descriptor to the epoll set");
    }
    return MS_OK;
}
