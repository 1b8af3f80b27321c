#include "raftd/join/auto_join.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <xxhash.h>

#include "common/base/clock.h"
#include "common/base/log.h"
#include "raftd/conf/membership.h"
#include "raftd/join/lookup.h"
#include "raftd/join/lookup_transport.h"

/*
 * A node's response expires after this many heartbeat intervals. A reachable node responds again
 * well before that, because it is asked at least once every ten intervals.
 */
#define FRESH_HEARTBEATS 30u
#define FRESH_MS_MIN     2000u
/* Interval at which an unchanged reason for waiting is logged again. */
#define REPEAT_MS 30000u

#define LIST_HINT "to add the node, put it on the first line of --initial-cluster"
#define RESTORE_HINT                                                                         \
    "start the members that have data. If a majority has lost its data, the cluster cannot " \
    "recover by itself: use \"metastorectl restore\" with a backup or a surviving data directory"

struct last_response {
    struct ms_instant at; /* 0 if the node has never responded. */
    enum auto_state state;
    uint64_t list_hash;
};

struct auto_join {
    struct ms_offline_request *request;
    struct lookup_transport transport;
    char own_urls[MS_PEER_URL_BYTES];
    size_t listed_count;
    uint64_t list_hash;
    bool follows_file; /* True if --initial-cluster is a file. */
    bool is_declared;  /* True if the first line of that file lists this node. */
    bool may_join;
    /*
     * True if the leader last listed this node as a learner. While this is set, the node does not
     * add itself to the membership. If the learner is removed, that means that the cluster is
     * shrinking and the node is about to be stopped.
     */
    bool was_expected;
    bool is_url_free;   /* True if the leader last listed no other member with this node's URL. */
    bool knows_cluster; /* True once any node has shown that a cluster exists or existed. */
    struct ms_instant dialed_at; /* When a member last dialed this node, or 0. */
    /*
     * This node does not bootstrap a cluster before this event loop time. The delay gives the
     * members of an existing cluster time to connect, in case --initial-cluster does not list them.
     */
    uint64_t listens_until_ms;
    /* The last response from each node, indexed like transport.contacts. */
    struct last_response responses[MS_STATUS_MEMBERS_MAX];
    char
        leader_reason[MS_ERR_TEXT_BYTES]; /* Why the leader's last response did not end the wait. */
    char logged[MS_ERR_TEXT_BYTES];
    struct ms_instant logged_at;
    uint64_t next_step; /* An enum ms_offline_step value, or 0 while the node waits. */
    int rc;
    struct ms_err *err;
};

static void finish(struct auto_join *join, enum ms_offline_step step)
{
    join->next_step = step;
    uv_stop(&join->transport.loop);
}

static bool is_recent(const struct auto_join *join, struct ms_instant at)
{
    const uint64_t fresh_ms = FRESH_HEARTBEATS * join->request->config.heartbeat_interval_ms;

    return at.ns != 0 && ms_clock_elapsed_ms(at, ms_clock_now()) <
                             (fresh_ms > FRESH_MS_MIN ? fresh_ms : FRESH_MS_MIN);
}

/*
 * Returns the enum auto_state that the contacted node at `position` last reported, or 0 if it has
 * not responded recently.
 */
static int state_of(const struct auto_join *join, size_t position)
{
    const struct last_response *last = &join->responses[position];

    return is_recent(join, last->at) ? (int)last->state : 0;
}

static bool any_is(const struct auto_join *join, enum auto_state state)
{
    for (size_t i = 0; i < join->transport.contact_count; i++) {
        if (state_of(join, i) == (int)state) {
            return true;
        }
    }
    return false;
}

/* ---- bootstrapping ---- */

/*
 * Returns the position of the first other node in --initial-cluster that prevents a bootstrap.
 * Returns listed_count if there is no such node. The undeclared nodes of a file count too.
 */
static size_t find_obstacle(const struct auto_join *join)
{
    size_t position = 0;

    while (position < join->listed_count &&
           (join->transport.contacts[position].id == join->request->config.id ||
            (state_of(join, position) == AUTO_EMPTY &&
             join->responses[position].list_hash == join->list_hash))) {
        position++;
    }
    return position;
}

static bool may_bootstrap(const struct auto_join *join)
{
    const struct ms_config *config = &join->request->config;

    return config->id == 1 && !config->join && !join->knows_cluster &&
           find_obstacle(join) == join->listed_count;
}

static void try_bootstrap(struct auto_join *join)
{
    if (may_bootstrap(join) && uv_now(&join->transport.loop) >= join->listens_until_ms) {
        finish(join, MS_OFFLINE_STEP_BOOTSTRAP);
    }
}

static void on_dialed_by_member(void *ctx)
{
    struct auto_join *join = ctx;

    join->knows_cluster = true;
    join->dialed_at = ms_clock_now();
}

/* ---- responses from members ---- */

static void set_reason(struct auto_join *join, const char *reason)
{
    (void)snprintf(join->leader_reason, sizeof(join->leader_reason), "%s", reason);
}

/*
 * Returns true if this node, which has recorded its own removal, must resume as a member because
 * the responder still lists it as one. The responder must be one of the following:
 *
 *   - The leader.
 *   - The other voter of a two-voter cluster without a leader. That voter lost its record of the
 *     removal in a power failure, and needs this node's vote.
 */
static bool is_needed(const struct auto_join *join, const struct auto_response *response)
{
    const struct ms_conf_member *self = membership_find(&response->conf, join->request->removed_id);
    size_t voters = 0;

    for (uint32_t i = 0; i < response->conf.member_count; i++) {
        voters += (response->conf.members[i].flags & MS_CONF_VOTER) != 0;
    }
    return self != NULL && self->data_id == join->request->data_id &&
           (response->state == AUTO_LEADER || (response->state == AUTO_LEADERLESS && voters == 2 &&
                                               (self->flags & MS_CONF_VOTER) != 0));
}

/*
 * Decides whether a node that holds a removed member's data resumes, discards the data or keeps
 * waiting.
 *
 * The data can be discarded once a leader of the same cluster has applied both the member's
 * addition and its removal. The remaining voters then store everything that the member
 * acknowledged.
 */
static void check_as_removed(struct auto_join *join, const struct auto_response *response)
{
    const struct ms_offline_request *request = join->request;
    const struct ms_conf_member *member = membership_find_urls(&response->conf, join->own_urls);
    const struct ms_conf_member *successor =
        membership_find_successor(&response->conf, request->removed_id);
    const bool has_no_data = request->removed_cluster_id == 0 && !request->data_was_used;

    if (!has_no_data && response->conf.cluster_id != request->removed_cluster_id) {
        set_reason(join, "the data directory is from a removed member of another cluster; to join "
                         "the running cluster, start this node with an empty data directory");
    } else if (is_needed(join, response)) {
        finish(join, MS_OFFLINE_STEP_RESUME);
    } else if (response->state == AUTO_LEADER && member != NULL &&
               member->data_id != request->data_id &&
               response->index > request->config.join_index) {
        finish(join, MS_OFFLINE_STEP_DISCARD);
    } else if (successor != NULL && !ms_peer_urls_overlap(successor->peer_url, join->own_urls)) {
        join->may_join = false;
        (void)snprintf(join->leader_reason, sizeof(join->leader_reason),
                       "this node's member was replaced by the one at %.200s; stop this node",
                       successor->peer_url);
    } else if (join->follows_file && !join->is_declared) {
        set_reason(join, "this node's member was removed; " LIST_HINT);
    } else if (join->follows_file) {
        if (response->state == AUTO_LEADER) {
            join->may_join = member == NULL;
            join->is_url_free = member == NULL;
            set_reason(join,
                       response->text[0] != '\0' ? response->text : "the leader is being asked");
        }
    } else {
        set_reason(join, "this node's member was removed; to add the node again, run metastore "
                         "--resize-cluster with a list that includes it");
    }
}

/*
 * Returns true if this node may ask for its peer URL. The members keep dialing a URL that is taken.
 * If they do not arrive here, this node is a copy, and must not replace the member.
 */
static bool owns_url(const struct auto_join *join)
{
    return join->is_url_free || is_recent(join, join->dialed_at);
}

static void check_leader(struct auto_join *join, const struct auto_response *response)
{
    const struct ms_conf_member *member = membership_find_urls(&response->conf, join->own_urls);

    if (response->is_done && member != NULL && member->data_id == join->request->data_id) {
        join->rc = lookup_adopt(&join->request->config, &response->conf, response->index, member,
                                join->err);
        finish(join, MS_OFFLINE_STEP_JOIN);
        return;
    }
    if (member != NULL) {
        join->may_join = true;
        join->was_expected = (member->flags & MS_CONF_VOTER) == 0 &&
                             (member->data_id == 0 || member->data_id == join->request->data_id);
    }
    join->is_url_free = member == NULL || join->was_expected;
    set_reason(join, response->text[0] != '\0' ? response->text : "the leader is being asked");
}

static void on_response(void *ctx, node_id from, const struct auto_response *response)
{
    struct auto_join *join = ctx;

    if (join->next_step != 0) {
        return;
    }
    join->responses[from - 1] = (struct last_response){
        .at = ms_clock_now(), .state = response->state, .list_hash = response->list_hash};
    join->knows_cluster = join->knows_cluster || response->state >= AUTO_OUTSIDE;
    if (response->state < AUTO_LEADERLESS) {
        try_bootstrap(join);
        return;
    }
    lookup_transport_add(&join->transport, &response->conf);
    if (join->request->removed_id != 0) {
        check_as_removed(join, response);
    } else if (response->state == AUTO_LEADER) {
        check_leader(join, response);
    }
}

/* ---- requests ---- */

static void fill_request(void *ctx, struct auto_request *out)
{
    const struct auto_join *join = ctx;

    out->operation = AUTO_QUERY;
    if (join->may_join && owns_url(join)) {
        out->operation = join->was_expected && !join->follows_file ? AUTO_CLAIM : AUTO_JOIN;
        out->data_id =
            join->request->removed_id != 0 ? AUTO_DATA_ID_PENDING : join->request->data_id;
        memcpy(out->urls, join->own_urls, sizeof(join->own_urls));
    }
}

static void respond(void *ctx, const struct peer_connection *sender,
                    const struct auto_request *request, struct auto_response *out)
{
    const struct auto_join *join = ctx;

    (void)sender;
    out->list_hash = join->list_hash;
    if (!ms_peer_urls_overlap(request->target, join->own_urls)) {
        out->state = AUTO_OTHER_NODE;
    } else {
        out->state = join->knows_cluster ? AUTO_OUTSIDE : AUTO_EMPTY;
    }
}

/* ---- the reason for waiting ---- */

static void describe_bootstrap(const struct auto_join *join, char text[static MS_ERR_TEXT_BYTES])
{
    const size_t position = find_obstacle(join);
    const char *problem = "does not respond, and might have the data of an existing cluster";

    if (position == join->listed_count) {
        (void)snprintf(text, MS_ERR_TEXT_BYTES, "%s has not bootstrapped the cluster yet",
                       join->transport.contacts[0].url);
        return;
    }
    if (state_of(join, position) == 0 && join->follows_file &&
        !auto_codec_lists(join->request->config.declared, join->transport.contacts[position].url)) {
        (void)snprintf(text, MS_ERR_TEXT_BYTES,
                       "%s is on the second line of --initial-cluster and %s; start it. To start "
                       "without its data, remove that line (Helm: set bootstrap=true)",
                       join->transport.contacts[position].url, problem);
        return;
    }
    if (state_of(join, position) == AUTO_EMPTY) {
        problem = "has a different --initial-cluster";
    } else if (state_of(join, position) == AUTO_OTHER_NODE) {
        problem = "leads to a node with another peer URL";
    }
    (void)snprintf(text, MS_ERR_TEXT_BYTES,
                   "%s %s; a new cluster is bootstrapped only when all nodes in --initial-cluster "
                   "are running without data",
                   join->transport.contacts[position].url, problem);
}

/*
 * Returns the reason why this node is still waiting. The result points to a constant, into `join`,
 * or to `text`.
 */
static const char *describe(const struct auto_join *join, char text[static MS_ERR_TEXT_BYTES])
{
    const bool is_removed = join->request->removed_id != 0;

    if (!is_removed && !join->may_join) {
        return join->follows_file ? "--initial-cluster does not list this node; " LIST_HINT
                                  : "--initial-cluster does not list this node; to add it, run "
                                    "metastore --resize-cluster with a list that includes it";
    }
    if (any_is(join, AUTO_LEADER)) {
        return is_removed || owns_url(join)
                   ? join->leader_reason
                   : "a member has this node's peer URL, which does not lead to this node; check DNS, firewalls and the peer certificate, or stop this node if it is a copy";
    }
    if (is_removed) {
        return "this node's member was removed, and no leader responds";
    }
    if (any_is(join, AUTO_FOLLOWER)) {
        return "the cluster has a leader, but it does not respond to this node";
    }
    if (any_is(join, AUTO_LEADERLESS)) {
        return "this node has no data, and the cluster has no leader that could add "
               "it; " RESTORE_HINT;
    }
    if (is_recent(join, join->dialed_at)) {
        return "a member of an existing cluster connects to this node, but no listed member "
               "responds; restart this node with all members in --initial-cluster";
    }
    if (join->knows_cluster) {
        return "a cluster has existed, but none of its members responds; " RESTORE_HINT
               ". To start without data, stop all nodes, and empty their data directories";
    }
    if (join->request->config.join) {
        return "no member responds, and --join forbids a new cluster; " RESTORE_HINT
               ". To start without data, omit --join";
    }
    describe_bootstrap(join, text);
    return text;
}

static void on_timer(uv_timer_t *timer)
{
    struct auto_join *join = timer->data;
    const struct ms_instant now = ms_clock_now();
    char text[MS_ERR_TEXT_BYTES];
    const char *reason;

    if (may_bootstrap(join)) {
        try_bootstrap(join);
        return;
    }
    /* A change of the file restarts this process, and a shorter list must not allow a bootstrap. */
    if (join->follows_file && join->request->config.id == 1 && join->knows_cluster &&
        !join->request->knows_cluster && join->next_step == 0) {
        finish(join, MS_OFFLINE_STEP_REMEMBER);
        return;
    }
    reason = describe(join, text);
    if (strcmp(reason, join->logged) != 0 ||
        ms_clock_elapsed_ms(join->logged_at, now) >= REPEAT_MS) {
        ms_log(MS_LOG_WARN, "waiting to become a member", MS_F_STR("reason", reason));
        (void)snprintf(join->logged, sizeof(join->logged), "%s", reason);
        join->logged_at = now;
    }
}

/* ---- running ---- */

static int run(struct auto_join *join, const struct auto_join_fds *fds)
{
    const uint64_t interval_ms = join->request->config.election_timeout_ms;
    const uint64_t listen_ms = peers_redial_ms(join->transport.peers);

    for (size_t i = 0; i < fds->listener_count; i++) {
        MS_TRY(peers_add_listener(join->transport.peers, fds->listeners[i], join->err));
    }
    join->listed_count = join->transport.contact_count;
    uv_update_time(&join->transport.loop);
    join->listens_until_ms = uv_now(&join->transport.loop) + listen_ms;
    /* Shorten the first interval so that one of the timer's ticks falls on listens_until_ms. */
    (void)uv_timer_start(&join->transport.timer, on_timer, (listen_ms - 1) % interval_ms + 1,
                         interval_ms);
    (void)uv_run(&join->transport.loop, UV_RUN_DEFAULT);
    return join->rc;
}

int auto_join_run(struct ms_offline_request *request, const struct auto_join_fds *fds,
                  uint64_t *next_step, struct ms_err *err)
{
    const struct ms_config *config = &request->config;
    const bool follows_file = config->declared[0] != '\0';
    struct auto_join join = {.request = request,
                             .list_hash = XXH3_64bits(config->members, strlen(config->members)),
                             .follows_file = follows_file,
                             .knows_cluster =
                                 request->removed_id != 0 || request->knows_cluster != 0,
                             .err = err};
    const struct peers_events events = {.auto_respond = respond,
                                        .auto_fill = fill_request,
                                        .auto_received = on_response,
                                        .dialed_by_member = on_dialed_by_member,
                                        .ctx = &join};
    int rc = ms_config_own_urls(config, join.own_urls);

    if (rc != MS_OK) {
        return ms_err_set(err, rc, 0, "this node has no peer URL");
    }
    join.is_declared = auto_codec_lists(config->declared, join.own_urls);
    join.may_join = request->removed_id == 0 && (follows_file ? join.is_declared : config->id != 0);
    MS_TRY(lookup_transport_init(&join.transport, config, &events, fds->bundle, err));
    rc = run(&join, fds);
    *next_step = join.next_step;
    lookup_transport_fini(&join.transport);
    return rc;
}
