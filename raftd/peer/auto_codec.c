#include "raftd/peer/auto_codec.h"

#include <string.h>

#include "common/base/wire.h"

bool auto_codec_next_member(const char **list, char dst[static MS_PEER_URL_BYTES])
{
    const size_t len_bytes = strcspn(*list, " ");
    char urls[MS_PEER_URL_BYTES];

    if (len_bytes == 0 || len_bytes >= sizeof(urls)) {
        return false;
    }
    memcpy(urls, *list, len_bytes);
    urls[len_bytes] = '\0';
    if (ms_peer_urls_normalize(urls, dst) != MS_OK) {
        return false;
    }
    *list += len_bytes + ((*list)[len_bytes] == ' ');
    return true;
}

bool auto_codec_lists(const char *list, const char *urls)
{
    char listed[MS_PEER_URL_BYTES];

    while (auto_codec_next_member(&list, listed)) {
        if (ms_peer_urls_overlap(listed, urls)) {
            return true;
        }
    }
    return false;
}

static void wire_request(struct ms_wire *wire, struct auto_request *request)
{
    size_t target_bytes;

    MS_WIRE_U8(wire, &request->operation);
    ms_wire_require(wire, request->operation >= AUTO_QUERY && request->operation <= AUTO_CLAIM);
    ms_wire_constant(wire, 0, 1);
    target_bytes = ms_wire_text_length(wire, request->target, sizeof(request->target), 2);
    MS_WIRE_U64(wire, &request->data_id);
    ms_wire_text(wire, request->target, sizeof(request->target), target_bytes);
    ms_wire_text_rest(wire, request->urls, sizeof(request->urls));
}

size_t auto_codec_encode_request(const struct auto_request *request, uint8_t *dst)
{
    struct ms_wire wire = ms_wire_writer(dst, AUTO_REQUEST_BYTES_MAX);

    wire_request(&wire, (struct auto_request *)request);
    return wire.used_bytes;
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
    struct ms_wire wire = ms_wire_reader(data, len_bytes);

    wire_request(&wire, out);
    return ms_wire_is_complete(&wire) && has_valid_urls(out) ? MS_OK : MS_EPROTO;
}

/* The membership follows these fields. */
static void wire_response(struct ms_wire *wire, struct auto_response *response)
{
    size_t text_bytes;

    MS_WIRE_U8(wire, &response->state);
    ms_wire_require(wire, response->state >= AUTO_OTHER_NODE && response->state <= AUTO_LEADER);
    ms_wire_bool(wire, &response->is_done, 1);
    text_bytes = ms_wire_text_length(wire, response->text, sizeof(response->text), 2);
    MS_WIRE_U64(wire, &response->list_hash);
    MS_WIRE_U64(wire, &response->index);
    ms_wire_text(wire, response->text, sizeof(response->text), text_bytes);
}

size_t auto_codec_encode_response(const struct auto_response *response, uint8_t *dst)
{
    struct ms_wire wire = ms_wire_writer(dst, AUTO_RESPONSE_BYTES_MAX);

    wire_response(&wire, (struct auto_response *)response);
    ms_conf_state_encode(&response->conf, dst + wire.used_bytes);
    return wire.used_bytes + ms_conf_state_encoded_bytes(&response->conf);
}

int auto_codec_decode_response(const uint8_t *data, size_t len_bytes, struct auto_response *out)
{
    struct ms_wire wire = ms_wire_reader(data, len_bytes);

    wire_response(&wire, out);
    if (wire.has_failed || ms_conf_state_decode(data + wire.used_bytes, ms_wire_left_bytes(&wire),
                                                &out->conf) != MS_OK) {
        return MS_EPROTO;
    }
    return MS_OK;
}
