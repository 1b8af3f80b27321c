/*
 * Bodies of the messages between apid and raftd. catalog.h lists the messages.
 */
#ifndef METASTORE_COMMON_IPC_API_RAFT_MESSAGES_H
#define METASTORE_COMMON_IPC_API_RAFT_MESSAGES_H

#include <stdint.h>

#include "common/base/types.h"

/*
 * PROPOSE: asks raftd to replicate the command in the payload (common/kv/command.h). If raftd or
 * storaged restarts, apid resends the command with the same id, and the state machine discards
 * duplicates. The response is APPLY_RESULT from storaged, or PROPOSE_REJECTED if the proposal
 * definitely did not enter the log.
 */
struct ms_propose {
    struct ms_op_id id;
    /*
     * deadline on CLOCK_BOOTTIME; raftd is allowed to reject the proposal if there is still no
     * leader at that time
     */
    uint64_t deadline_ns;
};

enum ms_reject_reason {
    MS_REJECTED_NO_LEADER = 1,
    MS_REJECTED_NO_SPACE = 2, /* the disk that holds the Raft log is full */
    MS_REJECTED_BUSY = 3,     /* too many uncommitted entries */
    MS_REJECTED_TOO_LARGE = 4,
    /*
     * this node was removed from the cluster, so it will never receive a result, even if the
     * proposal is resent
     */
    MS_REJECTED_REMOVED = 5,
    /*
     * the rejection is temporary; apid should resend the proposal when it next receives
     * PROPOSALS_LOST
     */
    MS_REJECTED_RETRY_LATER = 6,
    MS_REJECTED_VERSION = 7, /* the command is not valid in the current cluster version */
};

/*
 * PROPOSE_REJECTED: one copy of a proposal did not enter the Raft log. If apid resent the proposal,
 * another copy might still be applied.
 */
struct ms_propose_rejected {
    struct ms_op_id id;
    uint32_t reason; /* enum ms_reject_reason */
    uint32_t pad;
};

/*
 * READ_INDEX: requests the index that must be applied before a linearizable read is safe. One
 * request serves all waiting reads.
 */
struct ms_read_index {
    uint64_t request; /* request id; unique within one run of the apid process */
    uint64_t deadline_ns;
};

/*
 * READ_READY: the response to READ_INDEX. On success, `reason` is 0, and reads are safe once the
 * store has applied the log up to `index`. On failure, `reason` is an enum ms_reject_reason and
 * `index` is 0.
 */
struct ms_read_ready {
    uint64_t request;
    raft_index index;
    uint32_t reason;
    uint32_t pad;
};

/*
 * MEMBER_REQUEST and MEMBER_RESPONSE are defined in common/ipc/member_request.h. The request's
 * payload is the peer URL. The response's payload is the reason for a rejection, as text.
 */

/*
 * PROPOSALS_LOST: earlier proposals may have been lost on the way to the leader, because of an
 * election or a broken connection. apid must resend all pending proposals with the same ids.
 */
struct ms_proposals_lost {
    raft_term term; /* current Raft term; used only in diagnostic messages */
};

#endif
