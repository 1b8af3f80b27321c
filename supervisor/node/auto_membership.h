/*
 * The supervisor's part of --auto-membership and --resize-cluster. The lookup helper talks to the
 * peers and decides what to do (raftd/join/auto_join.h). The supervisor changes the data directory.
 */
#ifndef METASTORE_SUPERVISOR_NODE_AUTO_MEMBERSHIP_H
#define METASTORE_SUPERVISOR_NODE_AUTO_MEMBERSHIP_H

#include "common/base/err.h"

struct supervisor;

/*
 * Blocks until the node is a member, and records its id. Returns at once without --auto-membership,
 * or if the data directory already belongs to a member. During the wait, client connections are
 * closed at once.
 *
 * The listeners and the peer credentials must be ready. SIGTERM and SIGINT must be blocked. If one
 * arrives, sets s->stop_signal_at and returns MS_EAGAIN.
 */
int auto_membership_wait(struct supervisor *s, struct ms_err *err);

/* Reads the file in --initial-cluster, and tells raftd if the declared nodes have changed. */
void auto_membership_follow(struct supervisor *s);

/*
 * Marks the data directory as that of a removed member, and logs any failure. Returns true if the
 * node can wait to rejoin the cluster without restarting this process. Returns false if the process
 * must be restarted first, or if marking the directory failed.
 */
bool auto_membership_record_removal(struct supervisor *s);

/* Runs --resize-cluster. Needs only s->program_fd and the metrics page, and no data directory. */
int auto_membership_resize(struct supervisor *s, struct ms_err *err);

#endif
