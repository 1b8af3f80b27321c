/*
 * Access to the members that the configuration lists, and to this node's own name and peer URLs.
 */
#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "common/base/decimal.h"
#include "common/base/utf8.h"
#include "common/config/config.h"

enum ms_peer_security ms_config_peer_security(const struct ms_config *config)
{
    if (ms_config_peers_use_tls(config)) {
        return MS_PEERS_TLS;
    }
    return config->peer_allow_plaintext ? MS_PEERS_PLAINTEXT : MS_PEERS_LOOPBACK;
}

static const char *list_of(const struct ms_config *config)
{
    return config->finds_id ? config->members : config->cluster;
}

static const char *separator_of(const struct ms_config *config)
{
    return config->finds_id ? " " : ",";
}

uint64_t ms_config_cluster_size(const struct ms_config *config)
{
    uint64_t count = 1;

    for (const char *c = list_of(config); *c != '\0'; c++) {
        count += *c == *separator_of(config);
    }
    return count;
}

int ms_config_member_at(const struct ms_config *config, uint64_t position,
                        struct ms_config_member *out)
{
    const char *text = list_of(config);
    char urls[MS_PEER_URL_BYTES] = "";
    size_t urls_bytes;

    if (position >= ms_config_cluster_size(config)) {
        return MS_ENOENT;
    }
    out->id = position + 1;
    for (; position > 0; position--) {
        text += strcspn(text, separator_of(config)) + 1;
    }
    if (config->finds_id) {
        const size_t id_bytes = strcspn(text, "=");

        if (text[id_bytes] != '=' || !ms_decimal_parse(text, id_bytes, &out->id)) {
            return MS_EINVAL;
        }
        text += id_bytes + 1;
    }
    urls_bytes = strcspn(text, separator_of(config));
    if (urls_bytes >= sizeof(urls)) {
        return MS_EINVAL;
    }
    memcpy(urls, text, urls_bytes);
    return ms_peer_urls_normalize(urls, out->peer_urls);
}

int ms_config_add_member(struct ms_config *config, const struct ms_config_member *member)
{
    const size_t used = strlen(config->members);
    const size_t free_bytes = sizeof(config->members) - used;
    const int len = snprintf(config->members + used, free_bytes, "%s%" PRIu64 "=%s",
                             used > 0 ? " " : "", member->id, member->peer_urls);

    if (len < 0 || (size_t)len >= free_bytes) {
        memset(config->members + used, 0, free_bytes);
        return MS_EFULL;
    }
    return MS_OK;
}

int ms_config_own_urls(const struct ms_config *config, char dst[static MS_PEER_URL_BYTES])
{
    const uint64_t count = ms_config_cluster_size(config);

    if (config->advertise_peer_urls[0] != '\0') {
        return ms_peer_urls_normalize(config->advertise_peer_urls, dst);
    }
    for (uint64_t i = 0; i < count; i++) {
        struct ms_config_member member;

        MS_TRY(ms_config_member_at(config, i, &member));
        if (member.id == config->id || (i + 1 == count && config->join && !config->finds_id)) {
            memcpy(dst, member.peer_urls, strlen(member.peer_urls) + 1);
            return MS_OK;
        }
    }
    return MS_ENOENT;
}

int ms_config_own_url(const struct ms_config *config, char *dst, size_t dst_bytes)
{
    char urls[MS_PEER_URL_BYTES];

    MS_TRY(ms_config_own_urls(config, urls));
    urls[strcspn(urls, ",")] = '\0';
    if (strlen(urls) >= dst_bytes) {
        return MS_EINVAL;
    }
    memcpy(dst, urls, strlen(urls) + 1);
    return MS_OK;
}

const char *ms_config_name(const struct ms_config *config)
{
    return config->name[0] == '\0' && config->finds_id ? "default" : config->name;
}

bool ms_member_name_is_valid(const char *name, size_t name_bytes)
{
    for (size_t i = 0; i < name_bytes; i++) {
        if ((uint8_t)name[i] < ' ' || name[i] == '\x7f') {
            return false;
        }
    }
    return name_bytes < MS_MEMBER_NAME_BYTES && ms_utf8_is_valid((const uint8_t *)name, name_bytes);
}

bool ms_config_peers_use_tls(const struct ms_config *config)
{
    return config->cluster_key_file[0] != '\0' || config->peer_tls_cert[0] != '\0' ||
           config->peer_auto_tls != 0;
}

bool ms_config_clients_use_tls(const struct ms_config *config)
{
    return config->tls_cert[0] != '\0' || config->auto_tls != 0;
}
