#include "common/config/cluster_options.h"

#include <inttypes.h>
#include <string.h>

void ms_cluster_options_unset(struct ms_config *config)
{
    config->id = 0;
    memset(config->cluster, 0, sizeof(config->cluster));
}

int ms_cluster_options_complete(struct ms_config *config, struct ms_err *err)
{
    const bool is_told = config->id != 0 || config->cluster[0] != '\0';
    const bool has_list = config->initial_cluster[0] != '\0';
    const bool has_urls = config->advertise_peer_urls[0] != '\0';

    if (is_told && (has_list || has_urls)) {
        return ms_err_set(err, MS_EUSAGE, 0,
                          "option --%s cannot be used with --%s; use either --id and --cluster, or "
                          "--name and --initial-cluster",
                          has_list ? "initial-cluster" : "advertise-peer-urls",
                          config->id != 0 ? "id" : "cluster");
    }
    if (config->discovery_srv[0] != '\0' && (has_list || !has_urls)) {
        return ms_err_set(err, MS_EUSAGE, 0, "option --discovery-srv %s",
                          has_list ? "cannot be used with --initial-cluster"
                                   : "requires --advertise-peer-urls");
    }
    if ((config->auto_membership || config->resize_cluster) && !has_list) {
        return ms_err_set(err, MS_EUSAGE, 0,
                          "option --%s requires --initial-cluster, with the names and peer URLs of "
                          "all nodes",
                          config->resize_cluster ? "resize-cluster" : "auto-membership");
    }
    config->finds_id = !is_told && (has_list || has_urls || config->node_dir[0] != '\0');
    if (!config->finds_id && config->id == 0) {
        config->id = 1;
        config->has_default_id = 1;
    }
    if (!config->finds_id && config->cluster[0] == '\0') {
        memcpy(config->cluster, MS_CONFIG_PEER_URL, sizeof(MS_CONFIG_PEER_URL));
    }
    return MS_OK;
}

static int check_cluster(const struct ms_config *config, struct ms_err *err)
{
    struct ms_config_member members[MS_STATUS_MEMBERS_MAX] = {0};
    uint64_t count = ms_config_cluster_size(config);

    if (count > MS_STATUS_MEMBERS_MAX) {
        return ms_err_set(err, MS_EUSAGE, 0,
                          "option --cluster lists %" PRIu64 " members, but the maximum is %d",
                          count, MS_STATUS_MEMBERS_MAX);
    }
    for (uint64_t i = 0; i < count; i++) {
        const char *url = members[i].peer_urls;
        struct ms_err why;

        if (ms_config_member_at(config, i, &members[i]) != MS_OK) {
            return ms_err_set(
                err, MS_EUSAGE, 0,
                "option --cluster: URL %" PRIu64 " must have the form http://HOST:PORT", i + 1);
        }
        for (uint64_t j = 0; j < i; j++) {
            if (ms_peer_url_is_same(url, members[j].peer_urls)) {
                return ms_err_set(err, MS_EUSAGE, 0, "option --cluster lists %s twice", url);
            }
        }
        if (ms_peer_urls_check_security(url, ms_config_peer_security(config), &why) != MS_OK) {
            return ms_err_set(err, MS_EUSAGE, 0, "option --cluster: %s", why.text);
        }
    }
    if (config->id > count && !config->join) {
        return ms_err_set(err, MS_EUSAGE, 0,
                          "option --id is %" PRIu64 ", but --cluster lists only %" PRIu64 " "
                          "member%s (use --join for a node that was added to a running cluster)",
                          config->id, count, count == 1 ? "" : "s");
    }
    return MS_OK;
}

static int check_advertised(const struct ms_config *config, struct ms_err *err)
{
    char urls[MS_PEER_URL_BYTES];
    struct ms_err why;

    if (ms_peer_urls_normalize(config->advertise_peer_urls, urls) != MS_OK) {
        return ms_err_set(err, MS_EUSAGE, 0,
                          "option --advertise-peer-urls must be a comma-separated list of "
                          "different URLs of the form http://HOST:PORT, not %s",
                          config->advertise_peer_urls);
    }
    if (ms_peer_urls_check_security(urls, ms_config_peer_security(config), &why) != MS_OK) {
        return ms_err_set(err, MS_EUSAGE, 0, "option --advertise-peer-urls: %s", why.text);
    }
    return MS_OK;
}

int ms_cluster_options_check(const struct ms_config *config, struct ms_err *err)
{
    if (!ms_member_name_is_valid(config->name, strlen(config->name))) {
        return ms_err_set(err, MS_EUSAGE, 0, "option --name must be valid UTF-8");
    }
    if (!ms_zone_is_valid(config->zone, strlen(config->zone))) {
        return ms_err_set(err, MS_EUSAGE, 0,
                          "option --zone may contain only letters, digits, dots, hyphens and "
                          "underscores, not \"%s\"",
                          config->zone);
    }
    if (config->advertise_peer_urls[0] != '\0') {
        return check_advertised(config, err);
    }
    return config->finds_id ? MS_OK : check_cluster(config, err);
}

void ms_cluster_options_keep(const struct ms_config *current, struct ms_config *fresh)
{
    if (current->finds_id && fresh->finds_id) {
        fresh->id = current->id;
        fresh->join = current->join;
        memcpy(fresh->cluster_token, current->cluster_token, sizeof(fresh->cluster_token));
        memcpy(fresh->initial_cluster, current->initial_cluster, sizeof(fresh->initial_cluster));
        if (fresh->advertise_peer_urls[0] == '\0') {
            /* The supervisor may have taken the value from --initial-cluster. */
            memcpy(fresh->advertise_peer_urls, current->advertise_peer_urls,
                   sizeof(fresh->advertise_peer_urls));
        }
    }
    /*
     * node_dir may be derived from --id and --data-dir. If either has changed, keep the old
     * node_dir. Otherwise the reload would also report node_dir as changed, although the user did
     * not set it. The same applies if node_dir is a subdirectory of the directory that was given.
     */
    if (current->id != fresh->id || strcmp(current->data_dir, fresh->data_dir) != 0 ||
        strcmp(current->top_dir, fresh->top_dir) == 0) {
        memcpy(fresh->node_dir, current->node_dir, sizeof(fresh->node_dir));
    }
}
