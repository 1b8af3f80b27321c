/*
 * Finds the id of a joining node, by asking the cluster for the member that has the node's peer
 * URL.
 *
 * The workers need the id at startup, so the supervisor first runs this code in a separate process,
 * the lookup helper. The helper has the same sandbox as raftd.
 */
#ifndef METASTORE_RAFTD_JOIN_LOOKUP_H
#define METASTORE_RAFTD_JOIN_LOOKUP_H

#include "common/base/err.h"
#include "common/config/config.h"
#include "common/node/conf_state.h"

/*
 * Asks the other members in config->members, for up to the request timeout. On success, replaces
 * the fields `id`, `members` and `join_index` with the cluster's values. bundle_fd is borrowed, and
 * holds the peer credentials if peers use TLS. Errors:
 *
 *   MS_ETIMEDOUT  no member responded
 *   MS_ENOENT     no member has this node's peer URL
 *   MS_EEXIST     the member with this node's peer URL already has a data directory
 */
int lookup_run(struct ms_config *config, int bundle_fd, struct ms_err *err);

/*
 * Sets the fields `id`, `members` and `join_index` of *config from the membership at `index`, in
 * which `self` is this node. Returns MS_EFULL if the peer URLs do not fit.
 */
int lookup_adopt(struct ms_config *config, const struct ms_conf_state *conf, raft_index index,
                 const struct ms_conf_member *self, struct ms_err *err);

#endif
