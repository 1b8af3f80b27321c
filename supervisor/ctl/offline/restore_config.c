#include "supervisor/ctl/offline/restore_config.h"

#include <stdio.h>
#include <string.h>

#include "common/config/initial_cluster.h"
#include "supervisor/datadir/layout.h"

/* Options that are passed to the node's configuration parser, and the node's names for them. */
static const struct {
    enum option_id id;
    const char *flag;
} node_options[] = {{OPTION_DATA_DIR, "--data-dir"},
                    {OPTION_NODE_DIR, "--node-dir"},
                    {OPTION_ID, "--id"},
                    {OPTION_CLUSTER, "--cluster"},
                    {OPTION_NAME, "--name"},
                    {OPTION_INITIAL_CLUSTER, "--initial-cluster"},
                    {OPTION_INITIAL_PEER_URLS, "--advertise-peer-urls"},
                    {OPTION_WAL_DIR, "--wal-dir"},
                    {OPTION_STORAGE, "--storage"},
                    {OPTION_RAFT_LOG, "--raft-log"}};

#define NODE_OPTION_COUNT (sizeof(node_options) / sizeof(node_options[0]))

bool restore_config_is_for_etcd(const struct arguments *arguments)
{
    const option_set names_members =
        OPTION(NAME) | OPTION(INITIAL_CLUSTER) | OPTION(INITIAL_PEER_URLS) | OPTION(INITIAL_TOKEN);
    const option_set of_etcdutl = OPTION(BUMP_REVISION) | OPTION(MARK_COMPACTED) |
                                  OPTION(SKIP_HASH_CHECK) | OPTION(MEMORY_MAP_SIZE) |
                                  OPTION(WRITE_OUT);

    return (arguments->given & names_members) != 0 ||
           ((arguments->given & of_etcdutl) != 0 &&
            (arguments->given & (OPTION(ID) | OPTION(CLUSTER))) == 0);
}

static int load_config(const struct arguments *arguments, struct ms_config *config,
                       struct ms_err *err)
{
    /* True if the target is not a subdirectory that is named after the member id. */
    const bool is_flat =
        arguments_has(arguments, OPTION_NODE_DIR) || restore_config_is_for_etcd(arguments);
    const uint64_t with_urls =
        OPTION(ID) | OPTION(CLUSTER) | OPTION(INITIAL_CLUSTER) | OPTION(INITIAL_PEER_URLS);
    /*
     * Pass a dummy path for the cluster key file. The configuration parser requires that option for
     * a cluster, but a restore never reads the file.
     */
    const char *argv[2 * NODE_OPTION_COUNT + 5] = {"metastorectl", "--cluster-key-file", "/"};
    char *const none[] = {NULL};
    char default_dir[MS_CONFIG_PATH_BYTES];
    enum ms_config_action action;
    int argc = 3;

    if (is_flat && (arguments->given & with_urls) == 0) {
        argv[argc++] = "--advertise-peer-urls=" MS_ETCD_PEER_URL;
    }
    if ((arguments->given & (OPTION(DATA_DIR) | OPTION(NODE_DIR))) == 0) {
        (void)snprintf(default_dir, sizeof(default_dir), "--node-dir=%s.etcd",
                       arguments_has(arguments, OPTION_NAME) ? arguments->text[OPTION_NAME]
                                                             : "default");
        argv[argc++] = default_dir;
    }
    for (size_t i = 0; i < NODE_OPTION_COUNT; i++) {
        const enum option_id id = node_options[i].id;

        if (arguments_has(arguments, id)) {
            argv[argc++] = id == OPTION_DATA_DIR && is_flat ? "--node-dir" : node_options[i].flag;
            argv[argc++] = arguments->text[id];
        }
    }
    return ms_config_load(argc, (char *const *)(uintptr_t)argv, none, config, &action, err);
}

int restore_config_load(const struct arguments *arguments, struct ms_config *config,
                        struct ms_conf_state *conf, struct ms_err *err)
{
    struct ms_config_member listed;

    MS_TRY(load_config(arguments, config, err));
    MS_TRY(
        layout_select(config, config->finds_id && !arguments_has(arguments, OPTION_NODE_DIR), err));
    if (config->finds_id) {
        MS_TRY(ms_initial_cluster_resolve(config, err));
    }
    memset(conf, 0, sizeof(*conf));
    /* The list has been validated, so it is well formed and not too long. */
    while (ms_config_member_at(config, conf->member_count, &listed) == MS_OK) {
        struct ms_conf_member *member = &conf->members[conf->member_count++];

        member->id = listed.id;
        member->flags = MS_CONF_VOTER;
        memcpy(member->peer_url, listed.peer_urls, strlen(listed.peer_urls) + 1);
    }
    return MS_OK;
}
