/*
 * Progress tracker: the current configuration and the replication progress of each member.
 */
#ifndef METASTORE_RAFTD_CORE_TRACKER_H
#define METASTORE_RAFTD_CORE_TRACKER_H

#include "raftd/core/progress.h"
#include "raftd/core/quorum.h"
#include "raftd/core/raft.h"

/*
 * Invariants: `peers` is sorted by id and is exactly the union of voters, voters_outgoing and
 * learners. The lists in `conf` are sorted. A configuration change invalidates all pointers into
 * `peers`.
 */
struct tracker {
    struct raft_conf_state conf;
    size_t count;
    struct progress peers[RAFT_MEMBERS_MAX];
    /*
     * Session number given to the most recently added member. Session numbers distinguish a
     * re-added member from the earlier member with the same id (see struct progress).
     */
    uint64_t last_session;
    size_t max_inflight_messages;
    uint64_t max_inflight_bytes;
};

/* Returns true if the list contains `id`. The list need not be sorted. */
bool core_ids_contain(const struct raft_ids *ids, node_id id);
/*
 * Inserts `id` into a sorted list, unless it is already present. Returns MS_EFULL if the list has
 * RAFT_MEMBERS_MAX ids.
 */
int core_ids_add(struct raft_ids *ids, node_id id);

/* Removes `id` from a sorted list, if it is present. */
void core_ids_remove(struct raft_ids *ids, node_id id);
/*
 * Stores the sorted union of a and b in *out. Returns MS_EFULL if the union exceeds
 * RAFT_MEMBERS_MAX.
 */
int core_ids_union(const struct raft_ids *a, const struct raft_ids *b, struct raft_ids *out);

/* Returns a member's progress, or NULL if `id` is not a member. */
struct progress *tracker_find(struct tracker *tracker, node_id id);

/* Returns a member's progress as read-only, or NULL if `id` is not a member. */
const struct progress *tracker_get(const struct tracker *tracker, node_id id);

/* Stores the voters of both halves of the configuration in *out, sorted by id. */
void tracker_voters(const struct tracker *tracker, struct raft_ids *out);

/*
 * Returns true if `id` is a voter. In a joint configuration, both the incoming and the outgoing
 * voters count.
 */
bool tracker_is_voter(const struct tracker *tracker, node_id id);
/* Returns true if `id` is the only voter, so that no other node can become leader. */
bool tracker_is_sole_voter(const struct tracker *tracker, node_id id);
/* Returns the highest index replicated on a quorum, or UINT64_MAX if there are no voters. */
raft_index tracker_committed(const struct tracker *tracker);
/*
 * Returns the number of the latest heartbeat round that a quorum has acknowledged. The leader uses
 * these rounds to confirm ReadIndex requests.
 */
uint64_t tracker_reads_confirmed(const struct tracker *tracker);
/*
 * Like tracker_reads_confirmed(), but counts the two members in `ids` toward the quorum without any
 * heartbeat response. The caller passes the leader and the follower that requested a read. Returns
 * UINT64_MAX if these two alone are a quorum.
 */
uint64_t tracker_reads_confirmed_with(const struct tracker *tracker, const node_id ids[static 2]);

/* Returns true if a quorum of voters has been active since the last quorum check. */
bool tracker_quorum_active(const struct tracker *tracker);

/* Clears all recorded votes. */
void tracker_reset_votes(struct tracker *tracker);
/* Records a member's vote. Only the first vote from each member counts. */
void tracker_record_vote(struct tracker *tracker, node_id id, enum quorum_vote vote);

/* Returns the election result, and stores the numbers of granted and rejected votes. */
enum quorum_result tracker_tally(const struct tracker *tracker, size_t *granted, size_t *rejected);

/* Empties the tracker, and frees each peer's record of unacknowledged MsgApps. */
void tracker_fini(const struct raft_alloc *alloc, struct tracker *tracker);

#endif
