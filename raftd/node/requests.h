/*
 * Holds the proposals and reads of the local apids, and decides which commands are proposed to
 * Raft. Commands also come from storaged, and from the members that forward them to the leader.
 *
 * A committed command that the state machine does not understand would stop every member, so each
 * local command is validated first. The command is copied out of the shared IPC ring before
 * validation, so that its sender can no longer change it.
 */
#ifndef METASTORE_RAFTD_NODE_REQUESTS_H
#define METASTORE_RAFTD_NODE_REQUESTS_H

#include "raftd/api/batcher.h"
#include "raftd/api/proposals.h"
#include "raftd/api/read_queue.h"
#include "raftd/leader/transfer.h"
#include "raftd/node/storage.h"
#include "raftd/reports/cluster_version.h"
#include "raftd/reports/members.h"

/* Set the pointers in the first group, which are borrowed, and call raftd_requests_init(). */
struct raftd_requests {
    struct raftd_env *env;
    const struct raftd_storage *storage;
    const struct disk_pressure *disk;
    const struct leader_transfer *transfer;
    struct cluster_version *version;
    const struct member_reports *reports;

    struct api_clients api;
    struct proposals proposals;
    struct batcher batcher;
    struct read_queue reads;
    bool draining; /* True once the node accepts no more requests. */
    /* True if an apid might be waiting for a proposal that the next leader does not have. */
    bool proposals_at_risk;
    /*
     * True if local proposals are waiting because storaged has temporarily paused writes to free
     * disk space.
     */
    bool has_deferred_proposals;
    /*
     * Time at which to send PROPOSALS_LOST, which asks the apids to resend their pending proposals.
     * 0 if that message is not scheduled.
     */
    struct ms_instant repropose_at;
    /* The term and the Unix time of the last timestamp that this node has logged. */
    raft_term timestamp_term;
    uint64_t timestamp_s;
    struct ms_instant timestamp_at; /* No later than the reading of that time. */
};

/* Initializes the empty queues, without links to the apids. */
void raftd_requests_init(struct raftd_requests *requests);

/* Closes the links to the apids, and discards the pending requests. */
void raftd_requests_fini(struct raftd_requests *requests);

/* Stops accepting new proposals and read requests. */
void raftd_requests_drain(struct raftd_requests *requests);

/*
 * Handles a PROPOSE message from an apid. Either adds the command to the next batch of proposals or
 * rejects it. Returns MS_EPROTO if the message is too short to hold a command.
 */
int raftd_requests_handle_propose(struct raftd_requests *requests, struct api_client_ref from,
                                  const struct ms_ipc_message *message);

/* Handles INTERNAL_PROPOSAL from storaged. Returns MS_EPROTO if the command is malformed. */
int raftd_requests_handle_internal(struct raftd_requests *requests,
                                   const struct ms_ipc_message *message);

/*
 * On a follower, tells the leader the highest cluster version that this node allows. Proposes a
 * higher cluster version if one is due (raftd/reports/cluster_version.h).
 */
void raftd_requests_raise_version(struct raftd_requests *requests);

/*
 * Submits the pending read requests to the core, and the proposals unless the batcher holds them.
 * Below the minimum cluster version all keep waiting, and so does the read that makes the node
 * ready.
 */
void raftd_requests_submit(struct raftd_requests *requests);

/* Rejects the pending proposals and reads whose deadline has passed, or all if `all` is true. */
void raftd_requests_reject(struct raftd_requests *requests, bool all, enum ms_reject_reason reason);

/* ---- lost proposals ---- */

/* Sends PROPOSALS_LOST to the apids, which then resend their pending proposals. */
void raftd_requests_send_lost(struct raftd_requests *requests);

/* Schedules PROPOSALS_LOST, because forwarded proposals might have been lost. */
void raftd_requests_schedule_lost(struct raftd_requests *requests);

/* Sends a scheduled PROPOSALS_LOST if it is due, and logs a step of the leader's clock. Call this
 * function on every tick. */
void raftd_requests_tick(struct raftd_requests *requests);

/* Asks the apids to resend the proposals that a stall or a backlog has deferred, if it is over. */
void raftd_requests_resume_deferred(struct raftd_requests *requests);

/* ---- forwarded proposals ---- */

/*
 * Returns true if all forwarded proposals can be accepted. Only normal entries are allowed, because
 * membership changes go through the member service.
 */
bool raftd_requests_accepts_forwarded(const struct raftd_requests *requests,
                                      const struct raft_slice *entries);

/*
 * Adds acceptable forwarded proposals to the leader's next batch. Returns false if the caller must
 * pass them to the core instead, because the batch is full or this node is not a settled leader.
 */
bool raftd_requests_batch_forwarded(struct raftd_requests *requests,
                                    const struct raft_slice *entries);

/*
 * Rejects proposals that another member forwarded to this node, and tells that member which ones
 * were rejected. A leader still appends those that are acceptable by themselves, so that a lease
 * renewal or a delete does not wait for the stalled puts in its batch.
 *
 * The rejection is permanent if a proposal is too large or the disks remain full. Otherwise it is
 * temporary, and the sender retries, possibly with another leader. The sender also retries after a
 * timeout if the rejection is lost.
 *
 * Even a temporary rejection lists the operation ids. The sender's apid needs them, because it
 * reports an operation as failed only if it knows that every attempt was rejected.
 */
void raftd_requests_reject_forwarded(struct raftd_requests *requests,
                                     const struct raft_message *message);

/* Passes a PEERS_CONTROL_PROPOSALS_REJECTED on to the apids. Returns MS_EPROTO if it is malformed.
 */
int raftd_requests_handle_rejections(struct raftd_requests *requests, const uint8_t *data,
                                     size_t len_bytes);

/*
 * Call this right before proposing the command `next`. If this node is the leader, and the command
 * is its first write in the current second, proposes a timestamp. The two share one sync.
 */
void raftd_requests_log_time(struct raftd_requests *requests, const uint8_t *next,
                             size_t next_bytes);

#endif
