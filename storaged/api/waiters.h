/*
 * Priority queue of requests that wait for an applied index, ordered by that index.
 */
#ifndef METASTORE_STORAGED_API_WAITERS_H
#define METASTORE_STORAGED_API_WAITERS_H

#include <stddef.h>
#include <stdint.h>

#include "common/err.h"
#include "common/types.h"

/* Maximum number of waiters per apid. Further requests wait in the ring. */
#define WAITERS_MAX 4096u

struct waiter {
    raft_index index;
    uint64_t request;
};

/* Binary min-heap ordered by index. A zeroed struct is empty. */
struct waiters {
    struct waiter *items; /* owned */
    size_t count;
    size_t capacity;
};

/* Adds a waiter. Returns MS_EFULL if the queue already holds WAITERS_MAX waiters, or MS_ENOMEM. */
int waiters_add(struct waiters *waiters, const struct waiter *waiter);

/*
 * Copies the waiter with the lowest index to *out without removing it. Returns MS_ENOENT if the
 * queue is empty.
 */
int waiters_first(const struct waiters *waiters, struct waiter *out);

/* Removes the waiter with the lowest index. The queue must not be empty. */
void waiters_pop(struct waiters *waiters);

/* Frees the queue's memory and resets it to empty. */
void waiters_fini(struct waiters *waiters);

#endif
