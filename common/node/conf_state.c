/*
 * Encodes and decodes the cluster membership. conf_state.h documents the format.
 */
#include "common/node/conf_state.h"

#include <assert.h>
#include <string.h>

#include "common/base/decimal.h"
#include "common/base/le.h"

#define HEADER_BYTES 24
#define MEMBER_BYTES 24

enum header_offset {
    OFFSET_FORMAT = 0,
    OFFSET_AUTO_LEAVE = 4,
    OFFSET_COUNT = 8,
    OFFSET_ZERO = 12,
    OFFSET_CLUSTER_ID = 16,
};

enum member_offset {
    OFFSET_ID = 0,
    OFFSET_DATA_ID = 8,
    OFFSET_FLAGS = 16,
    OFFSET_URL_BYTES = 20,
    OFFSET_CLIENT_URLS_BYTES = 22,
};

#define FLAGS_ALL                                                                      \
    (MS_CONF_VOTER | MS_CONF_VOTER_OUTGOING | MS_CONF_LEARNER | MS_CONF_LEARNER_NEXT | \
     MS_CONF_SOLE_MEMBER | MS_CONF_AUTO_PROMOTE)
/*
 * Flags that say which optional fields an encoded member has. They share the flags field with enum
 * ms_conf_flag, and are cleared when the member is decoded.
 */
#define FLAG_HAS_NAME      64u
#define FLAG_HAS_PLACEMENT 128u

/* The first byte of a name field that holds an added_index. A valid name cannot contain it. */
#define ADDED_INDEX_MARK '\1'

static size_t url_bytes(const struct ms_conf_member *member)
{
    return strnlen(member->peer_url, sizeof(member->peer_url) - 1);
}

static size_t client_urls_bytes(const struct ms_conf_member *member)
{
    return strnlen(member->client_urls, sizeof(member->client_urls) - 1);
}

/*
 * Writes the member's name field, including its length byte, to dst. Returns its size, which is 0
 * if the member needs no such field.
 */
static size_t put_name_field(const struct ms_conf_member *member, uint8_t *dst)
{
    size_t len_bytes = strnlen(member->name, sizeof(member->name) - 1);

    if (len_bytes > 0) {
        memcpy(dst + 1, member->name, len_bytes);
    } else if (member->added_index != 0) {
        dst[1] = ADDED_INDEX_MARK;
        len_bytes = 1 + ms_decimal_format(member->added_index, (char *)dst + 2);
    } else {
        return 0;
    }
    dst[0] = (uint8_t)len_bytes;
    return 1 + len_bytes;
}

static size_t name_field_bytes(const struct ms_conf_member *member)
{
    uint8_t field[MS_MEMBER_NAME_BYTES];

    return put_name_field(member, field);
}

bool ms_conf_state_has_other_voter(const struct ms_conf_state *conf, node_id self)
{
    for (uint32_t i = 0; i < conf->member_count; i++) {
        if (conf->members[i].id != self &&
            (conf->members[i].flags & (MS_CONF_VOTER | MS_CONF_VOTER_OUTGOING)) != 0) {
            return true;
        }
    }
    return false;
}

size_t ms_conf_state_encoded_bytes(const struct ms_conf_state *conf)
{
    size_t total = HEADER_BYTES;

    assert(conf->member_count <= MS_STATUS_MEMBERS_MAX);
    for (uint32_t i = 0; i < conf->member_count; i++) {
        total += MEMBER_BYTES + url_bytes(&conf->members[i]) +
                 client_urls_bytes(&conf->members[i]) + name_field_bytes(&conf->members[i]) +
                 ms_placement_encoded_bytes(&conf->members[i].placement);
    }
    return total;
}

void ms_conf_state_encode(const struct ms_conf_state *conf, uint8_t *dst)
{
    assert(conf->member_count <= MS_STATUS_MEMBERS_MAX);

    ms_le_put_u32(dst + OFFSET_FORMAT, MS_CONF_STATE_FORMAT);
    ms_le_put_u32(dst + OFFSET_AUTO_LEAVE, conf->auto_leave);
    ms_le_put_u32(dst + OFFSET_COUNT, conf->member_count);
    ms_le_put_u32(dst + OFFSET_ZERO, 0);
    ms_le_put_u64(dst + OFFSET_CLUSTER_ID, conf->cluster_id);
    dst += HEADER_BYTES;
    for (uint32_t i = 0; i < conf->member_count; i++) {
        const struct ms_conf_member *member = &conf->members[i];
        size_t len_url = url_bytes(member);
        size_t len_client_urls = client_urls_bytes(member);
        size_t len_name_field = name_field_bytes(member);

        ms_le_put_u64(dst + OFFSET_ID, member->id);
        ms_le_put_u64(dst + OFFSET_DATA_ID, member->data_id);
        ms_le_put_u32(dst + OFFSET_FLAGS,
                      member->flags | (len_name_field > 0 ? FLAG_HAS_NAME : 0) |
                          (member->placement.is_set != 0 ? FLAG_HAS_PLACEMENT : 0));
        ms_le_put_u16(dst + OFFSET_URL_BYTES, (uint16_t)len_url);
        ms_le_put_u16(dst + OFFSET_CLIENT_URLS_BYTES, (uint16_t)len_client_urls);
        dst += MEMBER_BYTES;
        memcpy(dst, member->peer_url, len_url);
        memcpy(dst + len_url, member->client_urls, len_client_urls);
        dst += len_url + len_client_urls;
        dst += put_name_field(member, dst);
        dst += ms_placement_encode(&member->placement, dst);
    }
}

/* Decodes the name at data + at into *out. Returns the offset after it, or 0 if it is invalid. */
static size_t decode_name(const uint8_t *data, size_t len_bytes, size_t at,
                          struct ms_conf_member *out)
{
    const size_t len_name = at < len_bytes ? data[at] : 0;

    if (len_name == 0 || len_name >= sizeof(out->name) || len_name >= len_bytes - at ||
        memchr(data + at + 1, 0, len_name) != NULL) {
        return 0;
    }
    if (data[at + 1] != ADDED_INDEX_MARK) {
        memcpy(out->name, data + at + 1, len_name);
        out->name[len_name] = '\0';
    } else if (len_name < 2 || data[at + 2] == '0' ||
               !ms_decimal_parse((const char *)data + at + 2, len_name - 1, &out->added_index)) {
        return 0;
    }
    return at + 1 + len_name;
}

/*
 * Decodes the member at the start of data into *out. Returns its encoded length, or 0 if it is
 * invalid.
 */
static size_t decode_member(const uint8_t *data, size_t len_bytes, struct ms_conf_member *out)
{
    size_t len_url;
    size_t len_client_urls;
    size_t at;
    uint32_t flags;

    if (len_bytes < MEMBER_BYTES) {
        return 0;
    }
    len_url = ms_le_get_u16(data + OFFSET_URL_BYTES);
    len_client_urls = ms_le_get_u16(data + OFFSET_CLIENT_URLS_BYTES);
    out->id = ms_le_get_u64(data + OFFSET_ID);
    out->data_id = ms_le_get_u64(data + OFFSET_DATA_ID);
    flags = ms_le_get_u32(data + OFFSET_FLAGS);
    out->flags = flags & ~(FLAG_HAS_NAME | FLAG_HAS_PLACEMENT);
    if (out->id == 0 || out->flags == 0 || (out->flags & ~(uint32_t)FLAGS_ALL) != 0 ||
        len_url >= sizeof(out->peer_url) || len_client_urls >= sizeof(out->client_urls) ||
        len_url + len_client_urls > len_bytes - MEMBER_BYTES ||
        memchr(data + MEMBER_BYTES, 0, len_url + len_client_urls) != NULL) {
        return 0;
    }
    memcpy(out->peer_url, data + MEMBER_BYTES, len_url);
    out->peer_url[len_url] = '\0';
    memcpy(out->client_urls, data + MEMBER_BYTES + len_url, len_client_urls);
    out->client_urls[len_client_urls] = '\0';
    at = MEMBER_BYTES + len_url + len_client_urls;
    if ((flags & FLAG_HAS_NAME) != 0) {
        at = decode_name(data, len_bytes, at, out);
    }
    if (at != 0 && (flags & FLAG_HAS_PLACEMENT) != 0) {
        const size_t used = ms_placement_decode(data + at, len_bytes - at, &out->placement);

        return used != 0 ? at + used : 0;
    }
    return at;
}

int ms_conf_state_decode(const uint8_t *data, size_t len_bytes, struct ms_conf_state *out)
{
    struct ms_conf_state conf = {0};
    size_t at = HEADER_BYTES;

    if (len_bytes < HEADER_BYTES || ms_le_get_u32(data + OFFSET_FORMAT) != MS_CONF_STATE_FORMAT ||
        ms_le_get_u32(data + OFFSET_ZERO) != 0) {
        return MS_ECORRUPT;
    }
    conf.cluster_id = ms_le_get_u64(data + OFFSET_CLUSTER_ID);
    conf.auto_leave = ms_le_get_u32(data + OFFSET_AUTO_LEAVE);
    conf.member_count = ms_le_get_u32(data + OFFSET_COUNT);
    if (conf.auto_leave > 1 || conf.member_count > MS_STATUS_MEMBERS_MAX) {
        return MS_ECORRUPT;
    }
    for (uint32_t i = 0; i < conf.member_count; i++) {
        size_t used = decode_member(data + at, len_bytes - at, &conf.members[i]);

        if (used == 0 || (i > 0 && conf.members[i].id <= conf.members[i - 1].id)) {
            return MS_ECORRUPT;
        }
        at += used;
    }
    if (at != len_bytes) {
        return MS_ECORRUPT;
    }
    *out = conf;
    return MS_OK;
}
