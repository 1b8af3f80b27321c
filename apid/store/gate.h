/*
 * The gate: decides whether this member may serve a call, from the member's state and the kind of
 * call alone. It does no I/O.
 *
 * A request passes the gate before it is authenticated (apid/auth/auth.h), and again with each
 * store call. An open stream passes it again whenever the state changes.
 */
#ifndef METASTORE_APID_STORE_GATE_H
#define METASTORE_APID_STORE_GATE_H

#include <stdint.h>

/* The kinds of call. A call can be of several kinds. */
enum gate_call {
    GATE_PROBE = 1 << 0,        /* reveals nothing that authentication protects */
    GATE_HEALTH = 1 << 1,       /* stands for the response SERVING to a gRPC health check */
    GATE_DIAGNOSIS = 1 << 2,    /* describes the member, or logs in */
    GATE_ALARM = 1 << 3,        /* lists or changes the alarms */
    GATE_LOCAL = 1 << 4,        /* reads this member's state, without asking the leader */
    GATE_QUORUM = 1 << 5,       /* goes through the leader */
    GATE_STREAM = 1 << 6,       /* follows the cluster's changes, or waits for one */
    GATE_NEEDS_LEADER = 1 << 7, /* a stream that must end if there is no leader */
    GATE_KEYS = 1 << 8,         /* reads keys or leases */
    GATE_WHOLE = 1 << 9,        /* a read that needs the whole store, at the moment when it runs */
    GATE_RENEWAL = 1 << 10, /* renews a lease, which the log can do for a member that is behind */
};

/* What can keep a member from serving. If several conditions reject a call, the first counts. */
enum gate_condition {
    GATE_OPEN,        /* none; only used in a decision */
    GATE_USERS_LOST,  /* the users and roles are unknown until the member is repaired */
    GATE_REPAIRING,   /* the Raft log has lost entries */
    GATE_QUARANTINED, /* the state is corrupt or has diverged */
    GATE_REMOVED,     /* the member has applied its own removal */
    GATE_SUPERSEDED,  /* another cluster has taken over */
    GATE_REPLACED,    /* GATE_SUPERSEDED by a restore, so that there will be no leader again */
    GATE_SEEDING,     /* a standby whose copy of the keys is incomplete */
    GATE_STALLED,     /* a worker hangs, or the disk has no space for committed entries */
    GATE_LEFT_BEHIND, /* GATE_STALLED for lack of space, while a majority serves without it */
    GATE_LAGGING,     /* committed entries are not applied in time, or may be missing */
    GATE_NO_LEADER,   /* for several election timeouts */
    GATE_NEW_LEARNER, /* GATE_STARTED on a learner */
    GATE_JOINING,     /* the data directory has never caught up with the cluster */
    GATE_CATCHING_UP, /* GATE_STARTED with a leader, so the state passes through the past */
    GATE_OLD_USERS,   /* GATE_STARTED with authentication, so permissions can be of any age */
    GATE_STARTED,     /* the member has not caught up since the node started */
    GATE_CONDITION_COUNT
};

#define GATE_BIT(condition) (1u << (condition))

struct gate_decision {
    enum gate_condition rejects; /* why the call must fail, or GATE_OPEN */
    enum gate_condition delays;  /* otherwise, why it must wait until the member has caught up */
};

/* Decides on a call. `state` is a set of GATE_BIT() values, and `call` a set of enum gate_call. */
struct gate_decision gate_decide(uint32_t state, uint32_t call);

/* Returns true if a client that knows other members should use those instead. */
bool gate_diverts(uint32_t state);

/* Returns true if the call may be served now. */
static inline bool gate_serves(struct gate_decision decision)
{
    return decision.rejects == GATE_OPEN && decision.delays == GATE_OPEN;
}

#endif
