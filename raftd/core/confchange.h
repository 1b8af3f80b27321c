/*
 * Configuration changes: validates and applies simple and joint membership changes (Raft thesis 4.1
 * and 4.3).
 *
 * These functions modify a copy of the progress tracker. After any status other than MS_OK the copy
 * is undefined and the caller must discard it. Existing peers keep their inflight windows (records
 * of unacknowledged MsgApps). The windows of new peers are not allocated here.
 */
#ifndef METASTORE_RAFTD_CORE_CONFCHANGE_H
#define METASTORE_RAFTD_CORE_CONFCHANGE_H

#include "raftd/core/tracker.h"

/*
 * These rules apply to all confchange functions. They return MS_EINVAL and set *reason if the
 * change is invalid for the current configuration or would exceed RAFT_MEMBERS_MAX. The last_index
 * parameter is the log index at which the leader starts probing the logs of new members.
 */

/* Applies changes that add or remove at most one voter, without using a joint configuration. */
int confchange_simple(struct tracker *tracker, raft_index last_index,
                      const struct raft_change *changes, size_t count, const char **reason);

/*
 * Enters a joint configuration. The current voters become the outgoing voter set, and the changes
 * are applied to the incoming voter set. If auto_leave is true, the leader later leaves the joint
 * configuration automatically.
 */
int confchange_enter_joint(struct tracker *tracker, raft_index last_index, bool auto_leave,
                           const struct raft_change *changes, size_t count, const char **reason);

/*
 * Leaves a joint configuration. Drops the outgoing voter set and turns the members in learners_next
 * into learners.
 */
int confchange_leave_joint(struct tracker *tracker, const char **reason);
/*
 * Applies a configuration change. The change's transition type and its number of single changes
 * determine whether this function calls confchange_simple(), confchange_enter_joint() or
 * confchange_leave_joint().
 */
int confchange_apply(struct tracker *tracker, raft_index last_index,
                     const struct raft_conf_change *change, const char **reason);
/* Initializes an empty tracker from a stored configuration. */
int confchange_restore(struct tracker *tracker, raft_index last_index,
                       const struct raft_conf_state *conf, const char **reason);

#endif
