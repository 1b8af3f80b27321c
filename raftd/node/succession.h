/*
 * Keeps a cluster from coming back after a restore or --force-new-cluster has replaced it.
 *
 * The IDs of both clusters show that they are related (common/node/cluster_id.h). Their terms show
 * which one is newer, because a restore sets the term to the time. Once a restored cluster has had
 * a quorum, it rejects its relatives with PEERS_REJECTED_REPLACED, its term and its URL. A member
 * that gets this response is superseded if that node has a higher term, the credentials of the
 * cluster, and the peer URL of the member that it dialed. It stops voting and acknowledging, tells
 * the other members, and has the supervisor record that on disk.
 *
 * A member that has been down for long may dial one that was removed since, and find a test
 * restore there. The others check the report against their own membership, and overrule it.
 *
 * Two more rules complete this. A starting member tries all its peers before it takes part in an
 * election (raftd/leader/election.h), and a restored node does not start while the old cluster
 * serves (raftd/join/predecessor.h).
 */
#ifndef METASTORE_RAFTD_NODE_SUCCESSION_H
#define METASTORE_RAFTD_NODE_SUCCESSION_H

#include "raftd/leader/read_lease.h"
#include "raftd/member/admission.h"
#include "raftd/node/storage.h"

/* The pointers are borrowed, and the other fields start out as zero. */
struct succession {
    struct raftd_env *env;
    const struct raftd_storage *storage;
    struct admission *admission;
    struct read_lease *lease;

    node_id found_at;            /* While superseded, the member at whose URL the successor runs. */
    node_id overruled;           /* The last value of found_at that a peer has overruled. */
    uint64_t old_cluster_id;     /* A replaced cluster whose nodes keep dialing this one, or 0. */
    struct ms_instant dialed_at; /* When one of them last did. */
};

/* Takes over what an earlier process has found. Call it once, before the core exists. */
void succession_resume(struct succession *succession);

/*
 * Returns true if a peer belongs to a cluster that this one may have replaced, and writes the text
 * for PEERS_REJECTED_REPLACED.
 */
bool succession_rejects(struct succession *succession, const struct peers_hello *peer_hello,
                        char *text, size_t text_bytes);

/*
 * Handles PEERS_REJECTED_REPLACED and its text. Returns the reason that the rest of the node should
 * see, or PEERS_ADMITTED if the peer must not count as tried, because the membership is outdated.
 */
enum peers_rejection succession_handle_rejection(struct succession *succession,
                                                 const struct peers_hello *peer_hello,
                                                 const char *text);

/* Repeats the report of a superseded node, and expires old_cluster_id. Call it on every tick. */
void succession_tick(struct succession *succession);

/* Handles PEERS_CONTROL_SUPERSEDED. Returns MS_EPROTO if it is malformed. */
int succession_handle_report(struct succession *succession, node_id from, const uint8_t *data,
                             size_t len_bytes);

#endif
