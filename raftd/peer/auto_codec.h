/*
 * The request and the response of automatic membership (--auto-membership), and their encodings.
 *
 * A node that is not a member sends the same request to every node that it knows, again and again.
 * Each node responds with its state, and the leader also takes one step towards the request's goal.
 * Neither side remembers earlier requests, so either may crash at any time.
 */
#ifndef METASTORE_RAFTD_PEER_AUTO_CODEC_H
#define METASTORE_RAFTD_PEER_AUTO_CODEC_H

#include <stddef.h>
#include <stdint.h>

#include "common/config/config.h"
#include "common/ipc/member_request.h"
#include "common/node/conf_state.h"

#define AUTO_REQUEST_BYTES_MAX  (12 + MS_PEER_URL_BYTES + MS_CONFIG_CLUSTER_BYTES)
#define AUTO_RESPONSE_BYTES_MAX (20 + MS_MEMBER_TEXT_BYTES + MS_CONF_STATE_BYTES_MAX)

/*
 * With this data id, a removed node asks for a reserved member, which allows it to discard its
 * data.
 */
#define AUTO_DATA_ID_PENDING UINT64_MAX

/* The values of both enums are part of the peer wire protocol. Never renumber or reuse them. */
enum auto_operation {
    AUTO_QUERY = 1,  /* Change nothing. */
    AUTO_JOIN = 2,   /* Make the sender a learner, in place of any member that has its URL. */
    AUTO_RESIZE = 3, /* Make the members match a list. */
    AUTO_CLAIM = 4,  /* Like AUTO_JOIN, but only if a member with the sender's URL exists. */
};

enum auto_state {
    /*
     * The responder is not the node that the request was meant for. That node's host name now
     * resolves to the responder.
     */
    AUTO_OTHER_NODE = 1,
    AUTO_EMPTY = 2, /* The responder has no data, and does not know of any existing cluster. */
    /* A cluster exists or existed, but the responder is not a running member of it. */
    AUTO_OUTSIDE = 3,
    /*
     * In the following three states, the responder is a member, and the response includes the
     * cluster's membership.
     */
    AUTO_LEADERLESS = 4,
    AUTO_FOLLOWER = 5,
    AUTO_LEADER = 6,
};

struct auto_request {
    enum auto_operation operation;
    uint64_t data_id;               /* When joining: the id of the sender's data directory. */
    char target[MS_PEER_URL_BYTES]; /* The peer URL of the node that the sender dialed. */
    /*
     * In a request to join: the sender's peer URLs. In AUTO_RESIZE: the peer URLs of all members
     * that the cluster should have, with a space between members. In other requests: empty.
     */
    char urls[MS_CONFIG_CLUSTER_BYTES];
};

struct auto_response {
    enum auto_state state;
    bool is_done;       /* True if the leader's membership fulfills the request. */
    uint64_t list_hash; /* For AUTO_EMPTY: a hash of the responder's --initial-cluster. */
    raft_index index;   /* The log index of `conf`. */
    char text[MS_MEMBER_TEXT_BYTES]; /* Why the leader has not fulfilled the request yet. */
    struct ms_conf_state conf;
};

/* Encodes a request into dst, which must hold AUTO_REQUEST_BYTES_MAX. Returns the length. */
size_t auto_codec_encode_request(const struct auto_request *request, uint8_t *dst);

/* Decodes a request and validates its URLs. Returns MS_EPROTO if it is malformed. */
int auto_codec_decode_request(const uint8_t *data, size_t len_bytes, struct auto_request *out);

/* Encodes a response into dst, which must hold AUTO_RESPONSE_BYTES_MAX. Returns the length. */
size_t auto_codec_encode_response(const struct auto_response *response, uint8_t *dst);

/* Decodes a response. Returns MS_EPROTO if it is malformed. */
int auto_codec_decode_response(const uint8_t *data, size_t len_bytes, struct auto_response *out);

/*
 * Copies the peer URLs of the first member in *list to dst, and advances *list past them. The list
 * has the format of auto_request.urls. Returns false at its end, or if the URLs are malformed.
 */
bool auto_codec_next_member(const char **list, char dst[static MS_PEER_URL_BYTES]);

/* Returns true if a member in such a list has one of the peer URLs in `urls`. */
bool auto_codec_lists(const char *list, const char *urls);

#endif
