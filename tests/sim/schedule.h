/*
 * Event queue ordered by virtual time. Events with the same time are returned in insertion order.
 */
#ifndef METASTORE_TESTS_SIM_SCHEDULE_H
#define METASTORE_TESTS_SIM_SCHEDULE_H

#include <stddef.h>
#include <stdint.h>

#include "common/base/types.h"

enum event_kind {
    EVENT_TICK, /* A node's clock ticks. */
    /*
     * A message arrives. The event owns the payload. `generation` identifies the recipient machine,
     * because a new machine can take over the node id of an earlier one.
     */
    EVENT_PACKET,
    EVENT_WORK,  /* raftd processes its pending work. */
    EVENT_DISK,  /* A batch of log records becomes durable. `generation` is the batch number. */
    EVENT_APPLY, /* storaged applies entries. `generation` identifies the storaged process. */
    /*
     * A disk read has finished. It fetched old log entries that the Raft core needs. `generation`
     * identifies the raftd process.
     */
    EVENT_FETCH,
    EVENT_SNAPSHOT, /* storaged writes a snapshot. `generation` identifies the storaged process. */
    /*
     * A snapshot was delivered. `generation` identifies the raftd process that sent it, and the
     * payload identifies the recipient.
     */
    EVENT_SENT_SNAPSHOT,
    EVENT_LOST_SNAPSHOT, /* A snapshot was lost. The fields are as for EVENT_SENT_SNAPSHOT. */
    EVENT_START_RAFTD,
    EVENT_START_STORAGE,
    /*
     * A client's timer fires. `node` is the client number, and `generation` identifies the timer.
     */
    EVENT_CLIENT,
    EVENT_MEMBERS,
    EVENT_RETURN, /* A recently removed member, identified by `node`, is added again. */
    EVENT_FAULT,
    EVENT_HEAL_NETWORK,
};

struct event {
    uint64_t at;
    uint64_t order;
    enum event_kind kind;
    node_id node;
    uint64_t generation;
    void *payload;
};

/* A min-heap of events. */
struct schedule {
    struct event *items;
    size_t count;
    size_t capacity;
    uint64_t order;
};

/* Inserts a copy of the event. */
void schedule_add(struct schedule *schedule, const struct event *event);
/* Removes the earliest event and stores it in *out. Returns false if the queue is empty. */
bool schedule_next(struct schedule *schedule, struct event *out);
/* Frees the heap. The caller must first free the payloads of any remaining events. */
void schedule_fini(struct schedule *schedule);

#endif
