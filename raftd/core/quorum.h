/*
 * Quorum calculations for simple and joint configurations: commit index and election result (Raft
 * 5.3, thesis 4.3).
 */
#ifndef METASTORE_RAFTD_CORE_QUORUM_H
#define METASTORE_RAFTD_CORE_QUORUM_H

#include "raftd/core/raft.h"

enum quorum_vote {
    QUORUM_VOTE_NONE,
    QUORUM_VOTE_YES,
    QUORUM_VOTE_NO,
    QUORUM_VOTE_CONDITIONAL, /* Counts only if no voter says no or is missing; see repair.c. */
};

enum quorum_result {
    QUORUM_PENDING,
    QUORUM_WON,
    QUORUM_LOST,
};

/* Returns the highest index that a voter has acknowledged, or 0 if unknown. */
typedef raft_index (*quorum_acked_fn)(const void *ctx, node_id id);
typedef enum quorum_vote (*quorum_vote_fn)(const void *ctx, node_id id);

/*
 * Returns the highest index acknowledged by a majority of the incoming voters and by a majority of
 * the outgoing voters. An empty voter set is ignored. Returns UINT64_MAX if both sets are empty.
 */
raft_index quorum_joint_committed(const struct raft_ids *incoming, const struct raft_ids *outgoing,
                                  quorum_acked_fn acked, const void *ctx);

/*
 * Returns the result of an election that needs a majority of the incoming voters and a majority of
 * the outgoing voters. An empty voter set counts as having voted yes.
 */
enum quorum_result quorum_joint_tally(const struct raft_ids *incoming,
                                      const struct raft_ids *outgoing, quorum_vote_fn vote,
                                      const void *ctx);

#endif
