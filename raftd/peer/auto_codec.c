#include "raftd/peer/auto_codec.h"

#include <string.h>

#include "common/base/le.h"

#define REQUEST_HEADER_BYTES  12u
#define RESPONSE_HEADER_BYTES 20u

/* Copies len_bytes to dst as a string. Returns false if they do not fit or contain a NUL. */
static bool get_text(const uint8_t *data, size_t len_bytes, char *dst, size_t dst_bytes)
{
    if (len_bytes >= dst_bytes || memchr(data, '\0', len_bytes) != NULL) {
        return false;
    }
    memcpy(dst, data, len_bytes);
    dst[len_bytes] = '\0';
    return true;
}

bool auto_codec_next_member(const char **list, char dst[static MS_PEER_URL_BYTES])
{
    const size_t len_bytes = strcspn(*list, " ");
    char urls[MS_PEER_URL_BYTES];

    if (len_bytes == 0 || !get_text((const uint8_t *)*list, len_bytes, urls, sizeof(urls)) ||
        ms_peer_urls_normalize(urls, dst) != MS_OK) {
        return false;
    }
    *list += len_bytes + ((*list)[len_bytes] == ' ');
    return true;
}

size_t auto_codec_encode_request(const struct auto_request *request, uint8_t *dst)
{
    const size_t target_bytes = strlen(request->target);
    const size_t urls_bytes = strlen(request->urls);

    dst[0] = (uint8_t)request->operation;
    dst[1] = 0;
    ms_le_put_u16(dst + 2, (uint16_t)target_bytes);
    ms_le_put_u64(dst + 4, request->data_id);
    memcpy(dst + REQUEST_HEADER_BYTES, request->target, target_bytes);
    memcpy(dst + REQUEST_HEADER_BYTES + target_bytes, request->urls, urls_bytes);
    return REQUEST_HEADER_BYTES + target_bytes + urls_bytes;
}

static bool has_valid_urls(const struct auto_request *request)
{
    const char *rest = request->urls;
    char urls[MS_PEER_URL_BYTES];
    size_t count = 0;

    while (auto_codec_next_member(&rest, urls)) {
        count++;
    }
    if (*rest != '\0') {
        return false;
    }
    switch (request->operation) {
    case AUTO_QUERY:
        return count == 0;
    case AUTO_JOIN:
    case AUTO_CLAIM:
        return count == 1 && request->data_id != 0 && strcmp(urls, request->urls) == 0;
    case AUTO_RESIZE:
        return count >= 1 && count <= MS_STATUS_MEMBERS_MAX;
    }
    return false;
}

int auto_codec_decode_request(const uint8_t *data, size_t len_bytes, struct auto_request *out)
{
    size_t target_bytes;

    if (len_bytes < REQUEST_HEADER_BYTES || data[0] < AUTO_QUERY || data[0] > AUTO_CLAIM ||
        data[1] != 0) {
        return MS_EPROTO;
    }
    out->operation = (enum auto_operation)data[0];
    target_bytes = ms_le_get_u16(data + 2);
    out->data_id = ms_le_get_u64(data + 4);
    data += REQUEST_HEADER_BYTES;
    len_bytes -= REQUEST_HEADER_BYTES;
    return target_bytes <= len_bytes &&
                   get_text(data, target_bytes, out->target, sizeof(out->target)) &&
                   get_text(data + target_bytes, len_bytes - target_bytes, out->urls,
                            sizeof(out->urls)) &&
                   has_valid_urls(out)
               ? MS_OK
               : MS_EPROTO;
}

size_t auto_codec_encode_response(const struct auto_response *response, uint8_t *dst)
{
    const size_t text_bytes = strlen(response->text);

    dst[0] = (uint8_t)response->state;
    dst[1] = response->is_done ? 1 : 0;
    ms_le_put_u16(dst + 2, (uint16_t)text_bytes);
    ms_le_put_u64(dst + 4, response->list_hash);
    ms_le_put_u64(dst + 12, response->index);
    memcpy(dst + RESPONSE_HEADER_BYTES, response->text, text_bytes);
    ms_conf_state_encode(&response->conf, dst + RESPONSE_HEADER_BYTES + text_bytes);
    return RESPONSE_HEADER_BYTES + text_bytes + ms_conf_state_encoded_bytes(&response->conf);
}

int auto_codec_decode_response(const uint8_t *data, size_t len_bytes, struct auto_response *out)
{
    size_t text_bytes;

    if (len_bytes < RESPONSE_HEADER_BYTES || data[0] < AUTO_OTHER_NODE || data[0] > AUTO_LEADER ||
        data[1] > 1) {
        return MS_EPROTO;
    }
    out->state = (enum auto_state)data[0];
    out->is_done = data[1] != 0;
    text_bytes = ms_le_get_u16(data + 2);
    out->list_hash = ms_le_get_u64(data + 4);
    out->index = ms_le_get_u64(data + 12);
    data += RESPONSE_HEADER_BYTES;
    len_bytes -= RESPONSE_HEADER_BYTES;
    return text_bytes <= len_bytes && get_text(data, text_bytes, out->text, sizeof(out->text)) &&
                   ms_conf_state_decode(data + text_bytes, len_bytes - text_bytes, &out->conf) ==
                       MS_OK
               ? MS_OK
               : MS_EPROTO;
}
