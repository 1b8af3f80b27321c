/*
 * Codec for the peer control messages that carry membership requests and their responses.
 */
#ifndef METASTORE_RAFTD_MEMBER_REQUEST_CODEC_H
#define METASTORE_RAFTD_MEMBER_REQUEST_CODEC_H

#include <stddef.h>
#include <stdint.h>

#include "common/base/types.h"
#include "common/ipc/member_request.h"
#include "common/status/status_page.h"
#include "raftd/conf/member_context.h"
#include "raftd/peer/peers.h"

#define MEMBER_CODEC_FORMAT    1
#define MEMBER_CODEC_BYTES_MAX (40 + MS_PEER_URL_BYTES - 1)
static_assert(MEMBER_CODEC_BYTES_MAX <= PEERS_CONTROL_BYTES_MAX,
              "a request must fit in a peer control message");
static_assert(32 + MS_MEMBER_TEXT_BYTES - 1 <= MEMBER_CODEC_BYTES_MAX,
              "a response must fit in the codec buffer");

/* The membership change or leadership transfer that a request asks for. */
struct member_goal {
    enum ms_member_operation operation;
    node_id id;
    char peer_url[MS_PEER_URL_BYTES]; /* Empty if the operation needs no URL. */
};

struct member_peer_request {
    struct member_request_id id;
    /*
     * Counts the requester's attempts to send this request. Responses to earlier attempts are
     * ignored.
     */
    uint32_t attempt;
    raft_term term; /* The expected term of the leader. */
    struct member_goal goal;
};

struct member_peer_response {
    struct member_request_id id;
    uint32_t attempt;
    enum ms_member_code code;
    raft_index index; /* The log index that completes the request. */
    char text[MS_MEMBER_TEXT_BYTES];
};

/*
 * Encodes a request into dst, which must hold MEMBER_CODEC_BYTES_MAX bytes. Returns the encoded
 * length.
 */
size_t member_codec_encode_request(const struct member_peer_request *request, uint8_t *dst);

/*
 * Encodes a response into dst, which must hold MEMBER_CODEC_BYTES_MAX bytes. Returns the encoded
 * length.
 */
size_t member_codec_encode_response(const struct member_peer_response *response, uint8_t *dst);

/*
 * Decodes a request. Returns MS_EPROTO if it is malformed, has an unknown operation or has trailing
 * bytes.
 */
int member_codec_decode_request(const uint8_t *data, size_t len_bytes,
                                struct member_peer_request *out);

/*
 * Decodes a response. Returns MS_EPROTO if it is malformed, has an unknown code or has trailing
 * bytes.
 */
int member_codec_decode_response(const uint8_t *data, size_t len_bytes,
                                 struct member_peer_response *out);

#endif
