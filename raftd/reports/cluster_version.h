/*
 * Raises the cluster version (common/node/version.h). Also rejects commands that require a later
 * version than the current one, so that they never enter the Raft log.
 *
 * Each member has a maximum version, set by its build and --max-cluster-version. While its maximum
 * is above the current version, the member reports the maximum to the leader on every tick. The
 * leader proposes the lowest maximum of all members, including learners. It needs a report from
 * each member within the last election timeout, so the version is not raised while a member is down
 * or runs an older build. A new cluster with automatic membership begins with one member, so it
 * also waits until the other listed nodes have been added, which may run the previous release.
 *
 * Every log begins at version 1, because all initial members must write the same first entries,
 * whatever their release. The raise from there, or from an older store's version, to the minimum
 * needs no reports, because every accepted peer supports that version. A leader proposes it at
 * once. A node proposes no other command until it has applied that raise.
 *
 * Each node checks the commands from its own workers against the cluster version that it has
 * applied. The version never decreases, so a command that passed this check needs no second check
 * on the leader.
 */
#ifndef METASTORE_RAFTD_REPORTS_CLUSTER_VERSION_H
#define METASTORE_RAFTD_REPORTS_CLUSTER_VERSION_H

#include <stddef.h>
#include <stdint.h>

#include "common/config/config.h"
#include "common/kv/op.h"
#include "common/node/conf_state.h"
#include "raftd/core/raft.h"
#include "raftd/peer/peers.h"

struct cluster_version_report {
    node_id member;
    uint32_t allowed;
    struct ms_instant expires_at;
};

/*
 * The caller must set the fields of the first group, and must zero all other fields. The pointers
 * are borrowed.
 */
struct cluster_version {
    const struct ms_config *config;
    const struct peers_network *network;
    const struct raft_basic_status *basic;
    const struct ms_conf_state *conf;
    uint32_t minimum; /* MS_CLUSTER_VERSION_MIN, except in tests. */

    /*
     * The highest cluster version that storaged has reported as applied, or 0 before the first
     * report.
     */
    uint32_t current;
    bool awaits_list; /* The cluster is new, and has not had as many members as are listed. */
    node_id leader;   /* The leader as of the last cluster_version_run(). */
    struct ms_instant leader_since;
    struct ms_instant next_report_at;
    struct ms_instant next_proposal_at;
    struct cluster_version_report reports[MS_STATUS_MEMBERS_MAX];
    struct ms_op_tree scratch;
};

/* Returns the highest cluster version that this build and --max-cluster-version allow. */
uint32_t cluster_version_allowed(const struct cluster_version *version);

/* Returns true once this node has applied the minimum version, and so may propose commands. */
static inline bool cluster_version_has_minimum(const struct cluster_version *version)
{
    return version->current >= version->minimum;
}

/*
 * Records the cluster version that storaged has applied. Does nothing unless it is higher than the
 * recorded version.
 */
void cluster_version_applied(struct cluster_version *version, uint64_t applied);

/*
 * Checks whether the cluster version allows an encoded command from an apid or from storaged. The
 * command must not be in shared memory.
 *
 *   MS_OK        the command may be proposed once cluster_version_has_minimum()
 *   MS_EAGAIN    the command requires a later version, which a new leader may be about to set
 *   MS_EVERSION  the command requires a later version
 *   MS_ECORRUPT  the command is malformed, or only raftd may propose it
 */
int cluster_version_check_command(struct cluster_version *version, const uint8_t *data,
                                  size_t len_bytes, struct ms_instant now);

/* Handles a PEERS_CONTROL_CLUSTER_VERSION message. Returns MS_EPROTO if it is malformed. */
int cluster_version_handle_report(struct cluster_version *version, node_id from,
                                  const uint8_t *data, size_t len_bytes, struct ms_instant now);

/*
 * Does the periodic work of raising the cluster version. A follower reports its highest allowed
 * version to the leader when a report is due. Returns the version that the caller must propose now,
 * or 0 if there is none.
 */
uint32_t cluster_version_run(struct cluster_version *version, struct ms_instant now);

#endif
