/*
 * Waits until a node with --auto-membership may start its workers. This code runs in the lookup
 * helper (lookup.h), for a node that has no data or has the data of a removed member.
 *
 * The node asks every node in --initial-cluster for its state (raftd/peer/auto_codec.h), and
 * responds to the same request from them. It then follows these rules:
 *
 *   - A node without data asks the leader to add it as a learner.
 *   - The first node in --initial-cluster bootstraps a cluster of one member. It does so only if
 *     all listed nodes have recently reported that they have no data and the same list. None of
 *     them may have seen an existing cluster. The wait has no timeout, because a node that does
 *     not respond might belong to an existing cluster. This includes a file's undeclared nodes.
 *   - A node must not add itself if it was removed or is not in its own --initial-cluster. It waits
 *     until the leader's membership has a member with its peer URL. If --initial-cluster is a
 *     file, a removed node adds itself too while the file declares it, unless it has a successor.
 */
#ifndef METASTORE_RAFTD_JOIN_AUTO_JOIN_H
#define METASTORE_RAFTD_JOIN_AUTO_JOIN_H

#include <stddef.h>
#include <stdint.h>

#include "common/base/err.h"
#include "common/ipc/control.h"
#include "common/ipc/offline.h"

struct auto_join_fds {
    int bundle; /* The peer credentials, or -1. Borrowed. */
    size_t listener_count;
    int listeners[MS_LISTENERS_MAX]; /* Listening sockets for peers. auto_join_run() closes them. */
};

/*
 * Serves MS_OFFLINE_AUTO_JOIN. Waits without a time limit until the node may start, and logs why it
 * is waiting. On success, stores an enum ms_offline_step in *next_step. For MS_OFFLINE_STEP_JOIN,
 * also updates request->config as lookup_adopt() does.
 */
int auto_join_run(struct ms_offline_request *request, const struct auto_join_fds *fds,
                  uint64_t *next_step, struct ms_err *err);

#endif
