/*
 * Waits until a node with --auto-membership may start its workers. This code runs in the lookup
 * helper (lookup.h), for a node that has no data or has the data of a removed member.
 *
 * The node asks every node in --initial-cluster for its state (raftd/peer/auto_codec.h), and
 * responds to the same question from them.
 *
 * - A node without data asks the leader to add it as a learner.
 * - The first node in the list bootstraps a cluster of one member, if every listed node has just
 *   responded that it has no data and has the same list. A node that does not respond might hold a
 *   cluster, so no timeout applies. A node that has once seen a cluster prevents the bootstrap.
 * - A node must not add itself if it was removed or is not in its own --initial-cluster. It waits
 *   until the leader's membership has a member with its peer URL.
 */
#ifndef METASTORE_RAFTD_AUTO_JOIN_H
#define METASTORE_RAFTD_AUTO_JOIN_H

#include <stddef.h>
#include <stdint.h>

#include "common/err.h"
#include "common/ipc/control.h"
#include "common/ipc/offline.h"

struct auto_join_fds {
    int bundle; /* The peer credentials, or -1. Borrowed. */
    size_t listener_count;
    int listeners[MS_LISTENERS_MAX]; /* Listening sockets for peers. auto_join_run() closes them. */
};

/*
 * Serves MS_OFFLINE_AUTO_JOIN. Waits without a time limit, and logs the reason. On success, stores
 * an enum ms_offline_step in *next_step. For MS_OFFLINE_STEP_JOIN, also updates request->config as
 * lookup_adopt() does.
 */
int auto_join_run(struct ms_offline_request *request, const struct auto_join_fds *fds,
                  uint64_t *next_step, struct ms_err *err);

#endif
