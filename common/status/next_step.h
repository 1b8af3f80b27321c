/*
 * Tells the operator what a member is waiting for, and how to start a new one. metastorectl and the
 * console both show these texts.
 */
#ifndef METASTORE_COMMON_STATUS_NEXT_STEP_H
#define METASTORE_COMMON_STATUS_NEXT_STEP_H

#include <stdio.h>

#include "common/status/status_page.h"

#define MS_WAIT_TEXT_BYTES 240

/*
 * The reasons for which the leader waits (raftd/member/plan.h). Each row is X(enumerator, number,
 * text). The text follows "member N" if the reason is about a member. A higher number is more
 * urgent. The numbers are part of the peer wire protocol. Never renumber or reuse them.
 */
#define MS_WAIT_LIST(X)                                                                                                     \
    X(BUSY, 1, "a membership change or a leadership transfer is in progress")                                               \
    X(NO_QUORUM, 2, "the leader does not reach a quorum")                                                                   \
    X(RUNNING, 10, "is not listed, and will be removed when it stops")                                                      \
    X(ABSENT, 11, "is not promoted until the leader reaches it")                                                            \
    X(CATCHING_UP, 12, "has not caught up yet")                                                                             \
    X(MISSING, 13, "a listed node has not joined; start it, or drop it from the list")                                      \
    X(NOT_VOTER, 14, "is not a voter yet; start that node, or drop it from the list")                                       \
    X(TOO_FEW, 15, "only some listed members are reachable, which is not a quorum")                                         \
    X(NO_VOTER, 16, "none of the listed peer URLs belongs to a voter of the cluster")                                       \
    X(NEEDED, 17, "is not removed while the quorum needs it; start or repair the other voters")                             \
    X(UNFIT, 18, "is not promoted while it cannot store or apply writes; check its disk and log")                           \
    X(SETTLING, 19, "is removed once the other voters have been healthy for a few seconds")                                 \
    X(STOP_LIST, 30,                                                                                                        \
      "waits to stop until another voter works or a shorter list arrives" MS_WAIT_WHY)                                      \
    X(STOP_QUORUM, 31, "waits to stop until another voter works" MS_WAIT_WHY)                                               \
    X(STOP_CATCH_UP, 32,                                                                                                    \
      "waits to stop until another member has caught up and stays healthy" MS_WAIT_WHY)                                     \
    X(STOP_NOW, 33, "is about to stop, because no other member can take its place in the quorum")                           \
    X(LEARNERS, 40, "the cluster has as many learners as the leader's --max-learners allows")                               \
    X(FULL, 41, "the cluster has the maximum number of members")                                                            \
    X(REMOVED, 42,                                                                                                          \
      "this node's member was removed; to add the node again, run metastore --resize-cluster with a list that includes it") \
    X(REPLACED, 43, "is being replaced by another node; stop this one")                                                     \
    X(URL_IN_USE, 44,                                                                                                       \
      "has this node's peer URL and is still reachable; if this persists, stop one of the two nodes")                       \
    X(READ_REPLICA, 45,                                                                                                     \
      "has this node's peer URL and is a read replica; remove that member first")                                           \
    X(NAME_IN_USE, 46, "has this node's name; to move it here, run metastorectl member replace")
#define MS_WAIT_WHY ", because the quorum needs it; a second SIGTERM stops it now"

enum ms_wait {
    MS_WAIT_NONE,
#define MS_WAIT_ENUM(enumerator, number, text) MS_WAIT_##enumerator = (number),
    MS_WAIT_LIST(MS_WAIT_ENUM)
#undef MS_WAIT_ENUM
};

/* Writes a sentence without a final period. Returns false if the reason is none or unknown. */
bool ms_wait_describe(struct ms_member_wait wait, char *dst, size_t dst_bytes);

/*
 * Prints the text for a member of `raft` whose stage is not MS_STAGE_JOINED. Its lines are
 * sentences, or indented command lines.
 */
void ms_next_step_print(const struct ms_raft_status *raft, const struct ms_status_member *member,
                        FILE *out);

#endif
