/*
 * Test fixture for raftd/peer: several transports on one event loop, connected over loopback. Each
 * node records the events that it receives. Tests run the loop until a condition holds.
 */
#ifndef METASTORE_TESTS_UNIT_RAFTD_PEER_FIXTURE_H
#define METASTORE_TESTS_UNIT_RAFTD_PEER_FIXTURE_H

#include <arpa/inet.h>
#include <criterion/criterion.h>
#include <fcntl.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>
#include <uv.h>

#include "common/base/log.h"
#include "raftd/peer/peers.h"
#include "tests/support/timeouts.h"
#include "tests/support/tls_bundle.h"
#include "tests/unit/raftd/heap_fixture.h"

#define FIXTURE_NODES        3
#define FIXTURE_IDS          (FIXTURE_NODES + 2)
#define FIXTURE_MESSAGES_MAX 4096
#define FIXTURE_HEARTBEAT_MS 20
#define FIXTURE_TIMEOUT_MS   TEST_TIMEOUT_MS

struct network;

struct fixture_node {
    struct network *network;
    struct peers *peers; /* NULL while the node is down. */
    node_id id;
    uint16_t port;
    uint64_t data_id;
    uint64_t cluster_id;
    raft_index conf_index;
    struct peers_options options;
    struct test_credentials credentials; /* Used if options.uses_tls is true. */
    struct peers_events events;
    /*
     * Indexed by peer id. Each element says that this node accepts the peer's connection, or gives
     * the reason for rejecting it.
     */
    enum peers_rejection admission[FIXTURE_IDS];
    /* The following fields record the events received. */
    unsigned connected[FIXTURE_IDS];
    unsigned disconnected[FIXTURE_IDS];
    unsigned node_down[FIXTURE_IDS];
    unsigned validated[FIXTURE_IDS];
    /*
     * For each peer, the number of connections on which its hello message was validated. A
     * connection counts only once, even if the hello is validated again.
     */
    unsigned validated_new[FIXTURE_IDS];
    struct peers_hello theirs[FIXTURE_IDS];
    unsigned rejections;
    enum peers_rejection rejection;
    struct peers_hello rejected_by;
    char rejection_text[256];
    struct raft_message messages[FIXTURE_MESSAGES_MAX];
    size_t message_count;
    unsigned claims;
    unsigned control_count;
    node_id control_from;
    enum peers_control control_kind;
    uint8_t control[PEERS_CONTROL_BYTES_MAX];
    size_t control_bytes;
};

struct network {
    uv_loop_t loop;
    uv_timer_t timer;
    bool timed_out;
    struct fixture_node nodes[FIXTURE_NODES]; /* Indexed by node id - 1. */
};

/* ---- events ---- */

/* Fills in the node's hello message. */
static inline void fixture_fill_hello(void *ctx, struct peers_hello *out)
{
    struct fixture_node *node = ctx;

    out->cluster_id = node->cluster_id;
    out->from = node->id;
    out->data_id = node->data_id;
    out->conf_index = node->conf_index;
}

/* Records a peer's hello message. Accepts or rejects the peer, as configured by the test. */
static inline enum peers_rejection fixture_validate(void *ctx, const struct peers_hello *theirs,
                                                    char *text, size_t text_bytes)
{
    struct fixture_node *node = ctx;

    cr_assert_lt(theirs->from, FIXTURE_IDS);
    node->validated[theirs->from]++;
    node->validated_new[theirs->from] += theirs->is_new ? 1 : 0;
    node->theirs[theirs->from] = *theirs;
    (void)snprintf(text, text_bytes, "decision of node %d", (int)node->id);
    if (theirs->to != node->id) {
        return PEERS_REJECTED_IDENTITY;
    }
    if (theirs->cluster_id != node->cluster_id) {
        return PEERS_REJECTED_CLUSTER;
    }
    return node->admission[theirs->from];
}

/* Records that a peer rejected this node. */
static inline void fixture_rejected(void *ctx, const struct peers_hello *theirs,
                                    enum peers_rejection reason, const char *text)
{
    struct fixture_node *node = ctx;

    node->rejections++;
    node->rejection = reason;
    node->rejected_by = *theirs;
    (void)snprintf(node->rejection_text, sizeof(node->rejection_text), "%s", text);
}

/* Counts an established connection. */
static inline void fixture_connected(void *ctx, node_id peer)
{
    struct fixture_node *node = ctx;

    cr_assert(peers_is_connected(node->peers, peer));
    node->connected[peer]++;
}

/* Counts a lost connection. */
static inline void fixture_disconnected(void *ctx, node_id peer)
{
    struct fixture_node *node = ctx;

    cr_assert_not(peers_is_connected(node->peers, peer));
    node->disconnected[peer]++;
}

/* Counts a report that a peer is down. */
static inline void fixture_node_down(void *ctx, node_id peer)
{
    struct fixture_node *node = ctx;

    cr_assert_not(peers_is_connected(node->peers, peer));
    node->node_down[peer]++;
}

/* Records a received message and takes a reference to its entries. */
static inline void fixture_message(void *ctx, const struct raft_message *message)
{
    struct fixture_node *node = ctx;
    struct raft_message *kept = &node->messages[node->message_count];

    cr_assert_lt(node->message_count, (size_t)FIXTURE_MESSAGES_MAX);
    *kept = *message;
    kept->entries = raft_slice_ref(&message->entries);
    node->message_count++;
}

/* Records a received control message. */
static inline void fixture_control(void *ctx, node_id from, enum peers_control kind,
                                   const uint8_t *data, size_t len_bytes)
{
    struct fixture_node *node = ctx;

    node->control_count++;
    node->control_from = from;
    node->control_kind = kind;
    node->control_bytes = len_bytes;
    memcpy(node->control, data, len_bytes);
}

/* Counts an address from an unconfirmed peer. */
static inline void fixture_address_claimed(void *ctx, node_id from, const uint8_t *data,
                                           size_t len_bytes)
{
    struct fixture_node *node = ctx;

    (void)from;
    (void)data;
    (void)len_bytes;
    node->claims++;
}

/* ---- time ---- */

/* Marks the current wait as timed out. */
static inline void fixture_on_timeout(uv_timer_t *timer)
{
    struct network *network = timer->data;

    network->timed_out = true;
}

/* Runs the event loop for `ms` milliseconds. */
static inline void network_run_ms(struct network *network, uint64_t ms)
{
    network->timed_out = false;
    (void)uv_timer_start(&network->timer, fixture_on_timeout, ms, 0);
    while (!network->timed_out) {
        (void)uv_run(&network->loop, UV_RUN_ONCE);
    }
}

/* Runs the event loop until the condition holds. Fails the test on timeout. */
#define network_until(network, condition)                                                   \
    do {                                                                                    \
        (network)->timed_out = false;                                                       \
        (void)uv_timer_start(&(network)->timer, fixture_on_timeout, FIXTURE_TIMEOUT_MS, 0); \
        while (!(condition)) {                                                              \
            cr_assert_not((network)->timed_out, "timed out waiting for: %s", #condition);   \
            (void)uv_run(&(network)->loop, UV_RUN_ONCE);                                    \
        }                                                                                   \
        (void)uv_timer_stop(&(network)->timer);                                             \
    } while (0)

/* ---- nodes ---- */

/* Returns the node with this id. */
static inline struct fixture_node *network_node(struct network *network, node_id id)
{
    return &network->nodes[id - 1];
}

/*
 * Returns a socket listening on loopback port *port. If *port is 0, picks a free port and stores
 * it.
 */
static inline int fixture_listen(uint16_t *port)
{
    struct sockaddr_in address = {.sin_family = AF_INET, .sin_port = htons(*port)};
    socklen_t len_bytes = sizeof(address);
    const int yes = 1;
    int fd = socket(AF_INET, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);

    address.sin_addr.s_addr = htonl(INADDR_LOOPBACK);
    cr_assert_geq(fd, 0);
    cr_assert_eq(setsockopt(fd, SOL_SOCKET, SO_REUSEADDR, &yes, sizeof(yes)), 0);
    cr_assert_eq(bind(fd, (struct sockaddr *)&address, sizeof(address)), 0);
    cr_assert_eq(listen(fd, 64), 0);
    cr_assert_eq(getsockname(fd, (struct sockaddr *)&address, &len_bytes), 0);
    *port = ntohs(address.sin_port);
    return fd;
}

/* Connects to a loopback port. Returns a non-blocking socket, which the caller must close. */
static inline int fixture_dial(uint16_t port)
{
    const struct sockaddr_in address = {
        .sin_family = AF_INET, .sin_port = htons(port), .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
    int fd = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);

    cr_assert_geq(fd, 0);
    cr_assert_eq(connect(fd, (const struct sockaddr *)&address, sizeof(address)), 0);
    cr_assert_eq(fcntl(fd, F_SETFL, O_NONBLOCK), 0);
    return fd;
}

/* Passes a running node's `credentials` to its transport. */
static inline void network_load_credentials(struct network *network, node_id id)
{
    struct fixture_node *node = network_node(network, id);
    const int fd = test_bundle_create(&node->credentials);
    struct ms_err err = {0};

    cr_assert_eq(peers_set_credentials(node->peers, fd, &err), MS_OK, "%s", err.text);
    (void)close(fd);
}

/* Starts or restarts a node. The node listens but has no members yet. */
static inline void network_start(struct network *network, node_id id)
{
    struct fixture_node *node = network_node(network, id);
    struct ms_err err = {0};

    cr_assert_null(node->peers);
    cr_assert_eq(peers_create(&node->options, &node->peers, &err), MS_OK, "%s", err.text);
    if (node->options.uses_tls) {
        network_load_credentials(network, id);
    }
    cr_assert_eq(peers_add_listener(node->peers, fixture_listen(&node->port), &err), MS_OK, "%s",
                 err.text);
}

/* Marks a node as down once its transport has closed. */
static inline void fixture_closed(void *ctx)
{
    struct fixture_node *node = ctx;

    node->peers = NULL;
}

/* Closes a node's transport and waits until it has been freed. */
static inline void network_stop(struct network *network, node_id id)
{
    struct fixture_node *node = network_node(network, id);

    peers_close(node->peers, fixture_closed, node);
    network_until(network, node->peers == NULL);
}

/* Returns the member entry, with id and URL, for a node. */
static inline struct peers_member network_member(struct network *network, node_id id)
{
    struct peers_member member = {.id = id};

    (void)snprintf(member.url, sizeof(member.url), "http://127.0.0.1:%u",
                   network_node(network, id)->port);
    return member;
}

/* Sets a node's member list to the nodes 1 to `count`. */
static inline void network_set_members(struct network *network, node_id id, size_t count)
{
    struct peers_member members[FIXTURE_NODES];
    struct ms_err err = {0};

    for (size_t i = 0; i < count; i++) {
        members[i] = network_member(network, i + 1);
    }
    cr_assert_eq(peers_set_members(network_node(network, id)->peers, members, count, &err), MS_OK,
                 "%s", err.text);
}

/* Returns true if two nodes are connected in both directions. */
static inline bool network_linked(struct network *network, node_id a, node_id b)
{
    return peers_is_connected(network_node(network, a)->peers, b) &&
           peers_is_connected(network_node(network, b)->peers, a);
}

/*
 * By default, networks have the transport's longest timeouts and ping interval. Otherwise a slow
 * machine could time out a connection, which drops its queued messages.
 */
static uint32_t fixture_heartbeat_ms = FIXTURE_TIMEOUT_MS;

/* This is the `.init` of a test that needs timeouts, pings or repeated dials to happen soon. */
static inline void fixture_use_short_timeouts(void)
{
    fixture_heartbeat_ms = FIXTURE_HEARTBEAT_MS;
}

/* Creates a network whose nodes are configured but not started. */
static inline struct network *network_create_idle(bool has_key)
{
    struct network *network = calloc(1, sizeof(*network));

    cr_assert_not_null(network);
    (void)signal(SIGPIPE, SIG_IGN);
    ms_log_init("raftd", MS_LOG_TEXT, getenv("MS_TEST_LOG") != NULL ? MS_LOG_DEBUG : MS_LOG_ERROR);
    cr_assert_eq(uv_loop_init(&network->loop), 0);
    cr_assert_eq(uv_timer_init(&network->loop, &network->timer), 0);
    network->timer.data = network;
    for (node_id id = 1; id <= FIXTURE_NODES; id++) {
        struct fixture_node *node = network_node(network, id);

        node->network = network;
        node->id = id;
        node->data_id = 100 + id;
        node->cluster_id = 7;
        node->credentials.files[MS_TLS_CLUSTER_KEY] = TEST_KEY_A;
        node->events = (struct peers_events){
            .fill_hello = fixture_fill_hello,
            .validate = fixture_validate,
            .rejected = fixture_rejected,
            .connected = fixture_connected,
            .disconnected = fixture_disconnected,
            .node_down = fixture_node_down,
            .message = fixture_message,
            .control_message = fixture_control,
            .address_claimed = fixture_address_claimed,
            .ctx = node,
        };
        node->options = (struct peers_options){
            .loop = &network->loop,
            .alloc = heap,
            .self = id,
            .uses_tls = has_key,
            .heartbeat_ms = fixture_heartbeat_ms,
            .events = &node->events,
        };
    }
    return network;
}

/* Creates a network whose first `count` nodes are connected to each other. */
static inline struct network *network_create(bool has_key, size_t count)
{
    struct network *network = network_create_idle(has_key);

    for (node_id id = 1; id <= count; id++) {
        network_start(network, id);
    }
    for (node_id id = 1; id <= count; id++) {
        network_set_members(network, id, count);
    }
    for (node_id a = 1; a <= count; a++) {
        for (node_id b = 1; b < a; b++) {
            network_until(network, network_linked(network, a, b));
            /* Each direction has a connection for messages and one for log entries. */
            network_until(network, network_node(network, a)->validated_new[b] >= 4 &&
                                       network_node(network, b)->validated_new[a] >= 4);
        }
    }
    return network;
}

/* Releases the messages that a node has recorded. */
static inline void network_clear_messages(struct fixture_node *node)
{
    for (size_t i = 0; i < node->message_count; i++) {
        raft_message_release(&heap, &node->messages[i]);
    }
    node->message_count = 0;
}

/* Stops all nodes, checks that no handle is left open, and frees the network. */
static inline void network_destroy(struct network *network)
{
    for (node_id id = 1; id <= FIXTURE_NODES; id++) {
        struct fixture_node *node = network_node(network, id);

        if (node->peers != NULL) {
            network_stop(network, id);
        }
        network_clear_messages(node);
    }
    uv_close((uv_handle_t *)&network->timer, NULL);
    (void)uv_run(&network->loop, UV_RUN_DEFAULT);
    cr_assert_eq(uv_loop_close(&network->loop), 0, "the event loop still has open handles");
    free(network);
}

/* ---- sending ---- */

/* Sends a heartbeat that carries `number` in its commit field. */
static inline int network_send_heartbeat(struct network *network, node_id from, node_id to,
                                         uint64_t number)
{
    struct raft_message message = {
        .type = RAFT_MSG_HEARTBEAT, .from = from, .to = to, .term = 1, .commit = number};

    return peers_send(network_node(network, from)->peers, &message);
}

/* Sends a MsgApp with one entry of len_bytes bytes, each set to `fill`. */
static inline int network_send_entry(struct network *network, node_id from, node_id to,
                                     size_t len_bytes, uint8_t fill)
{
    struct raft_message message = {
        .type = RAFT_MSG_APP, .from = from, .to = to, .term = 1, .commit = fill};
    struct raft_entry entry = {.term = 1, .index = 1, .len_bytes = len_bytes};
    uint8_t *bytes;
    int rc;

    cr_assert_eq(raft_buffer_create(&heap, len_bytes, &entry.owner, &bytes), MS_OK);
    memset(bytes, fill, len_bytes);
    entry.data = bytes;
    cr_assert_eq(raft_slice_create(&heap, &entry, 1, &message.entries), MS_OK);
    raft_buffer_release(entry.owner);
    rc = peers_send(network_node(network, from)->peers, &message);
    if (rc != MS_OK) {
        cr_assert_eq(message.entries.count, 1, "a rejected message must be left unchanged");
        raft_message_release(&heap, &message);
    }
    return rc;
}

#endif
