/*
 * Authenticates each request of the etcd v3 API before its handler runs.
 */
#ifndef METASTORE_APID_V3_RPC_ACCESS_H
#define METASTORE_APID_V3_RPC_ACCESS_H

#include "apid/v3/rpc/rpc.h"

/*
 * What a call does during an election if its client requires a leader. etcd's client gives up a
 * watch for good if the call is rejected. That includes the login with which it resumes the watch.
 */
enum access_election {
    ACCESS_ELECTION_REJECTS,
    ACCESS_ELECTION_ADMITS,
    ACCESS_ELECTION_DELAYS, /* The call is admitted, and waits for the new leader. */
};

/*
 * Sets rpc->user and calls rpc->handler, possibly later. If the user is unknown or lacks permission
 * for the method, rejects the call instead.
 *
 * A request to create a watch is an exception. The handler is called even if that request is
 * denied, and finds the reason in rpc->denial.
 */
void access_serve(struct rpc *rpc);

/*
 * Calls `next` if the user of an admitted request may perform rpc->op, and rejects the call
 * otherwise. The operation is not executed. A handler that makes several changes uses this function
 * before the first one, so that a denied request changes nothing.
 */
void access_require_op(struct rpc *rpc, rpc_next *next);

/*
 * Returns true if a client without a role may make a request that is costly, because it causes a
 * log entry or much work. All such clients share one rate limit.
 */
bool access_admit_costly(struct v3 *v3);

/* Returns the kind of a call, as a set of enum gate_call. */
uint32_t access_gate_of(const struct rpc *rpc);

/* Returns how an election affects a call that requires a leader. */
enum access_election access_election_of(const struct rpc *rpc);

/* Returns true if the call's user has the root role, or if authentication is disabled. */
bool access_is_root(const struct rpc *rpc);

#endif
