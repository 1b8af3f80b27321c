/*
 * What a server says about itself to a client without credentials, and the rule for comparing that.
 *
 * Clusters with the same peer URLs have the same cluster ID and member IDs, so metastore also
 * reports a random tag for each member. Anyone can claim IDs and tags. They guard against mistakes,
 * and only the proof (common/auth/proof.h) guards against an impostor.
 */
#ifndef METASTORE_SUPERVISOR_CTL_CLIENT_IDENTITY_H
#define METASTORE_SUPERVISOR_CTL_CLIENT_IDENTITY_H

#include "common/auth/proof.h"
#include "common/base/err.h"
#include "common/v3/schema.h"

/* All zeros if nothing is known. etcd and releases up to 0.4.0 report only the first three fields.
 */
struct identity {
    uint64_t cluster_id;
    node_id member_id;
    raft_term term;
    uint64_t source_id; /* The cluster that this one is a standby of or has replaced, or 0. */
    bool has_proof;
    struct ms_proof proof;
    size_t member_count;
    struct v3_member_tag members[MS_STATUS_MEMBERS_MAX];
    /*
     * A command that keeps a lease sets this to the Unix time of its start. Leases survive a
     * restore, so a cluster that a restore has created since then counts as the same one.
     */
    uint64_t follows_restore_ms;
};

/* Copies a response to *out. Returns MS_EPROTO if it is invalid. */
int identity_parse(const struct v3_identify_response *response, struct identity *out,
                   struct ms_err *err);

/* Returns the tag of a member, or 0 if it is unknown. */
uint64_t identity_tag_of(const struct identity *identity, node_id member);

/*
 * Returns MS_EPROTO if the server at `url` is known to be of another cluster than `known`. A source
 * and its standby count as one cluster, because their clients move from one to the other.
 */
int identity_check(const struct identity *known, const struct identity *found, const char *url,
                   struct ms_err *err);

#endif
