/*
 * The leader's side of automatic membership (raftd/peer/auto_codec.h).
 *
 * The leader compares a request with the applied membership, and starts at most one change. The
 * sender repeats the request until nothing is left to do. Every change must pass the rules that
 * apply to an operator's requests (rules.h).
 *
 * AUTO_JOIN removes the member that has the sender's peer URL, if there is one, and adds the sender
 * as a learner that is promoted automatically. The learner's entry contains the id of the sender's
 * data directory (the data id), so no other data directory can ever act as that member.
 *
 * AUTO_RESIZE removes the members that are not listed. For each listed node that is not a member,
 * it adds a reserved member: a learner without a data id. When the node joins, the reserved member
 * gets the node's data id.
 *
 * If --initial-cluster is a file, the leader also resizes the cluster without a request. It then
 * removes only members that are stopping or down, because its copy of the file may be outdated, or
 * may declare a size that never takes effect.
 */
#ifndef METASTORE_RAFTD_MEMBER_AUTO_LEADER_H
#define METASTORE_RAFTD_MEMBER_AUTO_LEADER_H

#include "raftd/member/leader.h"
#include "raftd/peer/auto_codec.h"

/*
 * Implements member_service_handle_auto(). Sets out->is_done if the request is fulfilled, and
 * out->text otherwise. Call member_leader_refresh() first.
 */
bool auto_leader_step(struct member_leader *leader, const struct auto_request *request,
                      struct auto_response *out);

/* Implements member_service_converge(). Call member_leader_refresh() first. */
void auto_leader_converge(struct member_leader *leader);

#endif
