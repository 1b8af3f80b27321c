/*
 * Encodes and decodes the cluster membership.
 */
#include "common/node/conf_state.h"

#include <assert.h>
#include <stdio.h>
#include <string.h>

#include "common/base/decimal.h"
#include "common/base/wire.h"

#define FLAGS_ALL                                                                      \
    (MS_CONF_VOTER | MS_CONF_VOTER_OUTGOING | MS_CONF_LEARNER | MS_CONF_LEARNER_NEXT | \
     MS_CONF_SOLE_MEMBER | MS_CONF_AUTO_PROMOTE | MS_CONF_MOVING)
/*
 * Flags that say which optional fields an encoded member has. They share the flags field with enum
 * ms_conf_flag, and are cleared when the member is decoded.
 */
#define FLAG_HAS_NAME      64u
#define FLAG_HAS_PLACEMENT 128u
#define FLAG_HAS_FORMER    512u

/* The first byte of a name field that holds an added_index. A valid name cannot contain it. */
#define ADDED_INDEX_MARK '\1'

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

void ms_conf_member_known_urls(const struct ms_conf_member *member,
                               char dst[static MS_PEER_URL_BYTES])
{
    const char *urls =
        (member->flags & MS_CONF_MOVING) != 0 ? member->former_urls : member->peer_url;

    (void)snprintf(dst, MS_PEER_URL_BYTES, "%.*s", (int)strcspn(urls, " "), urls);
}

static bool parse_name(const char *field, struct ms_conf_member *out)
{
    if (field[0] == ADDED_INDEX_MARK) {
        return field[1] != '0' && ms_decimal_parse(field + 1, strlen(field + 1), &out->added_index);
    }
    memcpy(out->name, field, strlen(field) + 1);
    return field[0] != '\0';
}

static void wire_name(struct ms_wire *wire, struct ms_conf_member *member)
{
    char field[sizeof(member->name)] = {ADDED_INDEX_MARK};

    if (member->name[0] != '\0') {
        memcpy(field, member->name, sizeof(field));
    } else {
        (void)ms_decimal_format(member->added_index, field + 1);
    }
    ms_wire_text(wire, field, sizeof(field), ms_wire_text_length(wire, field, sizeof(field), 1));
    if (wire->is_reader) {
        ms_wire_require(wire, parse_name(field, member));
    }
}

static void wire_member(struct ms_wire *wire, struct ms_conf_member *member)
{
    bool has_name = member->name[0] != '\0' || member->added_index != 0;
    bool has_placement = member->placement.is_set != 0;
    bool has_former = member->former_urls[0] != '\0';
    uint32_t flags = member->flags | (has_name ? FLAG_HAS_NAME : 0) |
                     (has_placement ? FLAG_HAS_PLACEMENT : 0) | (has_former ? FLAG_HAS_FORMER : 0);
    size_t url_bytes;
    size_t client_urls_bytes;

    MS_WIRE_U64(wire, &member->id);
    MS_WIRE_U64(wire, &member->data_id);
    MS_WIRE_U32(wire, &flags);
    if (wire->is_reader) {
        has_name = (flags & FLAG_HAS_NAME) != 0;
        has_placement = (flags & FLAG_HAS_PLACEMENT) != 0;
        has_former = (flags & FLAG_HAS_FORMER) != 0;
        member->flags = flags & ~(FLAG_HAS_NAME | FLAG_HAS_PLACEMENT | FLAG_HAS_FORMER);
    }
    ms_wire_require(wire, member->flags != 0 && (member->flags & ~(uint32_t)FLAGS_ALL) == 0);
    url_bytes = ms_wire_text_length(wire, member->peer_url, MS_PEER_URL_BYTES, 2);
    client_urls_bytes = ms_wire_text_length(wire, member->client_urls, MS_CLIENT_URLS_BYTES, 2);
    ms_wire_text(wire, member->peer_url, MS_PEER_URL_BYTES, url_bytes);
    ms_wire_text(wire, member->client_urls, MS_CLIENT_URLS_BYTES, client_urls_bytes);
    if (has_name) {
        wire_name(wire, member);
    }
    if (has_placement) {
        ms_placement_wire(wire, &member->placement);
    }
    if (has_former) {
        ms_wire_text(wire, member->former_urls, MS_PEER_URL_BYTES,
                     ms_wire_text_length(wire, member->former_urls, MS_PEER_URL_BYTES, 2));
        ms_wire_require(wire, member->former_urls[0] != '\0');
    }
}

/* For a reader, *conf must be zeroed. */
static void wire_conf_state(struct ms_wire *wire, struct ms_conf_state *conf)
{
    ms_wire_constant(wire, MS_CONF_STATE_FORMAT, 4);
    MS_WIRE_U32(wire, &conf->auto_leave);
    MS_WIRE_U32(wire, &conf->member_count);
    ms_wire_constant(wire, 0, 4);
    MS_WIRE_U64(wire, &conf->cluster_id);
    ms_wire_require(wire, conf->auto_leave <= 1 && conf->member_count <= MS_STATUS_MEMBERS_MAX);
    for (uint32_t i = 0; i < conf->member_count && !wire->has_failed; i++) {
        wire_member(wire, &conf->members[i]);
        ms_wire_require(wire, conf->members[i].id > (i > 0 ? conf->members[i - 1].id : 0));
    }
}

size_t ms_conf_state_encoded_bytes(const struct ms_conf_state *conf)
{
    struct ms_wire wire = ms_wire_sizer();

    assert(conf->member_count <= MS_STATUS_MEMBERS_MAX);
    wire_conf_state(&wire, (struct ms_conf_state *)conf);
    return wire.used_bytes;
}

void ms_conf_state_encode(const struct ms_conf_state *conf, uint8_t *dst)
{
    struct ms_wire wire = ms_wire_writer(dst, ms_conf_state_encoded_bytes(conf));

    wire_conf_state(&wire, (struct ms_conf_state *)conf);
}

int ms_conf_state_decode(const uint8_t *data, size_t len_bytes, struct ms_conf_state *out)
{
    struct ms_conf_state conf = {0};
    struct ms_wire wire = ms_wire_reader(data, len_bytes);

    wire_conf_state(&wire, &conf);
    if (!ms_wire_is_complete(&wire) || len_bytes > MS_CONF_STATE_BYTES_MAX) {
        return MS_ECORRUPT;
    }
    *out = conf;
    return MS_OK;
}
