/*
 * Blocked links, which carry heartbeats but no entries. The usual cause is a wrong MTU.
 *
 * The transport finds that a connection is stalled, and soon replaces it with one that looks
 * healthy until it stalls too. This module remembers the finding in between, and decides whether
 * another leader would help.
 */
#ifndef METASTORE_RAFTD_REPORTS_BLOCKAGE_H
#define METASTORE_RAFTD_REPORTS_BLOCKAGE_H

#include "raftd/reports/members.h"

struct blocked_peer {
    node_id id;
    raft_term term;
    raft_index match;     /* What the peer had stored, if this node is the leader. */
    struct ms_instant at; /* The last time at which the link was seen to be blocked. */
};

/* Set `reports`, which is borrowed, and zero the rest. */
struct blockage {
    const struct member_reports *reports;
    size_t count;
    struct blocked_peer peers[MS_STATUS_MEMBERS_MAX]; /* If it is full, no peer is added. */
};

/* Forgets the findings that are old, or that a stored entry disproves. Call this on every tick. */
void blockage_tick(struct blockage *blockage, const struct raft_status *status,
                   struct ms_instant now);

/* Records that the link from this node to a peer is blocked. */
void blockage_record(struct blockage *blockage, const struct raft_status *status, node_id peer,
                     struct ms_instant now);

/* Returns true if the link from this node to a peer is blocked. */
bool blockage_has(const struct blockage *blockage, node_id peer);

/* Returns the voters to which the link from this node is blocked, for its health report. */
uint64_t blockage_voters(const struct blockage *blockage);

/*
 * Returns true if blocked links, in either direction, leave this leader without a quorum, and the
 * other voters could form one without it.
 */
bool blockage_should_make_way(const struct blockage *blockage, struct ms_instant now);

/* Adds MS_PROBLEM_BLOCKED to the voters that the leader's entries do not reach. */
void blockage_publish(const struct blockage *blockage, struct ms_raft_status *status);

#endif
