/*
 * Processes the Raft core's Ready batches, and returns the results of their storage work to the
 * core.
 *
 * The order within a Ready batch is fixed. The core's new state is published on the status page
 * first. Messages to storaged, peers and apids are sent afterward.
 */
#ifndef METASTORE_RAFTD_NODE_READY_H
#define METASTORE_RAFTD_NODE_READY_H

#include "raftd/leader/election_events.h"
#include "raftd/node/outbox.h"
#include "raftd/node/publisher.h"

/* Set the pointers in the first group, which are borrowed, and zero the rest. */
struct ready_handler {
    struct raftd_env *env;
    const struct disk_pressure *disk;
    struct raftd_storage *storage;
    struct raftd_requests *requests;
    struct raftd_outbox *outbox;
    struct raftd_members *members;
    struct raftd_publisher *publisher;
    struct member_service *service;
    struct admission *admission;
    struct health *health;
    struct election *election;
    struct election_events *election_events;
    struct read_lease *lease;

    /*
     * Number of received snapshots that the Raft log has recorded durably, but that storaged has
     * not applied yet.
     */
    size_t installing;
    /*
     * While a snapshot is being installed, responses to log writes (MsgStorageAppendResp) are held
     * back. This field holds the latest one, which is delivered to the Raft core after the snapshot
     * is applied. Its index is 0 if no response is waiting.
     */
    struct raft_message held_response;
};

/* Releases a response that is still held back. */
void ready_handler_fini(struct ready_handler *handler);

/* Processes the core's Ready batches until none is left. */
void ready_handler_run(struct ready_handler *handler);

/*
 * Handles a MsgStorageAppend whose data has become durable. Delivers the responses that are
 * attached to the message. If the message contains a snapshot, also queues the snapshot for the
 * state machine.
 */
void ready_handler_written(struct ready_handler *handler, struct raft_message *message);

/* Called after the state machine has applied the entries or the snapshot of `message`. */
void ready_handler_applied(struct ready_handler *handler, const struct raft_message *message);

#endif
