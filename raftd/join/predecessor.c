#include "raftd/join/predecessor.h"

#include <string.h>

#include "raftd/join/lookup_transport.h"

/* What the last response of a node has shown. */
enum finding {
    FINDING_OPEN,     /* No response yet, or its cluster may be about to elect a leader. */
    FINDING_FINAL,    /* It is down, or does not know this node's URL. */
    FINDING_NEEDS_US, /* It follows a leader, and has a member with this node's URL. */
};

struct inquiry {
    struct lookup_transport transport;
    const char *own_urls;
    uint64_t own_cluster_id;
    enum finding findings[MS_STATUS_MEMBERS_MAX]; /* By the node's id in the transport, less 1. */
};

static size_t count(const struct inquiry *inquiry, enum finding finding)
{
    size_t found = 0;

    for (size_t i = 0; i < inquiry->transport.contact_count; i++) {
        found += inquiry->findings[i] == finding;
    }
    return found;
}

/* A leader counts only at the deadline, because one that has just lost its quorum steps down. */
static void note(struct inquiry *inquiry, node_id from, enum finding finding)
{
    inquiry->findings[from - 1] = finding;
    if (count(inquiry, FINDING_FINAL) == inquiry->transport.contact_count) {
        uv_stop(&inquiry->transport.loop);
    }
}

static void fill_request(void *ctx, struct auto_request *out)
{
    (void)ctx;
    out->operation = AUTO_QUERY;
}

static void on_response(void *ctx, node_id from, const struct auto_response *response)
{
    struct inquiry *inquiry = ctx;
    bool is_listed = false;
    char urls[MS_PEER_URL_BYTES];

    for (uint32_t i = 0; i < response->conf.member_count; i++) {
        ms_conf_member_known_urls(&response->conf.members[i], urls);
        is_listed |= ms_peer_urls_overlap(urls, inquiry->own_urls) ||
                     ms_peer_urls_overlap(response->conf.members[i].peer_url, inquiry->own_urls);
    }
    if (!is_listed || response->conf.cluster_id == inquiry->own_cluster_id) {
        note(inquiry, from, FINDING_FINAL);
        return;
    }
    note(inquiry, from, response->state >= AUTO_FOLLOWER ? FINDING_NEEDS_US : FINDING_OPEN);
}

static void on_down(void *ctx, node_id from)
{
    note(ctx, from, FINDING_FINAL);
}

/* Replaces config->members with the listed nodes that this one may dial. */
static void list_contacts(struct ms_config *config)
{
    const char *own_urls = config->advertise_peer_urls;
    struct ms_config_member member = {.id = 1};
    char listed[sizeof(config->members)];
    char urls[MS_PEER_URL_BYTES];

    memcpy(listed, config->members, sizeof(listed));
    memset(config->members, 0, sizeof(config->members));
    config->finds_id = 1;
    config->id = 0;
    for (const char *rest = listed; auto_codec_next_member(&rest, urls);) {
        ms_peer_urls_at(urls, 0, member.peer_urls);
        /* The list comes from a backup, which must not choose local sockets to connect to. */
        if (!ms_peer_urls_overlap(urls, own_urls) &&
            ms_url_is_unix(member.peer_urls) == ms_url_is_unix(own_urls) &&
            ms_peer_urls_check_security(member.peer_urls, ms_config_peer_security(config), NULL) ==
                MS_OK &&
            ms_config_add_member(config, &member) == MS_OK) {
            member.id++;
        }
    }
}

int predecessor_ask(struct ms_offline_request *request, int bundle_fd, struct ms_err *err)
{
    struct ms_config *config = &request->config;
    struct inquiry inquiry = {.transport.is_quiet = true,
                              .own_urls = config->advertise_peer_urls,
                              .own_cluster_id = request->conf.cluster_id};
    const struct peers_events events = {.auto_fill = fill_request,
                                        .auto_received = on_response,
                                        .node_down = on_down,
                                        .ctx = &inquiry};

    list_contacts(config);
    if (config->members[0] == '\0') {
        return MS_OK;
    }
    MS_TRY(lookup_transport_init(&inquiry.transport, config, &events, bundle_fd, err));
    lookup_transport_set_deadline(&inquiry.transport, peers_redial_ms(inquiry.transport.peers));
    (void)uv_run(&inquiry.transport.loop, UV_RUN_DEFAULT);
    lookup_transport_fini(&inquiry.transport);
    if (count(&inquiry, FINDING_NEEDS_US) == 0) {
        return MS_OK;
    }
    return ms_err_set(err, MS_EEXIST, 0, "the cluster serves, and has a member at this URL");
}
