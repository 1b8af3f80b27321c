/*
 * Connects the requests for membership changes to the node. The member service
 * (raftd/member/service.h) handles them, and reaches the Raft core, the peers and the requesters
 * only through the callbacks of this module.
 */
#ifndef METASTORE_RAFTD_NODE_CHANGES_H
#define METASTORE_RAFTD_NODE_CHANGES_H

#include "raftd/api/client.h"
#include "raftd/leader/election.h"
#include "raftd/leader/policy.h"
#include "raftd/leader/transfer.h"
#include "raftd/node/departures.h"
#include "raftd/reports/address_book.h"
#include "raftd/reports/cluster_version.h"
#include "raftd/reports/health.h"
#include "raftd/reports/members.h"

/* How long a peer has been able to store and apply entries. */
struct peer_fitness {
    node_id id;
    struct ms_instant since; /* 0 while it is not. */
    bool was_settled;
    bool was_fit;
    bool is_new; /* The member or this node has just joined, and it has not failed since. */
};

/* Set the pointers in the first group, which are borrowed, and zero the rest. */
struct raftd_changes {
    struct raftd_env *env;
    const struct membership *membership;
    const struct admission *admission;
    const struct election *election;
    const struct leader_policy *policy;
    const struct health *health;
    const struct cluster_version *version;
    struct member_reports *reports;
    struct address_book *addresses;
    struct departures *departures;
    struct leader_transfer *transfer;
    struct api_clients *api;

    struct member_service *service;
    struct peer_fitness fitness[MS_STATUS_MEMBERS_MAX];
};

/* Creates changes->service, which the caller must destroy. Returns MS_OK or MS_ENOMEM. */
int raftd_changes_create_service(struct raftd_changes *changes);

/*
 * Notes which peers are fit. Call it on every tick, also on a follower, so that a new leader need
 * not wait for the members to settle.
 */
void raftd_changes_tick(struct raftd_changes *changes);

/* Notes that the connection to a peer has ended, which can happen between two ticks. */
void raftd_changes_peer_lost(struct raftd_changes *changes, node_id peer);

/*
 * Responds to a request for automatic membership, as in peers_events.auto_respond. Returns true if
 * the request was passed to the member service, which may then have work to do.
 */
bool raftd_changes_respond_auto(struct raftd_changes *changes, const struct peer_connection *sender,
                                const struct auto_request *request, struct auto_response *out);

#endif
