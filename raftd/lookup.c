#include "raftd/lookup.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <uv.h>

#include "common/config/initial_cluster.h"
#include "raftd/peer/peers.h"

struct lookup {
    struct ms_config *config;
    char own_urls[MS_PEER_URL_BYTES];
    uv_loop_t loop;
    uv_timer_t deadline;
    /* The result so far, which comes from the newest membership that a peer has sent. */
    int rc;
    struct ms_err *err;
    raft_index index;
};

static const struct ms_conf_member *find_self(const struct lookup *lookup,
                                              const struct ms_conf_state *conf)
{
    /* Host names are resolved only if no URL matches literally. */
    for (uint32_t i = 0; i < conf->member_count; i++) {
        if (ms_peer_urls_overlap(conf->members[i].peer_url, lookup->own_urls)) {
            return &conf->members[i];
        }
    }
    for (uint32_t i = 0; i < conf->member_count; i++) {
        if (ms_initial_cluster_same_address(conf->members[i].peer_url, lookup->own_urls)) {
            return &conf->members[i];
        }
    }
    return NULL;
}

static int adopt(struct lookup *lookup, const struct ms_conf_state *conf, node_id self)
{
    struct ms_config *config = lookup->config;

    config->id = self;
    config->join_index = lookup->index;
    memset(config->members, 0, sizeof(config->members));
    for (uint32_t i = 0; i < conf->member_count; i++) {
        struct ms_config_member member = {.id = conf->members[i].id};

        memcpy(member.peer_urls, conf->members[i].peer_url, sizeof(member.peer_urls));
        if (ms_config_add_member(config, &member) != MS_OK) {
            return ms_err_set(lookup->err, MS_EFULL, 0,
                              "the peer URLs of the cluster are together longer than %zu bytes",
                              sizeof(config->members));
        }
    }
    return MS_OK;
}

/* A peer may not have applied this node's addition yet, so only success ends the lookup early. */
static void on_members(void *ctx, const struct ms_conf_state *conf, raft_index index)
{
    struct lookup *lookup = ctx;
    const struct ms_conf_member *self;

    if (lookup->rc == MS_OK || conf->member_count == 0 || index < lookup->index) {
        return;
    }
    lookup->index = index;
    self = find_self(lookup, conf);
    if (self == NULL) {
        lookup->rc = ms_err_set(lookup->err, MS_ENOENT, 0,
                                "cannot join: no member of the cluster has the peer URL %s; add "
                                "this node as a member first",
                                lookup->own_urls);
    } else if (self->data_id != 0) {
        lookup->rc = ms_err_set(lookup->err, MS_EEXIST, 0,
                                "cannot join: member %" PRIu64 " with the peer URL %s has already "
                                "been bootstrapped with another data directory; remove the member, "
                                "add it again, and then start this node",
                                self->id, lookup->own_urls);
    } else {
        lookup->rc = adopt(lookup, conf, self->id);
        uv_stop(&lookup->loop);
    }
}

/* The transport has already logged the reason, and tries again. */
static void on_rejected(void *ctx, const struct peers_hello *theirs, enum peers_rejection reason,
                        const char *text)
{
    (void)ctx;
    (void)theirs;
    (void)reason;
    (void)text;
}

/* The transport has already logged the failure, and tries again. */
static void on_node_down(void *ctx, node_id peer)
{
    (void)ctx;
    (void)peer;
}

static void on_deadline(uv_timer_t *timer)
{
    uv_stop(timer->loop);
}

static void on_closed(void *ctx)
{
    (void)ctx;
}

static void *allocate(void *ctx, size_t len_bytes)
{
    (void)ctx;
    return malloc(len_bytes);
}

static void release(void *ctx, void *memory)
{
    (void)ctx;
    free(memory);
}

static int dial_members(struct lookup *lookup, struct peers *peers)
{
    struct peers_member contacts[MS_STATUS_MEMBERS_MAX];
    struct ms_config_member member;
    size_t count = 0;

    /* The transport skips the entry of this node. */
    while (count < MS_STATUS_MEMBERS_MAX &&
           ms_config_member_at(lookup->config, count, &member) == MS_OK) {
        contacts[count].id = member.id;
        ms_peer_urls_at(member.peer_urls, 0, contacts[count].url);
        ms_peer_urls_at(member.peer_urls, 1, contacts[count].fallback_url);
        count++;
    }
    return peers_set_members(peers, contacts, count, lookup->err);
}

static int ask(struct lookup *lookup, struct peers *peers, int bundle_fd)
{
    int rc = ms_config_own_urls(lookup->config, lookup->own_urls);

    if (rc != MS_OK) {
        return ms_err_set(lookup->err, rc, 0, "this node has no peer URL");
    }
    /* raftd warns later if the certificate does not match this node's URL. */
    if (ms_config_peers_use_tls(lookup->config)) {
        rc = peers_set_credentials(peers, bundle_fd, "", lookup->err);
    }
    if (rc == MS_OK) {
        rc = dial_members(lookup, peers);
    }
    if (rc != MS_OK) {
        return rc;
    }
    lookup->rc = ms_err_set(lookup->err, MS_ETIMEDOUT, 0,
                            "cannot join: no other member in --initial-cluster responded; check "
                            "that the cluster is running, and see the warnings above");
    (void)uv_timer_start(&lookup->deadline, on_deadline, lookup->config->request_timeout_ms, 0);
    (void)uv_run(&lookup->loop, UV_RUN_DEFAULT);
    return lookup->rc;
}

int lookup_run(struct ms_config *config, int bundle_fd, struct ms_err *err)
{
    struct lookup lookup = {.config = config, .err = err};
    const struct peers_events events = {.members_received = on_members,
                                        .rejected = on_rejected,
                                        .node_down = on_node_down,
                                        .ctx = &lookup};
    const struct peers_options options = {.loop = &lookup.loop,
                                          .alloc = {.alloc = allocate, .free = release},
                                          .self = config->id,
                                          .uses_tls = ms_config_peers_use_tls(config),
                                          .allows_plaintext = config->peer_allow_plaintext != 0,
                                          .heartbeat_ms = (uint32_t)config->heartbeat_interval_ms,
                                          .events = &events};
    struct peers *peers = NULL;
    int rc = uv_loop_init(&lookup.loop);

    if (rc != 0) {
        return ms_err_set(err, MS_EIO, -rc, "cannot create the event loop");
    }
    (void)uv_timer_init(&lookup.loop, &lookup.deadline); /* uv_timer_init() cannot fail. */
    rc = peers_create(&options, &peers, err);
    if (rc == MS_OK) {
        rc = ask(&lookup, peers, bundle_fd);
        peers_close(peers, on_closed, NULL);
    }
    uv_close((uv_handle_t *)&lookup.deadline, NULL);
    (void)uv_run(&lookup.loop, UV_RUN_DEFAULT);
    (void)uv_loop_close(&lookup.loop);
    return rc;
}
