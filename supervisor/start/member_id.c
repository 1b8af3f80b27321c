#include "supervisor/start/member_id.h"

#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "common/base/log.h"
#include "common/config/initial_cluster.h"
#include "supervisor/datadir/members_file.h"
#include "supervisor/worker/helper.h"

/* Replaces the listed members with this node alone, and gives the node the id `id`. */
static int keep_only_self(struct ms_config *config, node_id id, struct ms_err *err)
{
    struct ms_config_member self = {.id = id};
    const int rc = ms_config_own_urls(config, self.peer_urls);

    memset(config->members, 0, sizeof(config->members));
    config->id = id;
    return rc == MS_OK && ms_config_add_member(config, &self) == MS_OK
               ? MS_OK
               : ms_err_set(err, MS_EINVAL, 0, "this node has no peer URL");
}

static int load_new(struct ms_config *config, struct ms_err *err)
{
    MS_TRY(ms_initial_cluster_discover(config, err));
    MS_TRY(ms_initial_cluster_resolve(config, err));
    if (config->join && !config->auto_membership && ms_config_cluster_size(config) == 1) {
        return ms_err_set(err, MS_EUSAGE, 0,
                          "option --initial-cluster must also list the existing members of the "
                          "cluster that this node joins");
    }
    return keep_only_self(config, 0, err);
}

/*
 * Loads the configuration for a data directory that has no members file, because it was created
 * with --id and --cluster. The membership is in its Raft log.
 */
static int load_without_file(struct ms_config *config, const struct datadir_info *info,
                             struct ms_err *err)
{
    if (!info->was_used) {
        return ms_err_set(err, MS_EINVAL, 0,
                          "data dir %s was created with --id and --cluster, and the node still "
                          "needs those options because it has not applied any log entries; start "
                          "it with those options, or use a new, empty data directory",
                          config->node_dir);
    }
    config->join = 0;
    if (config->advertise_peer_urls[0] != '\0') {
        return keep_only_self(config, info->id, err);
    }
    MS_TRY(ms_initial_cluster_resolve(config, err));
    return keep_only_self(config, info->id, err);
}

/* The members file has the URLs of the first start, and the node may have moved since. */
static void adopt_listed_urls(struct ms_config *config)
{
    struct ms_config listed = *config;
    struct ms_err ignored;

    if (config->advertise_peer_urls[0] == '\0' &&
        ms_initial_cluster_resolve(&listed, &ignored) == MS_OK) {
        (void)ms_initial_cluster_urls(&listed, ms_config_name(config), config->advertise_peer_urls);
    }
}

/*
 * Fails if the members file gives this node a Unix-domain peer URL that is not also in the options.
 * A compromised storaged could write such a URL into the file. The node would then create a socket
 * file at that path, and allow raftd to connect to Unix-domain sockets.
 */
static int check_stored_urls(const struct ms_config *config, struct ms_err *err)
{
    char urls[MS_PEER_URL_BYTES];
    struct ms_peer_url url;

    if (config->advertise_peer_urls[0] != '\0' || ms_config_own_urls(config, urls) != MS_OK) {
        return MS_OK;
    }
    for (const char *rest = urls; ms_peer_urls_next(&rest, &url);) {
        if (url.path[0] != '\0') {
            return ms_err_set(err, MS_EINVAL, 0,
                              "%s/members names a Unix-domain socket that is not in the options; "
                              "set --advertise-peer-urls to this node's peer URLs",
                              config->node_dir);
        }
    }
    return MS_OK;
}

int member_id_load(struct ms_config *config, struct ms_err *err)
{
    struct datadir_info info = {.id = 0};
    int rc;

    if (!config->finds_id) {
        return MS_OK;
    }
    MS_TRY(datadir_check_not_being_restored(config->node_dir, err));
    rc = access(config->node_dir, F_OK) == 0 ? datadir_peek(config->node_dir, &info, err)
                                             : MS_ENOENT;
    if (rc != MS_OK && rc != MS_ENOENT) {
        return rc;
    }
    if (info.id == 0) {
        return load_new(config, err);
    }
    rc = members_file_read(config, err);
    if (rc == MS_ENOENT) {
        return load_without_file(config, &info, err);
    }
    config->id = info.id;
    MS_TRY(rc);
    adopt_listed_urls(config);
    return check_stored_urls(config, err);
}

static int ask_cluster(const struct start_context *start, int peer_bundle_fd, struct ms_err *err)
{
    struct ms_offline_request *request = calloc(1, sizeof(*request));
    struct ms_offline_response done;
    int rc;

    if (request == NULL) {
        return ms_err_set(err, MS_ENOMEM, 0, "out of memory");
    }
    ms_log_plain(MS_LOG_INFO, "asking the cluster for this node's member id");
    request->work = MS_OFFLINE_FIND_ID;
    request->config = *start->config;
    MS_TRY_GOTO(out, helper_run(start->program_fd, request, peer_bundle_fd, &done, err));
    start->config->id = done.member_id;
    start->config->join_index = done.index;
    memcpy(start->config->members, done.members, sizeof(start->config->members));
out:
    free(request);
    return rc;
}

int member_id_find(const struct start_context *start, int peer_bundle_fd, struct ms_err *err)
{
    if (start->config->id != 0 || start->config->auto_membership) {
        return MS_OK;
    }
    MS_TRY(ms_initial_cluster_resolve(start->config, err));
    if (start->config->join) {
        MS_TRY(ask_cluster(start, peer_bundle_fd, err));
    }
    return member_id_record(start, err);
}

int member_id_record(const struct start_context *start, struct ms_err *err)
{
    /* The id is written last. Without the id, the next start treats the directory as new. */
    MS_TRY(members_file_write(start->config, err));
    MS_TRY(members_file_read(start->config, err)); /* This validates what the helper reported. */
    return datadir_write_id(start->datadir, start->config, err);
}
