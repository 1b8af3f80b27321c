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
    memcpy(request->config.advertise_peer_urls, predecessor->cleared_urls,
           sizeof(predecessor->cleared_urls));
    rc = helper_run(start->program_fd, request, peer_bundle_fd, &done, err);
    free(request);
    return rc;
}

int predecessor_check(const struct start_context *start, int peer_bundle_fd, struct ms_err *err)
{
    struct predecessor predecessor;
    char own_urls[MS_PEER_URL_BYTES] = "";
    const int rc = predecessor_read(start->datadir->dir_fd, &predecessor);

    if (rc == MS_ECORRUPT) {
        ms_log(MS_LOG_WARN, "ignoring a corrupt file, which you can delete",
               MS_F_STR("file", PREDECESSOR_FILE_NAME));
    }
    if (rc != MS_OK || ms_config_own_urls(start->config, own_urls) != MS_OK ||
        strcmp(own_urls, predecessor.cleared_urls) == 0) {
        return MS_OK;
    }
    memcpy(predecessor.cleared_urls, own_urls, sizeof(own_urls));
    MS_TRY(ask(start, &predecessor, peer_bundle_fd, err));
    return predecessor_write(start->config->node_dir, &predecessor, err);
}
