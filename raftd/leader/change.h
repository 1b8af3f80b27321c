/*
 * The cause of a leader change, and the peer control message that carries it.
 *
 * Only the old leader knows why it gave up leadership, and only the new leader knows why it
 * campaigned. Each of them tells the other members, so that every member's event history names the
 * cause. The message has no effect on consensus.
 */
#ifndef METASTORE_RAFTD_LEADER_CHANGE_H
#define METASTORE_RAFTD_LEADER_CHANGE_H

#include <stddef.h>
#include <stdint.h>

#include "common/base/err.h"
#include "common/base/types.h"

#define LEADER_CHANGE_BYTES      34
#define LEADER_CHANGE_TEXT_BYTES 256

/*
 * X(enumerator, name in events, true if the change was planned, what the previous leader did)
 *
 * The position of a row is sent to other members, so add new rows at the end.
 */
/* clang-format off */
#define LEADER_CAUSES(X)                                                                              \
    X(UNKNOWN,         "unknown",               false, "was replaced for a reason that this member does not know") \
    X(BOOTSTRAP,       "bootstrap",             true,  "the cluster was just created")                \
    X(STARTUP,         "startup",               true,  "no leader was known after a restart")         \
    X(TIMEOUT,         "election_timeout",      false, "missed the election timeout")                 \
    X(CONNECTION_LOST, "connection_lost",       false, "missed the election timeout after the connection to it was lost") \
    X(LEADER_DOWN,     "leader_down",           false, "went down (connection lost, and nothing listens at its address)") \
    X(RAFTD_RESTART,   "raftd_restart",         false, "lost leadership because its raftd restarted") \
    X(NO_QUORUM,       "no_quorum",             false, "stepped down because it could not reach a quorum") \
    X(TRANSFER,        "transfer",              true,  "transferred leadership without giving a reason") \
    X(OPERATOR,        "transfer_operator",     true,  "transferred leadership at an operator's request") \
    X(SHUTDOWN,        "transfer_shutdown",     true,  "gave up leadership for its shutdown")         \
    X(REMOVAL,         "transfer_removal",      true,  "gave up leadership for its removal from the voters") \
    X(DISK_STALLED,    "transfer_disk_stalled", false, "gave up leadership because its disk writes had stalled") \
    X(DISK_FULL,       "transfer_disk_full",    false, "gave up leadership because its disk was full") \
    X(DIVERGED,        "transfer_diverged",     false, "gave up leadership because its state had diverged") \
    X(PRIORITY,        "transfer_priority",     true,  "transferred leadership to a member with a higher leader priority") \
    X(DISK_FAILED,     "transfer_disk_failed",  false, "gave up leadership because it could not read its snapshots") \
    X(BLOCKED,         "links_blocked",         false, "stepped down because its links carried heartbeats, but no entries")
/* clang-format on */

enum leader_cause {
#define LEADER_CAUSE_ENUM(id, name, is_planned, text) LEADER_CAUSE_##id,
    LEADER_CAUSES(LEADER_CAUSE_ENUM)
#undef LEADER_CAUSE_ENUM
    LEADER_CAUSE_COUNT
};

struct leader_change {
    /*
     * If true, the sender was elected in `term`. If false, the sender is the leader of `term`, and
     * is giving up leadership or has lost it.
     */
    bool is_elected;
    raft_term term;
    enum leader_cause cause;
    node_id previous;   /* the previous leader, or 0 if it is unknown */
    uint64_t silent_ms; /* how long the previous leader was silent before it counted as lost */
    uint64_t age_ms;    /* time since the election */
};

/* Encodes a change into dst. */
void leader_change_encode(const struct leader_change *change,
                          uint8_t dst[static LEADER_CHANGE_BYTES]);

/*
 * Decodes a change. A cause from a later release becomes LEADER_CAUSE_UNKNOWN. Returns MS_EPROTO if
 * the message is too short.
 */
int leader_change_decode(const uint8_t *data, size_t len_bytes, struct leader_change *out);

/* Returns the name of a cause. */
const char *leader_cause_name(enum leader_cause cause);

/* Returns true if the cause is part of normal operation. */
bool leader_cause_is_planned(enum leader_cause cause);

/* Returns true if the cause is that the previous leader was silent. */
bool leader_cause_is_silence(enum leader_cause cause);

/* Writes a clause that explains the change, such as "the previous leader, member 1, ...". */
void leader_change_explain(const struct leader_change *change,
                           char dst[static LEADER_CHANGE_TEXT_BYTES]);

#endif
