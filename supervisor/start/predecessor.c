#include "supervisor/start/predecessor.h"

#include <stdlib.h>
#include <string.h>

#include "common/base/log.h"
#include "supervisor/datadir/succession.h"
#include "supervisor/worker/helper.h"

static int ask(const struct start_context *start, const struct predecessor *predecessor,
               int peer_bundle_fd, struct ms_err *err)
{
    struct ms_offline_request *request = calloc(1, sizeof(*request));
    struct ms_offline_response done;
    int rc;

    if (request == NULL) {
        return ms_err_set(err, MS_ENOMEM, 0, "out of memory");
    }
    request->work = MS_OFFLINE_ASK_PREDECESSOR;
    request->config = *start->config;
    request->conf.cluster_id = predecessor->own_cluster_id;
    memcpy(request->config.members, predecessor->urls, sizeof(predecessor->urls));
    memcpy(request->config.advertise_peer_urls, predecessor->asked_urls,
           sizeof(predecessor->asked_urls));
    rc = helper_run(start->program_fd, request, peer_bundle_fd, &done, err);
    free(request);
    return rc;
}

int predecessor_check(const struct start_context *start, int peer_bundle_fd, struct ms_err *err)
{
    struct predecessor predecessor;
    char own_urls[MS_PEER_URL_BYTES] = "";
    int rc = predecessor_read(start->datadir->dir_fd, &predecessor);

    if (rc == MS_ECORRUPT) {
        ms_log(MS_LOG_WARN, "ignoring a corrupt file, which you can delete",
               MS_F_STR("file", PREDECESSOR_FILE_NAME));
    }
    if (rc != MS_OK || ms_config_own_urls(start->config, own_urls) != MS_OK) {
        return MS_OK;
    }
    /* A service manager repeats the start, so asking again would wait for the next election. */
    if (strcmp(own_urls, predecessor.asked_urls) != 0) {
        memcpy(predecessor.asked_urls, own_urls, sizeof(own_urls));
        rc = ask(start, &predecessor, peer_bundle_fd, err);
        predecessor.was_needed = rc == MS_EEXIST;
        MS_TRY(rc == MS_EEXIST ? MS_OK : rc);
        MS_TRY(predecessor_write(start->config->node_dir, &predecessor, err));
    }
    return predecessor.was_needed == 0
               ? MS_OK
               : ms_err_set(err, MS_EEXIST, 0,
                            "this data was restored while its cluster was serving, with a member "
                            "at this node's peer URL; to repair that member, delete this data and "
                            "run \"metastorectl member replace\" on another one; to replace the "
                            "whole cluster, stop it and delete %s/" PREDECESSOR_FILE_NAME,
                            start->config->node_dir);
}
