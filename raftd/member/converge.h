/*
 * Runs the planner (plan.h) on the leader: turns the list file or a request for automatic
 * membership (raftd/peer/auto_codec.h) into a declaration, and carries out one step.
 */
#ifndef METASTORE_RAFTD_MEMBER_CONVERGE_H
#define METASTORE_RAFTD_MEMBER_CONVERGE_H

#include "raftd/member/leader.h"
#include "raftd/peer/auto_codec.h"

/* Does the periodic work. Call member_leader_refresh() first, also on a follower. */
void member_converge(struct member_leader *leader);

/* Implements member_service_handle_auto(). Call member_leader_refresh() first. */
bool member_converge_request(struct member_leader *leader, const struct auto_request *request,
                             struct auto_response *out);

#endif
