/*
 * Access to the peer URLs listed in --cluster.
 */
#include <string.h>

#include "common/config/config.h"
#include "common/config/peer_url.h"

uint64_t ms_config_cluster_size(const struct ms_config *config)
{
    uint64_t count = 1;

    for (const char *c = config->cluster; *c != '\0'; c++) {
        count += *c == ',';
    }
    return count;
}

int ms_config_cluster_url(const struct ms_config *config, uint64_t id, char *dst, size_t dst_bytes)
{
    const char *text = config->cluster;
    struct ms_peer_url url;

    if (id == 0 || id > ms_config_cluster_size(config)) {
        return MS_ENOENT;
    }
    for (; id > 1; id--) {
        text += strcspn(text, ",") + 1;
    }
    if (ms_peer_url_parse(text, strcspn(text, ","), &url) != MS_OK ||
        strlen(url.text) >= dst_bytes) {
        return MS_EINVAL;
    }
    memcpy(dst, url.text, strlen(url.text) + 1);
    return MS_OK;
}

int ms_config_own_url(const struct ms_config *config, char *dst, size_t dst_bytes)
{
    uint64_t count = ms_config_cluster_size(config);
    uint64_t position = config->id <= count || !config->join ? config->id : count;

    return ms_config_cluster_url(config, position, dst, dst_bytes);
}
