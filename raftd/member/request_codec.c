#include "raftd/member/request_codec.h"

#include <assert.h>
#include <string.h>

#include "common/base/err.h"
#include "common/base/le.h"

/* Byte offsets of the fields. The fields up to SEQ_AT are common to requests and responses. */
#define FORMAT_AT         0
#define NUMBER_AT         1
#define LENGTH_AT         2
#define ATTEMPT_AT        4
#define CLIENT_ID_AT      8
#define SEQ_AT            16
#define REQUEST_TERM_AT   24
#define REQUEST_ID_AT     32
#define REQUEST_URL_AT    40
#define RESPONSE_INDEX_AT 24
#define RESPONSE_TEXT_AT  32

static void put_header(uint8_t *dst, uint8_t number, size_t length, uint32_t attempt,
                       struct member_request_id id)
{
    dst[FORMAT_AT] = MEMBER_CODEC_FORMAT;
    dst[NUMBER_AT] = number;
    ms_le_put_u16(dst + LENGTH_AT, (uint16_t)length);
    ms_le_put_u32(dst + ATTEMPT_AT, attempt);
    ms_le_put_u64(dst + CLIENT_ID_AT, id.client_id);
    ms_le_put_u64(dst + SEQ_AT, id.seq);
}

size_t member_codec_encode_request(const struct member_peer_request *request, uint8_t *dst)
{
    size_t url_bytes = strlen(request->goal.peer_url);

    assert(url_bytes < sizeof(request->goal.peer_url));
    put_header(dst, (uint8_t)request->goal.operation, url_bytes, request->attempt, request->id);
    ms_le_put_u64(dst + REQUEST_TERM_AT, request->term);
    ms_le_put_u64(dst + REQUEST_ID_AT, request->goal.id);
    memcpy(dst + REQUEST_URL_AT, request->goal.peer_url, url_bytes);
    return REQUEST_URL_AT + url_bytes;
}

size_t member_codec_encode_response(const struct member_peer_response *response, uint8_t *dst)
{
    size_t text_bytes = strlen(response->text);

    assert(text_bytes < sizeof(response->text));
    put_header(dst, (uint8_t)response->code, text_bytes, response->attempt, response->id);
    ms_le_put_u64(dst + RESPONSE_INDEX_AT, response->index);
    memcpy(dst + RESPONSE_TEXT_AT, response->text, text_bytes);
    return RESPONSE_TEXT_AT + text_bytes;
}

/*
 * Returns true if the message has a known format and its trailing text field is valid. That field
 * starts at offset text_at, and must fit in capacity_bytes together with a terminating NUL.
 */
static bool is_well_formed(const uint8_t *data, size_t len_bytes, size_t text_at,
                           size_t capacity_bytes, bool allow_spaces)
{
    return len_bytes >= text_at && data[FORMAT_AT] == MEMBER_CODEC_FORMAT &&
           len_bytes - text_at == ms_le_get_u16(data + LENGTH_AT) &&
           len_bytes - text_at < capacity_bytes &&
           member_context_is_text(data + text_at, len_bytes - text_at, allow_spaces);
}

int member_codec_decode_request(const uint8_t *data, size_t len_bytes,
                                struct member_peer_request *out)
{
    if (!is_well_formed(data, len_bytes, REQUEST_URL_AT, sizeof(out->goal.peer_url), false) ||
        data[NUMBER_AT] < MS_MEMBER_ADD_VOTER || data[NUMBER_AT] > MS_MEMBER_TRANSFER) {
        return MS_EPROTO;
    }
    *out = (struct member_peer_request){
        .id = {.client_id = ms_le_get_u64(data + CLIENT_ID_AT),
               .seq = ms_le_get_u64(data + SEQ_AT)},
        .attempt = ms_le_get_u32(data + ATTEMPT_AT),
        .term = ms_le_get_u64(data + REQUEST_TERM_AT),
        .goal = {.operation = (enum ms_member_operation)data[NUMBER_AT],
                 .id = ms_le_get_u64(data + REQUEST_ID_AT)},
    };
    memcpy(out->goal.peer_url, data + REQUEST_URL_AT, len_bytes - REQUEST_URL_AT);
    return MS_OK;
}

int member_codec_decode_response(const uint8_t *data, size_t len_bytes,
                                 struct member_peer_response *out)
{
    if (!is_well_formed(data, len_bytes, RESPONSE_TEXT_AT, sizeof(out->text), true) ||
        data[NUMBER_AT] > MS_MEMBER_UNKNOWN) {
        return MS_EPROTO;
    }
    *out = (struct member_peer_response){
        .id = {.client_id = ms_le_get_u64(data + CLIENT_ID_AT),
               .seq = ms_le_get_u64(data + SEQ_AT)},
        .attempt = ms_le_get_u32(data + ATTEMPT_AT),
        .code = (enum ms_member_code)data[NUMBER_AT],
        .index = ms_le_get_u64(data + RESPONSE_INDEX_AT),
    };
    memcpy(out->text, data + RESPONSE_TEXT_AT, len_bytes - RESPONSE_TEXT_AT);
    return MS_OK;
}
