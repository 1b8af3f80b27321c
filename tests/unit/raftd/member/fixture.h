/*
 * Test fixture: three nodes with a simulated log and network. Each node runs the member service,
 * which handles membership requests.
 *
 * There is at most one leader, and all nodes know which node that is. The leader's proposals go
 * into a single shared log. The test decides when each node applies the log and when control
 * messages are delivered.
 */
#ifndef METASTORE_TESTS_UNIT_RAFTD_MEMBER_FIXTURE_H
#define METASTORE_TESTS_UNIT_RAFTD_MEMBER_FIXTURE_H

#include <criterion/criterion.h>
#include <stdio.h>
#include <string.h>

#include "common/base/clock.h"
#include "common/node/version.h"
#include "raftd/member/service.h"

#define NODES        3
#define LOG_MAX      64
#define CONTROLS_MAX 64
#define ELECTION_MS  1000u
#define DEADLINE_MS  5000u

struct entry {
    raft_term term;
    struct raft_change change;
    struct member_context context;
    /*
     * A rejection reason that the test can set. If it is set, the membership change in this log
     * entry has no effect.
     */
    const char *reject_reason;
};

struct control {
    node_id from;
    node_id to;
    enum peers_control kind;
    size_t len_bytes;
    uint8_t bytes[PEERS_CONTROL_BYTES_MAX];
};

struct world;

struct node {
    struct world *world;
    node_id id;
    struct member_service *service;
    struct ms_config config;
    struct ms_conf_state conf;
    raft_index applied;
    size_t responses;
    struct ms_member_response response; /* The latest response to a membership request. */
    char text[MS_MEMBER_TEXT_BYTES];
};

/* The simulated cluster. leader is 0 if there is no leader. */
struct world {
    struct node nodes[NODES];
    node_id leader;
    raft_term term;
    node_id transferee;
    size_t log_count;
    struct entry log[LOG_MAX];
    size_t control_count;
    struct control controls[CONTROLS_MAX];
    bool unreachable[NODES + 1];
    const char *names[NODES + 1];
    struct ms_placement placements[NODES + 1];
    const char *client_urls[NODES + 1]; /* The client URLs that each node advertises, or NULL. */
    uint64_t now_ms;
};

/* Returns the simulated time. */
static inline struct ms_instant world_now(const struct world *world)
{
    return ms_clock_add_ms((struct ms_instant){.ns = UINT64_C(1000000000)}, world->now_ms);
}

/* ---- service callbacks ---- */

/* Builds the node's Raft core status from the simulated cluster. */
static inline void fixture_status(void *ctx, struct raft_status *out)
{
    const struct node *node = ctx;
    const struct world *world = node->world;
    bool leads = node->id == world->leader;

    memset(out, 0, sizeof(*out));
    out->basic =
        (struct raft_basic_status){.id = node->id,
                                   .state = leads ? RAFT_STATE_LEADER : RAFT_STATE_FOLLOWER,
                                   .lead = world->leader,
                                   .lead_transferee = leads ? world->transferee : 0,
                                   .term = world->term,
                                   .commit = world->log_count,
                                   .applied = node->applied,
                                   .last_index = world->log_count,
                                   .pending_conf_index = leads ? world->log_count : 0};
    for (uint32_t i = 0; leads && i < node->conf.member_count; i++) {
        out->progress[out->progress_count++] = (struct raft_progress_status){
            .id = node->conf.members[i].id, .match = world->log_count};
    }
}

/* Lets every reachable member work, under a leader that is established. */
static inline void fixture_observe(void *ctx, const struct raft_status *status,
                                   struct member_facts *facts)
{
    const struct world *world = ((const struct node *)ctx)->world;

    for (size_t i = 0; i < status->progress_count; i++) {
        const node_id id = status->progress[i].id;

        facts->present |= id > NODES || !world->unreachable[id] ? member_at(i) : 0;
    }
    facts->working = facts->settled = facts->proven = facts->present;
    facts->is_established = true;
}

/* Checks that nobody is released, because no member is stopping. */
static inline void fixture_planned(void *ctx, struct ms_member_wait wait, node_id released)
{
    (void)ctx;
    (void)wait;
    cr_assert_eq(released, 0);
}

/* Gives each simulated node a fixed data ID, and the attributes that the test has set. */
static inline void fixture_advertised(void *ctx, node_id id, struct member_context *out)
{
    const struct world *world = ((const struct node *)ctx)->world;

    if (id <= NODES) {
        out->data_id = 0xd000 + id;
        out->placement = world->placements[id];
        (void)snprintf(out->name, sizeof(out->name), "%s", world->names[id] ?: "");
        (void)snprintf(out->client_urls, sizeof(out->client_urls), "%s",
                       world->client_urls[id] ?: "");
    }
}

/* No simulated node responds at a new URL. */
static inline bool fixture_responds_at(void *ctx, node_id id, const char *urls)
{
    (void)ctx;
    (void)id;
    (void)urls;
    return false;
}

/* Appends the proposed change to the shared log. */
static inline int fixture_propose(void *ctx, const struct raft_conf_change *change)
{
    struct node *node = ctx;
    struct world *world = node->world;
    struct entry *entry = &world->log[world->log_count];

    cr_assert_eq(node->id, world->leader, "only the leader proposes");
    cr_assert_eq(change->count, 1);
    cr_assert_lt(world->log_count, LOG_MAX);
    entry->term = world->term;
    entry->change = change->changes[0];
    cr_assert_eq(member_context_decode(change->context, change->context_bytes, &entry->context),
                 MS_OK);
    world->log_count++;
    return MS_OK;
}

/* Records the target of a leadership transfer. */
static inline int fixture_transfer(void *ctx, node_id target)
{
    struct node *node = ctx;

    cr_assert_eq(node->id, node->world->leader);
    node->world->transferee = target;
    return MS_OK;
}

/* Queues a control message. Returns MS_EPEER if the recipient is unreachable. */
static inline int fixture_send_control(void *ctx, node_id to, enum peers_control kind,
                                       const uint8_t *data, size_t len_bytes)
{
    struct node *node = ctx;
    struct world *world = node->world;
    struct control *control = &world->controls[world->control_count];

    if (world->unreachable[to]) {
        return MS_EPEER;
    }
    cr_assert_lt(world->control_count, CONTROLS_MAX);
    *control = (struct control){.from = node->id, .to = to, .kind = kind, .len_bytes = len_bytes};
    memcpy(control->bytes, data, len_bytes);
    world->control_count++;
    return MS_OK;
}

/* Records the response to a membership request. */
static inline void fixture_respond(void *ctx, const struct member_requester *requester,
                                   const struct ms_member_response *given, const char *text)
{
    struct node *node = ctx;

    cr_assert_eq(requester->instance, 3);
    cr_assert_eq(requester->generation, 4);
    node->responses++;
    node->response = *given;
    (void)snprintf(node->text, sizeof(node->text), "%s", text);
}

/* ---- the world ---- */

/* Returns the node with this id. */
static inline struct node *world_node(struct world *world, node_id id)
{
    return &world->nodes[id - 1];
}

/*
 * Creates three voters with node 1 as leader. If `registered` is true, the membership includes the
 * ids of their data directories.
 */
static inline void world_init(struct world *world, bool registered)
{
    static const uint32_t version = MS_CLUSTER_VERSION_MAX;

    memset(world, 0, sizeof(*world));
    world->leader = 1;
    world->term = 2;
    for (node_id id = 1; id <= NODES; id++) {
        struct node *node = world_node(world, id);
        const struct member_service_options options = {
            .config = &node->config,
            .conf = &node->conf,
            .cluster_version = &version,
            .incarnation_id = 0xa000 + id,
            .calls = {.status = fixture_status,
                      .observe = fixture_observe,
                      .planned = fixture_planned,
                      .advertised = fixture_advertised,
                      .responds_at = fixture_responds_at,
                      .propose = fixture_propose,
                      .transfer = fixture_transfer,
                      .send_control = fixture_send_control,
                      .respond = fixture_respond,
                      .ctx = node}};

        node->world = world;
        node->id = id;
        node->config.id = id;
        node->config.election_timeout_ms = ELECTION_MS;
        node->config.strict_reconfig_check = 1;
        node->conf.member_count = NODES;
        for (node_id member = 1; member <= NODES; member++) {
            struct ms_conf_member *to = &node->conf.members[member - 1];

            *to = (struct ms_conf_member){
                .id = member, .flags = MS_CONF_VOTER, .data_id = registered ? 0xd000 + member : 0};
            (void)snprintf(to->peer_url, sizeof(to->peer_url), "http://127.0.0.1:%d",
                           9020 + (int)member);
        }
        cr_assert_eq(member_service_create(&options, &node->service), MS_OK);
    }
}

/* Destroys the member services. */
static inline void world_fini(struct world *world)
{
    for (size_t i = 0; i < NODES; i++) {
        member_service_destroy(world->nodes[i].service);
    }
}

/* Applies a log entry to a membership. */
static inline void fixture_change_conf(struct ms_conf_state *conf, const struct entry *entry)
{
    struct ms_conf_member *member = NULL;

    for (uint32_t i = 0; i < conf->member_count; i++) {
        if (conf->members[i].id == entry->change.id) {
            member = &conf->members[i];
        }
    }
    if (entry->change.type == RAFT_REMOVE_MEMBER) {
        if (member != NULL) {
            *member = conf->members[--conf->member_count];
        }
        return;
    }
    if (member == NULL) {
        member = &conf->members[conf->member_count++];
        *member = (struct ms_conf_member){.id = entry->change.id};
    }
    if (entry->change.type != RAFT_UPDATE_MEMBER) {
        member->flags = entry->change.type == RAFT_ADD_VOTER ? MS_CONF_VOTER : MS_CONF_LEARNER;
    }
    if (entry->context.peer_url[0] != '\0') {
        memcpy(member->peer_url, entry->context.peer_url, sizeof(member->peer_url));
    }
    if (entry->context.client_urls[0] != '\0') {
        memcpy(member->client_urls, entry->context.client_urls, sizeof(member->client_urls));
    }
    if (entry->context.name[0] != '\0') {
        memcpy(member->name, entry->context.name, sizeof(member->name));
    }
    if (entry->context.placement.is_set != 0) {
        member->placement = entry->context.placement;
    }
    if (entry->context.data_id != 0) {
        member->data_id = entry->context.data_id;
    }
}

/* Applies the rest of the log on one node. */
static inline void world_apply(struct world *world, node_id id)
{
    struct node *node = world_node(world, id);

    while (node->applied < world->log_count) {
        const struct entry *entry = &world->log[node->applied];

        if (entry->change.id != 0) {
            if (entry->reject_reason == NULL) {
                fixture_change_conf(&node->conf, entry);
            }
            member_service_changed(node->service, node->applied + 1, &entry->context,
                                   entry->reject_reason);
        }
        node->applied++;
        member_service_applied(node->service, node->applied, entry->term);
    }
}

/* Applies the rest of the log on every node. */
static inline void world_apply_all(struct world *world)
{
    for (node_id id = 1; id <= NODES; id++) {
        world_apply(world, id);
    }
}

/* Runs the member service of every node once. */
static inline void world_run_all(struct world *world)
{
    for (node_id id = 1; id <= NODES; id++) {
        member_service_run(world_node(world, id)->service, world_now(world));
    }
}

/* Delivers the control messages that are currently queued. */
static inline void world_deliver(struct world *world)
{
    struct control controls[CONTROLS_MAX];
    size_t count = world->control_count;

    memcpy(controls, world->controls, sizeof(controls));
    world->control_count = 0;
    for (size_t i = 0; i < count; i++) {
        cr_assert_eq(member_service_handle_control(world_node(world, controls[i].to)->service,
                                                   controls[i].from, controls[i].kind,
                                                   controls[i].bytes, controls[i].len_bytes,
                                                   world_now(world)),
                     MS_OK);
    }
}

/*
 * Repeatedly runs the member services, delivers their messages and applies the log, often enough
 * for the cluster to become idle.
 */
static inline void world_settle(struct world *world)
{
    for (int i = 0; i < 10; i++) {
        world_run_all(world);
        world_deliver(world);
        world_apply_all(world);
    }
}

/* Advances the time and runs every member service once. */
static inline void world_pass_ms(struct world *world, uint64_t ms)
{
    world->now_ms += ms;
    world_run_all(world);
}

/* Starts a new term with the given leader and appends that leader's empty entry. */
static inline void world_elect(struct world *world, node_id leader)
{
    world->leader = leader;
    world->term++;
    world->transferee = 0;
    world->log[world->log_count++] = (struct entry){.term = world->term};
}

/* Submits a membership request to a node as if the request came from an apid. */
static inline void world_submit(struct world *world, node_id at, enum ms_member_operation operation,
                                node_id id, const char *url)
{
    static uint64_t requests = 100;
    const struct member_requester requester = {.instance = 3, .generation = 4};
    const struct ms_member_request request = {.request = ++requests,
                                              .deadline_ns =
                                                  ms_clock_add_ms(world_now(world), DEADLINE_MS).ns,
                                              .id = id,
                                              .operation = operation};

    member_service_submit(world_node(world, at)->service, &requester, 0xbeef, &request, url,
                          strlen(url), world_now(world));
}

/* Asserts that a node has delivered exactly one response, with the given code, and is idle. */
static inline void world_expect(struct world *world, node_id at, enum ms_member_code code)
{
    struct node *node = world_node(world, at);

    cr_assert_eq(node->responses, 1, "%zu responses at node %ju", node->responses, (uintmax_t)at);
    cr_assert_eq(node->response.code, code, "code %u: %s", node->response.code, node->text);
    node->responses = 0;
    cr_assert(member_service_is_idle(node->service));
}

/* Asserts that a node has delivered no response. */
static inline void world_expect_none(struct world *world, node_id at)
{
    cr_assert_eq(world_node(world, at)->responses, 0, "%s", world_node(world, at)->text);
}

/* Returns the number of log entries that change the given member. */
static inline size_t world_entries_about(const struct world *world, node_id id)
{
    size_t count = 0;

    for (size_t i = 0; i < world->log_count; i++) {
        count += world->log[i].change.id == id ? 1 : 0;
    }
    return count;
}

#endif
