/*
 * Builds the response of the ClusterStatus call. The supervisor builds the same message for the
 * admin socket, so that the status commands print the same output locally and remotely.
 */
#ifndef METASTORE_COMMON_STATUS_CLUSTER_STATUS_H
#define METASTORE_COMMON_STATUS_CLUSTER_STATUS_H

#include "common/status/cluster_health.h"
#include "common/v3/arena.h"
#include "common/v3/messages.h"

/* An arena of this size holds the response for any status. */
#define MS_CLUSTER_STATUS_ARENA_BYTES ((size_t)1 << 20)

/*
 * Fills in *out, except for its header. The message points only into the arena and to constants.
 * Returns MS_ENOMEM if the arena is full.
 */
int ms_cluster_status_build(const struct ms_node_status *node, struct v3_arena *arena,
                            struct v3_cluster_status_response *out);

#endif
