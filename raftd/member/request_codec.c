#include "raftd/member/request_codec.h"

#include "common/base/err.h"
#include "common/base/wire.h"

static void wire_request(struct ms_wire *wire, struct member_peer_request *request)
{
    struct member_goal *goal = &request->goal;
    size_t url_bytes;

    ms_wire_constant(wire, MEMBER_CODEC_FORMAT, 1);
    MS_WIRE_U8(wire, &goal->operation);
    ms_wire_require(wire, goal->operation >= MS_MEMBER_ADD_VOTER &&
                              goal->operation <= MS_MEMBER_REPLACE_IF_NEEDED);
    url_bytes = ms_wire_text_length(wire, goal->peer_url, sizeof(goal->peer_url), 2);
    MS_WIRE_U32(wire, &request->attempt);
    MS_WIRE_U64(wire, &request->id.client_id);
    MS_WIRE_U64(wire, &request->id.seq);
    MS_WIRE_U64(wire, &request->term);
    MS_WIRE_U64(wire, &goal->id);
    ms_wire_text(wire, goal->peer_url, sizeof(goal->peer_url), url_bytes);
    ms_wire_require(wire, member_context_is_text(goal->peer_url, false));
}

static void wire_response(struct ms_wire *wire, struct member_peer_response *response)
{
    size_t text_bytes;

    ms_wire_constant(wire, MEMBER_CODEC_FORMAT, 1);
    MS_WIRE_U8(wire, &response->code);
    ms_wire_require(wire, response->code <= MS_MEMBER_UNKNOWN);
    text_bytes = ms_wire_text_length(wire, response->text, sizeof(response->text), 2);
    MS_WIRE_U32(wire, &response->attempt);
    MS_WIRE_U64(wire, &response->id.client_id);
    MS_WIRE_U64(wire, &response->id.seq);
    MS_WIRE_U64(wire, &response->index);
    ms_wire_text(wire, response->text, sizeof(response->text), text_bytes);
    ms_wire_require(wire, member_context_is_text(response->text, true));
}

size_t member_codec_encode_request(const struct member_peer_request *request, uint8_t *dst)
{
    struct ms_wire wire = ms_wire_writer(dst, MEMBER_CODEC_BYTES_MAX);

    wire_request(&wire, (struct member_peer_request *)request);
    return wire.used_bytes;
}

size_t member_codec_encode_response(const struct member_peer_response *response, uint8_t *dst)
{
    struct ms_wire wire = ms_wire_writer(dst, MEMBER_CODEC_BYTES_MAX);

    wire_response(&wire, (struct member_peer_response *)response);
    return wire.used_bytes;
}

int member_codec_decode_request(const uint8_t *data, size_t len_bytes,
                                struct member_peer_request *out)
{
    struct ms_wire wire = ms_wire_reader(data, len_bytes);
    struct member_peer_request request = {0};

    wire_request(&wire, &request);
    if (!ms_wire_is_complete(&wire)) {
        return MS_EPROTO;
    }
    *out = request;
    return MS_OK;
}

int member_codec_decode_response(const uint8_t *data, size_t len_bytes,
                                 struct member_peer_response *out)
{
    struct ms_wire wire = ms_wire_reader(data, len_bytes);
    struct member_peer_response response = {0};

    wire_response(&wire, &response);
    if (!ms_wire_is_complete(&wire)) {
        return MS_EPROTO;
    }
    *out = response;
    return MS_OK;
}
