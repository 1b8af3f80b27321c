#include "raftd/join/other_cluster.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/clock.h"
#include "common/base/log.h"

/* A response counts for this many attempts, so that a lost one does not make the member ready. */
#define VALID_ATTEMPTS 2u

struct other_cluster {
    const struct ms_config *config; /* Borrowed. */
    struct ms_status_page *page;    /* Borrowed. */
    struct peers *peers;
    struct peers_events events;
    char own_urls[MS_PEER_URL_BYTES];
    struct ms_raft_status status; /* As of the last tick. */
    struct ms_instant seen_at;    /* When another cluster last responded, or raftd started. */
};

static void fill_request(void *ctx, struct auto_request *out)
{
    (void)ctx;
    out->operation = AUTO_QUERY;
}

/* A node's id in the transport is its position among the declared nodes, starting at 1. */
static void log_cluster(const struct other_cluster *detector, node_id from, uint64_t cluster_id)
{
    const char *rest = detector->config->declared;
    char urls[MS_PEER_URL_BYTES] = "";
    char id[sizeof("0123456789abcdef")];

    while (from > 0 && auto_codec_next_member(&rest, urls)) {
        from--;
    }
    (void)snprintf(id, sizeof(id), "%016" PRIx64, cluster_id);
    ms_log(MS_LOG_ERROR,
           "a listed node belongs to another cluster, so this member is not ready; back up both "
           "clusters, and empty the data directories of the one that must go",
           MS_F_STR("url", urls), MS_F_STR("other_cluster", id));
}

static void on_response(void *ctx, node_id from, const struct auto_response *response)
{
    struct other_cluster *detector = ctx;
    struct ms_status_value *flag = &detector->page->raftd.sees_other_cluster;
    const uint64_t own_id = detector->status.cluster_id;

    if (response->state < AUTO_FOLLOWER || own_id == 0 || response->conf.cluster_id == own_id) {
        return;
    }
    if (ms_status_get(flag) == 0) {
        log_cluster(detector, from, response->conf.cluster_id);
    }
    ms_status_set(flag, 1);
    detector->seen_at = ms_clock_now();
}

int other_cluster_create(const struct ms_config *config, const struct peers_options *like,
                         struct ms_status_page *page, struct other_cluster **out,
                         struct ms_err *err)
{
    struct other_cluster *detector = calloc(1, sizeof(*detector));
    struct peers_options options = *like;
    int rc;

    if (detector == NULL) {
        return ms_err_set(err, MS_ENOMEM, 0, "out of memory");
    }
    detector->config = config;
    detector->page = page;
    detector->seen_at = ms_clock_now();
    detector->events = (struct peers_events){
        .auto_fill = fill_request, .auto_received = on_response, .ctx = detector};
    (void)ms_config_own_urls(config, detector->own_urls); /* Without them, raftd does not start. */
    options.self = RAFT_NONE;
    options.is_quiet = true;
    options.events = &detector->events;
    options.metrics = NULL;
    rc = peers_create(&options, &detector->peers, err);
    if (rc != MS_OK) {
        free(detector);
        return rc;
    }
    *out = detector;
    return MS_OK;
}

void other_cluster_close(struct other_cluster *detector)
{
    if (detector != NULL) {
        peers_close(detector->peers, free, detector);
    }
}

int other_cluster_set_credentials(struct other_cluster *detector, int bundle_fd, struct ms_err *err)
{
    return peers_set_credentials(detector->peers, bundle_fd, err);
}

static bool is_connected(const struct ms_raft_status *status, const struct peers *members,
                         const char *urls)
{
    for (uint32_t i = 0; i < status->member_count; i++) {
        if (peers_is_connected(members, status->members[i].id) &&
            ms_peer_urls_overlap(status->members[i].peer_url, urls)) {
            return true;
        }
    }
    return false;
}

void other_cluster_tick(struct other_cluster *detector, const struct peers *members)
{
    const char *rest = detector->config->declared;
    struct peers_member contacts[MS_STATUS_MEMBERS_MAX];
    char urls[MS_PEER_URL_BYTES];
    size_t count = 0;

    /* This cannot fail in the process that writes the status. */
    (void)ms_status_page_read(detector->page, true, &detector->status);
    for (node_id id = 1; id <= MS_STATUS_MEMBERS_MAX && auto_codec_next_member(&rest, urls); id++) {
        if (!ms_peer_urls_overlap(urls, detector->own_urls) &&
            !is_connected(&detector->status, members, urls)) {
            contacts[count] = (struct peers_member){.id = id};
            ms_peer_urls_at(urls, 0, contacts[count].url);
            ms_peer_urls_at(urls, 1, contacts[count].fallback_url);
            count++;
        }
    }
    /* The supervisor has checked the URLs, and the next tick repeats a failed allocation. */
    (void)peers_set_members(detector->peers, contacts, count, NULL);
    if (ms_clock_elapsed_ms(detector->seen_at, ms_clock_now()) >
        (uint64_t)VALID_ATTEMPTS * peers_redial_ms(detector->peers)) {
        ms_status_set(&detector->page->raftd.sees_other_cluster, 0);
    }
}
