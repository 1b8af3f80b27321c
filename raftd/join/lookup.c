#include "raftd/join/lookup.h"

#include <string.h>
#include <uv.h>

#include "common/config/initial_cluster.h"
#include "common/status/member_names.h"
#include "raftd/conf/membership.h"
#include "raftd/join/lookup_transport.h"

struct lookup {
    struct ms_config *config;
    char own_urls[MS_PEER_URL_BYTES];
    struct lookup_transport transport;
    /* Result of searching for this node in the newest membership received so far. */
    int rc;
    struct ms_err *err;
    raft_index index;
};

static const struct ms_conf_member *find_self(const struct lookup *lookup,
                                              const struct ms_conf_state *conf)
{
    const struct ms_conf_member *self = membership_find_urls(conf, lookup->own_urls);

    /*
     * Prefer a member whose URL matches as text. Otherwise resolve the host names and compare
     * addresses.
     */
    if (self != NULL) {
        return self;
    }
    for (uint32_t i = 0; i < conf->member_count; i++) {
        if (ms_initial_cluster_same_address(conf->members[i].peer_url, lookup->own_urls)) {
            return &conf->members[i];
        }
    }
    return NULL;
}

int lookup_adopt(struct ms_config *config, const struct ms_conf_state *conf, raft_index index,
                 const struct ms_conf_member *self, struct ms_err *err)
{
    config->id = self->id;
    config->join_index = index;
    memset(config->members, 0, sizeof(config->members));
    for (uint32_t i = 0; i < conf->member_count; i++) {
        struct ms_config_member member = {.id = conf->members[i].id};

        memcpy(member.peer_urls, conf->members[i].peer_url, sizeof(member.peer_urls));
        if (ms_config_add_member(config, &member) != MS_OK) {
            return ms_err_set(err, MS_EFULL, 0,
                              "the peer URLs of the cluster are together longer than %zu bytes",
                              sizeof(config->members));
        }
    }
    return MS_OK;
}

/*
 * Looks for this node in the membership that a peer has sent. The lookup continues if the node is
 * not found, because that peer may not have applied this node's addition yet.
 */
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
        ms_member_names_add(self->id, ms_bytes_of_text(self->name), "");
        lookup->rc = ms_err_set(lookup->err, MS_EEXIST, 0,
                                "cannot join: member %s with the peer URL %s has already "
                                "been bootstrapped with another data directory; run \"metastorectl "
                                "member replace\", and then start this node",
                                MS_MEMBER(self->id), lookup->own_urls);
    } else {
        lookup->rc = lookup_adopt(lookup->config, conf, index, self, lookup->err);
        uv_stop(&lookup->transport.loop);
    }
}

int lookup_run(struct ms_config *config, int bundle_fd, struct ms_err *err)
{
    struct lookup lookup = {.config = config, .err = err};
    const struct peers_events events = {.members_received = on_members, .ctx = &lookup};
    int rc = ms_config_own_urls(config, lookup.own_urls);

    if (rc != MS_OK) {
        return ms_err_set(err, rc, 0, "this node has no peer URL");
    }
    MS_TRY(lookup_transport_init(&lookup.transport, config, &events, bundle_fd, err));
    lookup.rc = ms_err_set(err, MS_ETIMEDOUT, 0,
                           "cannot join: no other member in --initial-cluster responded; check "
                           "that the cluster is running, and see the warnings above");
    lookup_transport_set_deadline(&lookup.transport, config->request_timeout_ms);
    (void)uv_run(&lookup.transport.loop, UV_RUN_DEFAULT);
    lookup_transport_fini(&lookup.transport);
    return lookup.rc;
}
