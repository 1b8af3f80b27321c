/*
 * Test fixture: a raftd node connected to a fake storaged and fake apids over real links.
 *
 * Both ends of every link are in this process, and the test runs each side step by step.
 * fake_store.h describes the fake storaged.
 */
#ifndef METASTORE_TESTS_UNIT_RAFTD_NODE_FIXTURE_H
#define METASTORE_TESTS_UNIT_RAFTD_NODE_FIXTURE_H

#include <criterion/criterion.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "common/base/log.h"
#include "common/ipc/link.h"
#include "common/kv/command.h"
#include "common/node/conf_state.h"
#include "common/status/metrics.h"
#include "common/status/metrics_render.h"
#include "common/status/status_page.h"
#include "raftd/node/node.h"
#include "tests/support/seed.h"
#include "tests/unit/raftd/fake_network.h"
#include "tests/unit/raftd/node/fake_store.h"

#define FIXTURE_APIS          2
#define FIXTURE_COMMAND_BYTES 64

struct world {
    struct raftd_node *node;
    struct ms_config config;
    struct ms_status_page *page;
    struct ms_metrics_page *metrics_page;
    struct ms_instant now;
    uint64_t generation;
    uint64_t ring_bytes;
    struct fake_store store;
    struct ms_link api[FIXTURE_APIS]; /* The apids' ends of the links. */
    uint64_t next_op;                 /* Sequence number of the next command. */
    struct fake_network network;
    bool first_start;
    /*
     * Number of data directories that this node has lost. The id of the node's current data
     * directory is derived from this number.
     */
    uint64_t data_dirs_lost;
    uint64_t random; /* Random state for election timeouts. */
    unsigned running_calls;
    unsigned ready_calls;
    uint32_t members_when_ready; /* The members on the status page at the last on_ready. */
    unsigned removed_calls;
    unsigned admin_responses;
    struct ms_control_member_response admin_response; /* The latest membership response. */
    unsigned admin_reads;
    struct ms_read_ready admin_read; /* The latest read index response. */
    unsigned reports;
    struct ms_link_info reported;
    struct ms_err err;
};

/* Records a reported IPC protocol violation. */
static inline void world_on_report(void *ctx, const struct ms_link_info *peer, const char *text)
{
    struct world *world = ctx;

    cr_assert_not_null(text);
    world->reports++;
    world->reported = *peer;
}

/* Counts the calls of the node's on_ready callback. */
static inline void world_on_ready(void *ctx)
{
    struct world *world = ctx;
    struct ms_raft_status status;

    cr_assert_eq(ms_status_page_read(world->page, true, &status), MS_OK);
    world->members_when_ready = status.member_count;
    world->ready_calls++;
}

/* Counts the calls of the node's on_running callback. */
static inline void world_on_running(void *ctx)
{
    struct world *world = ctx;

    world->running_calls++;
}

/* Ignores the node's on_joined callback. */
static inline void world_on_joined(void *, raft_index)
{
}

/* Counts the calls of the node's on_removed callback. */
static inline void world_on_removed(void *ctx)
{
    struct world *world = ctx;

    world->removed_calls++;
}

/* Records the response to a ReadIndex request from the admin socket. */
static inline void world_on_admin_read(void *ctx, const struct ms_read_ready *response)
{
    struct world *world = ctx;

    world->admin_reads++;
    world->admin_read = *response;
}

/* Records the response to an administrator's membership request. */
static inline void world_on_admin_response(void *ctx,
                                           const struct ms_control_member_response *response)
{
    struct world *world = ctx;

    world->admin_responses++;
    world->admin_response = *response;
}

/* Returns a reproducible random number below n. */
static inline uint32_t world_random_below(void *ctx, uint32_t n)
{
    struct world *world = ctx;

    return (uint32_t)test_random_below(&world->random, n);
}

/* ---- node ---- */

/*
 * Creates the node without marking it as listening for peers. Returns the status of
 * raftd_node_create().
 */
static inline int world_try_create_node(struct world *world)
{
    static struct ms_token_page tokens;
    const struct raftd_node_options options = {
        .tokens = &tokens,
        .config = &world->config,
        .alloc = heap,
        .incarnation_id = 77 + world->generation,
        .data_id = 0xda7a0000 + world->config.id + world->data_dirs_lost * 0x100,
        .now = world->now,
        .page = world->page,
        .metrics = ms_metrics_slot(world->metrics_page, MS_ROLE_RAFTD, 0),
        .network = network_calls(&world->network),
        .report_peer = world_on_report,
        .on_running = world_on_running,
        .on_ready = world_on_ready,
        .on_joined = world_on_joined,
        .on_removed = world_on_removed,
        .on_member_response = world_on_admin_response,
        .on_read_index_response = world_on_admin_read,
        .first_start = world->first_start,
        .random_below = world_random_below,
        .ctx = world,
    };

    world->network.self = world->config.id;
    return raftd_node_create(&options, &world->node, &world->err);
}

/* Creates the node and marks it as listening for peers. */
static inline void world_create_node(struct world *world)
{
    cr_assert_eq(world_try_create_node(world), MS_OK, "%s", world->err.text);
    raftd_node_set_listening(world->node);
}

/* Replaces the status page with an empty one, as after a power failure. */
static inline void world_renew_page(struct world *world)
{

    if (world->page != NULL) {
        ms_status_page_unmap(world->page);
    }
    cr_assert_eq(ms_status_page_create(MS_EVERY_ROLE, NULL, &world->page, &world->err), MS_OK);
    world->store.page = world->page;
}

/* Creates a test fixture with a single-member configuration. The node is not created yet. */
static inline struct world *world_create(void)
{
    struct world *world = calloc(1, sizeof(*world));

    cr_assert_not_null(world);
    ms_log_init("raftd", MS_LOG_TEXT, MS_LOG_ERROR);
    world->ring_bytes = FIXTURE_RING_BYTES;
    world->now.ns = 1000000000;
    world->next_op = 1;
    world->config.id = 1;
    world->config.strict_reconfig_check = 1;
    world->config.leader_priority = MS_LEADER_PRIORITY_DEFAULT;
    world->config.heartbeat_interval_ms = 100;
    world->config.election_timeout_ms = 1000;
    (void)snprintf(world->config.cluster, sizeof(world->config.cluster), "http://127.0.0.1:9021");
    world_renew_page(world);
    cr_assert_eq(ms_metrics_page_create(NULL, &world->metrics_page, &world->err), MS_OK);
    ms_link_init_closed(&world->store.log);
    ms_link_init_closed(&world->store.apply);
    for (size_t i = 0; i < FIXTURE_APIS; i++) {
        ms_link_init_closed(&world->api[i]);
    }
    return world;
}

/* Destroys the node, closes all links and frees the fixture. */
static inline void world_destroy(struct world *world)
{
    network_clear(&world->network);
    raftd_node_destroy(world->node);
    ms_link_fini(&world->store.log);
    ms_link_fini(&world->store.apply);
    for (size_t i = 0; i < FIXTURE_APIS; i++) {
        ms_link_fini(&world->api[i]);
    }
    for (size_t i = 0; i < FIXTURE_ENTRIES_MAX; i++) {
        free(world->store.entries[i].data);
    }
    ms_status_page_unmap(world->page);
    ms_metrics_page_unmap(world->metrics_page);
    free(world);
}

/*
 * Lets the node process its pending work until it is idle. Returns the status of the last call to
 * raftd_node_run().
 */
static inline int world_run(struct world *world)
{
    int rc;
    unsigned calls = 0;

    do {
        rc = raftd_node_run(world->node, world->now, &world->err);
        cr_assert(++calls < 10000, "the node never becomes idle");
    } while (rc == MS_EAGAIN);
    return rc;
}

/* Lets the node process its pending work until it is idle, and asserts that no error occurred. */
static inline void world_run_ok(struct world *world)
{
    cr_assert_eq(world_run(world), MS_OK, "%s", world->err.text);
}

/* Advances the time by ms, ticks the node once and runs it until it is idle. */
static inline void world_tick(struct world *world, uint64_t ms)
{
    world->now.ns += ms * 1000000;
    cr_assert_eq(raftd_node_tick(world->node, world->now, &world->err), MS_OK, "%s",
                 world->err.text);
    world_run_ok(world);
}

/* Returns the contents of the status page. */
static inline struct ms_raft_status world_status(const struct world *world)
{
    struct ms_raft_status status;

    cr_assert_eq(ms_status_page_read(world->page, true, &status), MS_OK);
    return status;
}

/* Returns the value of one of raftd's metrics. */
static inline uint64_t world_metric(const struct world *world, enum ms_metric metric)
{
    return ms_metrics_get(ms_metrics_slot(world->metrics_page, MS_ROLE_RAFTD, 0), metric);
}

/* ---- links ---- */

/* Creates a link and attaches one end to raftd. *other receives the other end. */
static inline void world_link(struct world *world, enum ms_link_kind kind, enum ms_role role,
                              uint32_t instance, uint64_t ring_bytes, struct ms_link *other)
{
    const bool raftd_is_left = kind != MS_LINK_API_RAFT;
    struct ms_link_info info = {.kind = (uint32_t)kind,
                                .peer_role = (uint32_t)role,
                                .peer_instance = instance,
                                .generation = ++world->generation,
                                .peer_incarnation_id = 1000 + world->generation};
    struct ms_link_info other_info = info;
    struct ms_link link;
    int left[MS_LINK_FD_COUNT];
    int right[MS_LINK_FD_COUNT];

    cr_assert_eq(ms_link_create(&info, ring_bytes, left, right, &world->err), MS_OK, "%s",
                 world->err.text);
    cr_assert_eq(
        ms_link_attach(&link, &info, MS_ROLE_RAFTD, raftd_is_left ? left : right, &world->err),
        MS_OK, "%s", world->err.text);
    other_info.peer_role = MS_ROLE_RAFTD;
    other_info.peer_instance = 0;
    ms_link_fini(other);
    cr_assert_eq(
        ms_link_attach(other, &other_info, role, raftd_is_left ? right : left, &world->err), MS_OK,
        "%s", world->err.text);
    cr_assert_eq(raftd_node_attach_link(world->node, &link, world->now, &world->err), MS_OK, "%s",
                 world->err.text);
}

/* Creates a new link to an apid instance. */
static inline void world_link_api(struct world *world, uint32_t instance)
{
    world_link(world, MS_LINK_API_RAFT, MS_ROLE_APID, instance, world->ring_bytes,
               &world->api[instance]);
}

/* Creates new links to storaged without sending LOG_STATE or APPLY_STATE. */
static inline void world_link_store(struct world *world)
{
    world_link(world, MS_LINK_RAFT_LOG, MS_ROLE_STORAGED, 0, world->ring_bytes, &world->store.log);
    world_link(world, MS_LINK_RAFT_APPLY, MS_ROLE_STORAGED, 0, world->ring_bytes,
               &world->store.apply);
    world->store.received_seq = 0;
    world->store.announced.index = 0;
}

/*
 * Starts or restarts the fake storaged, which gets new links and sends its log state and apply
 * state to the node.
 */
static inline void world_start_store(struct world *world)
{
    world_link_store(world);
    store_recover(&world->store);
    store_send_log_state(&world->store);
    store_send_apply_state(&world->store);
}

/* Reports to the node that storaged exited. The log and the state machine are preserved. */
static inline void world_kill_store(struct world *world)
{
    cr_assert_eq(raftd_node_peer_down(world->node, MS_ROLE_STORAGED, 0, world->now, &world->err),
                 MS_OK);
}

/* Runs the node and storaged until both are idle. */
static inline int world_try_settle(struct world *world)
{
    unsigned written;
    unsigned applied;

    do {
        const int rc = world_run(world);

        if (rc != MS_OK) {
            return rc;
        }
        written = ms_link_is_open(&world->store.log) ? store_write(&world->store, 1000) : 0;
        if (written > 0) {
            store_send_durable(&world->store);
        }
        applied = ms_link_is_open(&world->store.apply) ? store_apply(&world->store, 1000) : 0;
        if (applied > 0) {
            store_send_done(&world->store);
        }
        ms_link_flush(&world->store.log);
        ms_link_flush(&world->store.apply);
    } while (written > 0 || applied > 0);
    return world_run(world);
}

/* Calls world_try_settle(), and asserts that no error occurred. */
static inline void world_settle(struct world *world)
{
    cr_assert_eq(world_try_settle(world), MS_OK, "%s", world->err.text);
}

/* Creates an idle single-node leader with one apid. */
static inline struct world *world_create_leader(void)
{
    struct world *world = world_create();

    world_create_node(world);
    world_start_store(world);
    world_link_api(world, 0);
    world_settle(world);
    cr_assert_eq(world_status(world).role, MS_RAFT_LEADER);
    cr_assert_eq(world_status(world).sole_voter, 1);
    return world;
}

/* ---- apids ---- */

/*
 * Proposes a put command whose encoded length is len_bytes. Its operation id has the next sequence
 * number. If len_bytes is too small for a put, sends a malformed command. Returns false if the IPC
 * ring is full.
 */
static inline bool api_propose_sized(struct world *world, uint32_t instance, size_t len_bytes)
{
    struct ms_propose body = {
        .id = {.client_id = FAKE_FIRST_CLIENT_ID + instance, .seq = world->next_op},
        .deadline_ns = world->now.ns + 5000000000,
    };
    void *dst_body = NULL;
    void *dst_payload = NULL;
    uint8_t *value;

    if (ms_link_begin(&world->api[instance], MS_IPC_PROPOSE, len_bytes, &dst_body, &dst_payload) !=
        MS_OK) {
        return false;
    }
    memcpy(dst_body, &body, sizeof(body));
    value = malloc(len_bytes);
    cr_assert_not_null(value);
    memset(value, (int)(world->next_op & 0xff), len_bytes);
    if (len_bytes > MS_COMMAND_HEADER_BYTES) {
        const struct ms_command put = {.id = body.id,
                                       .kind = MS_COMMAND_PUT,
                                       .key = (const uint8_t *)"k",
                                       .key_bytes = 1,
                                       .value = value,
                                       .value_bytes = len_bytes - MS_COMMAND_HEADER_BYTES - 1};

        ms_command_encode(&put, dst_payload);
    }
    free(value);
    ms_link_commit(&world->api[instance]);
    world->next_op++;
    return true;
}

/* Sends a validly encoded delete command, as a real apid would. Returns its sequence number. */
static inline uint64_t api_propose_delete(struct world *world, uint32_t instance)
{
    const struct ms_command command = {
        .id = {.client_id = world->api[instance].info.peer_incarnation_id, .seq = world->next_op++},
        .kind = MS_COMMAND_DELETE,
        .key = (const uint8_t *)"/k",
        .key_bytes = 2};
    const struct ms_propose body = {.id = command.id,
                                    .deadline_ns = world->now.ns + UINT64_C(5000000000)};
    void *dst_body = NULL;
    void *dst_payload = NULL;

    cr_assert_eq(ms_link_begin(&world->api[instance], MS_IPC_PROPOSE,
                               ms_command_encoded_bytes(&command), &dst_body, &dst_payload),
                 MS_OK);
    memcpy(dst_body, &body, sizeof(body));
    ms_command_encode(&command, dst_payload);
    ms_link_commit(&world->api[instance]);
    return command.id.seq;
}

/* Sends count commands from apid 0. */
static inline void api_propose(struct world *world, unsigned count)
{
    for (unsigned i = 0; i < count; i++) {
        cr_assert(api_propose_sized(world, 0, FIXTURE_COMMAND_BYTES));
    }
}

/* Sends a READ_INDEX request from an apid. */
static inline void api_read(struct world *world, uint32_t instance, uint64_t request)
{
    struct ms_read_index body = {.request = request, .deadline_ns = world->now.ns + 5000000000};

    cr_assert_eq(ms_link_send(&world->api[instance], MS_IPC_READ_INDEX, &body), MS_OK);
}

/* Receives the apid's next response. Returns false if there is none. */
static inline bool api_next_response(struct world *world, uint32_t instance,
                                     struct ms_ipc_message *out)
{
    int rc = ms_link_receive(&world->api[instance], out);

    if (rc == MS_EAGAIN) {
        return false;
    }
    cr_assert_eq(rc, MS_OK);
    ms_link_release(&world->api[instance]);
    return true;
}

/* Asserts that the apid's next response rejects proposal seq with the given reason. */
static inline void api_expect_rejection(struct world *world, uint32_t instance, uint64_t seq,
                                        enum ms_reject_reason reason)
{
    struct ms_ipc_message message;
    struct ms_propose_rejected body;

    cr_assert(api_next_response(world, instance, &message), "no response");
    cr_assert_eq(message.type, MS_IPC_PROPOSE_REJECTED);
    memcpy(&body, message.body, sizeof(body));
    cr_assert_eq(body.id.seq, seq);
    cr_assert_eq(body.reason, (uint32_t)reason);
}

/* Asserts that the apid's next response belongs to the given read request, and returns it. */
static inline struct ms_read_ready api_expect_read(struct world *world, uint32_t instance,
                                                   uint64_t request)
{
    struct ms_ipc_message message;
    struct ms_read_ready body;

    cr_assert(api_next_response(world, instance, &message), "no response");
    cr_assert_eq(message.type, MS_IPC_READ_READY);
    memcpy(&body, message.body, sizeof(body));
    cr_assert_eq(body.request, request);
    return body;
}

#endif
