/*
 * The first exchange on a connection, in which the client learns whom it has reached. It carries no
 * credential, and a member needs no leader to respond.
 */
#ifndef METASTORE_SUPERVISOR_CTL_CLIENT_INTRODUCTION_H
#define METASTORE_SUPERVISOR_CTL_CLIENT_INTRODUCTION_H

#include "supervisor/ctl/client/grpc.h"
#include "supervisor/ctl/client/identity.h"

/* Whom the client expects. */
struct introduction {
    const char *url; /* For error messages. */
    const struct identity *known;
    uint64_t cluster_id; /* If not 0, not even a standby or a source of this cluster will do. */
    node_id prover; /* If not 0 and `known` has a proof, the server must prove to be this member. */
    bool may_ask_status; /* Of a server that lacks the call Identify, such as etcd. */
};

/*
 * Asks the server who it is, unless that has been done on this connection. *found is zeroed if
 * nothing was learned. Returns MS_EPROTO if the server is not the expected one, or an error of
 * grpc_receive() if it does not respond.
 */
int introduction_check(struct grpc_channel *channel, const struct introduction *expected,
                       const struct connection_wait *wait, struct identity *found,
                       struct ms_err *err);

/* Sets and returns the MS_EPROTO error for a server that lacks a proof. */
int introduction_reject(const char *url, struct ms_err *err);

#endif
