/*
 * Cluster membership (Raft's ConfState) and its encoding. The same encoding is used in the WAL, in
 * snapshots and in IPC messages between raftd and storaged.
 *
 * A member that was added and has not started has no name yet. Its name field instead holds the
 * byte 1 and the member's added_index in decimal.
 */
#ifndef METASTORE_COMMON_NODE_CONF_STATE_H
#define METASTORE_COMMON_NODE_CONF_STATE_H

#include <stddef.h>
#include <stdint.h>

#include "common/base/err.h"
#include "common/base/types.h"
#include "common/node/placement.h"

#define MS_CONF_STATE_FORMAT 2
/* Stored formats depend on this size, so former_urls get only what the other fields leave. */
#define MS_CONF_STATE_BYTES_MAX                                                    \
    (24 + MS_STATUS_MEMBERS_MAX * (24 + MS_PEER_URL_BYTES + MS_CLIENT_URLS_BYTES + \
                                   MS_MEMBER_NAME_BYTES + MS_PLACEMENT_BYTES_MAX))

enum ms_conf_flag {
    MS_CONF_VOTER = 1,
    MS_CONF_VOTER_OUTGOING = 2,
    MS_CONF_LEARNER = 4,
    MS_CONF_LEARNER_NEXT = 8,
    MS_CONF_SOLE_MEMBER = 16,  /* this member is the only member that the cluster has ever had */
    MS_CONF_AUTO_PROMOTE = 32, /* a learner that is promoted automatically once it has caught up */
    MS_CONF_MOVING = 256,      /* it has not responded at peer_url yet; needs cluster version 5 */
};

struct ms_conf_member {
    node_id id;
    uint64_t data_id; /* id of the member's data directory; 0 until the member reports it */
    /*
     * index of the log entry that added the member; meaningful only while data_id is 0, and 0 for
     * the initial members of a cluster
     */
    raft_index added_index;
    uint32_t flags;
    char peer_url[MS_PEER_URL_BYTES]; /* one URL, or several that are separated by commas */
    /*
     * The earlier values of peer_url that fit, newest first and separated by spaces. The first one
     * is valid while the member has MS_CONF_MOVING. Needs cluster version 5.
     */
    char former_urls[MS_PEER_URL_BYTES];
    /* the member's client URLs, separated by commas; empty until the member reports them */
    char client_urls[MS_CLIENT_URLS_BYTES];
    char name[MS_MEMBER_NAME_BYTES]; /* empty until the member reports a name */
    struct ms_placement placement;
};

struct ms_conf_state {
    uint64_t cluster_id; /* 0 if this node has not joined a cluster yet */
    uint32_t auto_leave;
    uint32_t member_count; /* number of elements used in members[], which is sorted by id */
    struct ms_conf_member members[MS_STATUS_MEMBERS_MAX];
};

/* Returns the short form of a cluster id that the log mark stores. It is 0 only for the id 0. */
static inline uint32_t ms_conf_state_cluster_tag(uint64_t cluster_id)
{
    return cluster_id != 0 ? (uint32_t)(cluster_id % UINT32_MAX) + 1 : 0;
}

/* Returns true if a member other than `self` votes, in either half of a joint configuration. */
bool ms_conf_state_has_other_voter(const struct ms_conf_state *conf, node_id self);

/*
 * Copies the peer URLs at which a member is known to be: its previous ones while it is moving, and
 * otherwise its current ones.
 */
void ms_conf_member_known_urls(const struct ms_conf_member *member,
                               char dst[static MS_PEER_URL_BYTES]);

/* Returns the number of bytes that ms_conf_state_encode() writes for conf. */
size_t ms_conf_state_encoded_bytes(const struct ms_conf_state *conf);

/* Encodes conf into dst, which must hold ms_conf_state_encoded_bytes(conf) bytes. */
void ms_conf_state_encode(const struct ms_conf_state *conf, uint8_t *dst);

/*
 * Validates and decodes a membership. Returns MS_ECORRUPT, leaving *out unchanged, if data is not a
 * valid encoding.
 */
int ms_conf_state_decode(const uint8_t *data, size_t len_bytes, struct ms_conf_state *out);

#endif
