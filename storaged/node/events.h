/*
 * The descriptors in the store node's epoll set.
 */
#ifndef METASTORE_STORAGED_NODE_EVENTS_H
#define METASTORE_STORAGED_NODE_EVENTS_H

#include "common/base/err.h"

/*
 * Tag that identifies a descriptor in the epoll set. The wakeup descriptors of all IPC links share
 * one tag.
 */
enum node_event {
    NODE_EVENT_DOORBELL = 0,
    NODE_EVENT_LOG = 1,
    NODE_EVENT_SNAPSHOT = 2,
    NODE_EVENT_RECEIVED = 3,
    NODE_EVENT_INSTALLED = 4,
    NODE_EVENT_REVERIFY = 5,
    NODE_EVENT_HASHED = 6,
    NODE_EVENT_STATE_KEPT = 7,
    NODE_EVENT_BACKUP = 8,
    NODE_EVENT_SEGMENT = 9,
};

/* Adds a descriptor to the epoll set, with the tag `what`. Returns MS_EIO on failure. */
int node_events_watch(int epoll_fd, int fd, enum node_event what, struct ms_err *err);

#endif
