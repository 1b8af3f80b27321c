/*
 * Test fixture: a cluster of nodes built on fixture.h.
 *
 * Messages are delivered only when the test asks for delivery. A message is dropped if the path
 * between the two nodes is blocked or either node is down. Time advances only in cluster_tick. Each
 * node has its own fake apid and its own fake storaged, which checks the IPC protocol.
 */
#ifndef METASTORE_TESTS_UNIT_RAFTD_NODE_CLUSTER_FIXTURE_H
#define METASTORE_TESTS_UNIT_RAFTD_NODE_CLUSTER_FIXTURE_H

#include "tests/unit/raftd/node/fixture.h"

#define CLUSTER_NODES_MAX     5
#define CLUSTER_TRANSFERS_MAX 8

#define CLUSTER_TICK_MS 100

/* The connection of a snapshot transfer in progress. */
struct cluster_transfer {
    peers_transfer transfer; /* Transfer id used by both ends, or 0 if the slot is unused. */
    node_id from;
    node_id to;
};

struct cluster {
    size_t size;
    /* The test fixture of each node, indexed by node id. NULL if the node does not exist. */
    struct world *worlds[CLUSTER_NODES_MAX + 1];
    struct peers_events events[CLUSTER_NODES_MAX + 1];
    struct ms_config config; /* Configuration of every node, except for the id and --cluster. */
    /*
     * For each node, on_fault is called once after the node's storaged has handled this many more
     * messages. 0 means that no fault is injected.
     */
    unsigned fault_countdown[CLUSTER_NODES_MAX + 1];
    void (*on_fault)(struct cluster *cluster, node_id id);
    bool stalled[CLUSTER_NODES_MAX + 1]; /* If true, the node's storaged does nothing. */
    /* If true, the node's storaged writes the log but applies nothing. */
    bool slow_apply[CLUSTER_NODES_MAX + 1];
    /* True if messages from one node to another are dropped. Indexed by [from][to]. */
    bool blocked[CLUSTER_NODES_MAX + 1][CLUSTER_NODES_MAX + 1];
    /* True if only the messages with entries are dropped. Indexed likewise. */
    bool loses_entries[CLUSTER_NODES_MAX + 1][CLUSTER_NODES_MAX + 1];
    bool delivers_reports; /* If false, health reports are left to the test. */
    bool connected[CLUSTER_NODES_MAX + 1][CLUSTER_NODES_MAX + 1];
    struct cluster_transfer transfers[CLUSTER_TRANSFERS_MAX];
    uint64_t proposals_lost_count; /* Number of PROPOSALS_LOST messages delivered between nodes. */
    uint64_t snapshots;            /* Number of finished snapshot transfers. */
};

/* ---- creation ---- */

/* Starts raftd, storaged and one apid for a node whose fixture (struct world) already exists. */
static inline void cluster_start_node(struct cluster *cluster, node_id id)
{
    struct world *world = cluster->worlds[id];

    world_create_node(world);
    raftd_node_peers_events(world->node, &cluster->events[id]);
    world_start_store(world);
    world_link_api(world, 0);
}

/* Creates and configures a node's fixture (struct world) without starting the node. */
static inline struct world *cluster_add_world(struct cluster *cluster, node_id id)
{
    struct world *world = world_create();
    size_t used = 0;

    world->config = cluster->config;
    world->config.id = id;
    world->ring_bytes = 4u << 20;
    world->random = id;
    world->first_start = true;
    for (size_t i = 1; i <= cluster->size; i++) {
        used += (size_t)snprintf(world->config.cluster + used, sizeof(world->config.cluster) - used,
                                 "%shttp://127.0.0.1:%zu", i > 1 ? "," : "", 9020 + i);
    }
    cluster->worlds[id] = world;
    return world;
}

/* Allocates a cluster without starting any node. */
static inline struct cluster *cluster_allocate(size_t size)
{
    struct cluster *cluster = calloc(1, sizeof(*cluster));

    cr_assert_not_null(cluster);
    cluster->size = size;
    cluster->config.strict_reconfig_check = 1;
    cluster->config.leader_priority = MS_LEADER_PRIORITY_DEFAULT;
    cluster->config.heartbeat_interval_ms = CLUSTER_TICK_MS;
    cluster->config.election_timeout_ms = 10 * CLUSTER_TICK_MS;
    return cluster;
}

/* Creates a cluster of the given size and starts all nodes. */
static inline struct cluster *cluster_create(size_t size)
{
    struct cluster *cluster = cluster_allocate(size);

    for (node_id id = 1; id <= size; id++) {
        (void)cluster_add_world(cluster, id);
        cluster_start_node(cluster, id);
    }
    return cluster;
}

/* Destroys all nodes and frees the cluster. */
static inline void cluster_destroy(struct cluster *cluster)
{
    for (node_id id = 1; id <= CLUSTER_NODES_MAX; id++) {
        if (cluster->worlds[id] != NULL) {
            world_destroy(cluster->worlds[id]);
        }
    }
    free(cluster);
}

/* Returns true if the node's raftd is running. */
static inline bool cluster_is_up(const struct cluster *cluster, node_id id)
{
    return id <= CLUSTER_NODES_MAX && cluster->worlds[id] != NULL &&
           cluster->worlds[id]->node != NULL;
}

/* ---- transfers ---- */

/*
 * Returns the connection of the snapshot transfer with this id, or NULL. Passing id 0 returns a
 * free slot.
 */
static inline struct cluster_transfer *cluster_find_transfer(struct cluster *cluster,
                                                             peers_transfer transfer)
{
    for (size_t i = 0; i < CLUSTER_TRANSFERS_MAX; i++) {
        if (cluster->transfers[i].transfer == transfer) {
            return &cluster->transfers[i];
        }
    }
    return NULL;
}

/*
 * Notifies the node at one end of a snapshot transfer that the connection was lost, if that node is
 * up.
 */
static inline void cluster_lose(struct cluster *cluster, peers_transfer transfer, node_id at)
{
    const struct peers_events *events = &cluster->events[at];

    if (cluster_is_up(cluster, at)) {
        events->snapshot_lost(events->ctx, transfer, MS_EPEER);
    }
}

/* Breaks the connection of a snapshot transfer and notifies both ends. */
static inline void cluster_break(struct cluster *cluster, struct cluster_transfer *conn)
{
    const struct cluster_transfer broken = *conn;

    conn->transfer = 0;
    cluster_lose(cluster, broken.transfer, broken.to);
    cluster_lose(cluster, broken.transfer, broken.from);
}

/* Opens a transfer connection and delivers the snapshot offer to the receiver. */
static inline void cluster_offer(struct cluster *cluster, node_id id,
                                 const struct fake_transfer *event)
{
    struct cluster_transfer *conn = cluster_find_transfer(cluster, 0);
    const struct peers_events *events = &cluster->events[event->offer.to];

    cr_assert_not_null(conn);
    *conn =
        (struct cluster_transfer){.transfer = event->transfer, .from = id, .to = event->offer.to};
    if (cluster->blocked[id][conn->to] || !cluster_is_up(cluster, conn->to) ||
        events->snapshot_offered(events->ctx, event->transfer, &event->offer, event->size_bytes) !=
            MS_OK) {
        cluster_break(cluster, conn);
    }
}

/* Delivers one snapshot transfer event to the other end. */
static inline void cluster_do_transfer(struct cluster *cluster, node_id id,
                                       const struct fake_transfer *event)
{
    static uint8_t chunk[PEERS_SNAPSHOT_CHUNK_BYTES];
    struct cluster_transfer *conn;
    struct peers_snapshot_frame frame = event->frame;
    const struct peers_events *events;
    node_id other;

    if (event->offer.type == RAFT_MSG_SNAP) {
        cluster_offer(cluster, id, event);
        return;
    }
    conn = cluster_find_transfer(cluster, event->transfer);
    if (conn == NULL) {
        return; /* The connection has already been broken. */
    }
    other = id == conn->from ? conn->to : conn->from;
    if (event->aborted) {
        conn->transfer = 0;
        cluster_lose(cluster, event->transfer, other);
        return;
    }
    memset(chunk, event->fill, frame.len_bytes);
    frame.data = chunk;
    events = &cluster->events[other];
    if (events->snapshot_frame(events->ctx, event->transfer, &frame) != MS_OK) {
        cluster_break(cluster, conn);
    } else if (frame.type == PEER_FRAME_FINISH) {
        cluster->snapshots++;
        conn->transfer = 0;
    }
}

/* ---- the network ---- */

/* Returns true if both nodes are running and the path between them is not blocked. */
static inline bool cluster_is_open(const struct cluster *cluster, node_id from, node_id to)
{
    return cluster_is_up(cluster, from) && cluster_is_up(cluster, to) &&
           !cluster->blocked[from][to] && cluster->worlds[from]->running_calls > 0 &&
           cluster->worlds[to]->running_calls > 0;
}

/* Exchanges hello messages between two nodes. Returns true if each node accepts the other. */
static inline bool cluster_admits(struct cluster *cluster, node_id from, node_id to)
{
    const struct peers_events *caller = &cluster->events[from];
    const struct peers_events *callee = &cluster->events[to];
    struct peers_hello hello;
    struct peers_hello response;
    enum peers_rejection rejection;
    char text[128] = "";

    caller->fill_hello(caller->ctx, &hello);
    callee->fill_hello(callee->ctx, &response);
    hello.to = to;
    hello.is_new = !cluster->connected[from][to];
    response.to = from;
    response.is_new = hello.is_new;
    rejection = callee->validate(callee->ctx, &hello, text, sizeof(text));
    if (rejection != PEERS_ADMITTED) {
        caller->rejected(caller->ctx, &response, rejection, text);
        return false;
    }
    return caller->validate(caller->ctx, &response, text, sizeof(text)) == PEERS_ADMITTED;
}

/* Opens or closes every connection to match the cluster's state, and notifies the nodes. */
static inline void cluster_connect(struct cluster *cluster)
{
    for (node_id from = 1; from <= CLUSTER_NODES_MAX; from++) {
        for (node_id to = 1; to <= CLUSTER_NODES_MAX; to++) {
            bool open = from != to && cluster_is_open(cluster, from, to);
            bool known = false;

            if (!cluster_is_up(cluster, from)) {
                cluster->connected[from][to] = false;
                continue;
            }
            for (size_t i = 0; i < cluster->worlds[from]->network.member_count; i++) {
                known = known || cluster->worlds[from]->network.members[i].id == to;
            }
            open = open && known && cluster_admits(cluster, from, to);
            if (open == cluster->connected[from][to]) {
                continue;
            }
            cluster->connected[from][to] = open;
            cluster->worlds[from]->network.connected[to] = open;
            if (open) {
                cluster->events[from].connected(cluster->events[from].ctx, to);
            } else {
                cluster->events[from].disconnected(cluster->events[from].ctx, to);
            }
        }
    }
    for (size_t i = 0; i < CLUSTER_TRANSFERS_MAX; i++) {
        struct cluster_transfer *conn = &cluster->transfers[i];

        if (conn->transfer != 0 && (!cluster_is_open(cluster, conn->from, conn->to))) {
            cluster_break(cluster, conn);
        }
    }
}

/* Delivers everything that a node has sent. Returns true if there was anything to deliver. */
static inline bool cluster_deliver_from(struct cluster *cluster, node_id from)
{
    struct fake_network sent = cluster->worlds[from]->network;
    struct fake_network *network = &cluster->worlds[from]->network;

    network->message_count = 0;
    network->control_count = 0;
    network->transfer_count = 0;
    for (size_t i = 0; i < sent.control_count; i++) {
        const struct fake_control *control = &sent.controls[i];
        const struct peers_events *events = &cluster->events[control->to];

        if (cluster_is_open(cluster, from, control->to)) {
            cluster->proposals_lost_count += control->kind == PEERS_CONTROL_PROPOSALS_LOST ? 1 : 0;
            events->control_message(events->ctx, from, control->kind, control->data,
                                    control->len_bytes);
        }
    }
    for (node_id to = 1; cluster->delivers_reports && to <= cluster->size; to++) {
        const bool is_open = to != from && cluster_is_open(cluster, from, to);

        network->activity[to] =
            (struct peers_activity){.is_incoming_active = is_open, .is_outgoing_active = is_open};
        network->reports[to].len_bytes = 0;
        if (is_open && sent.reports[to].len_bytes > 0) {
            cluster->events[to].control_message(cluster->events[to].ctx, from,
                                                PEERS_CONTROL_HEALTH_REPORT, sent.reports[to].data,
                                                sent.reports[to].len_bytes);
        }
    }
    for (size_t i = 0; i < sent.message_count; i++) {
        struct raft_message *message = &sent.messages[i];
        const struct peers_events *events = &cluster->events[message->to];

        if (cluster_is_open(cluster, from, message->to) &&
            (message->entries.count == 0 || !cluster->loses_entries[from][message->to])) {
            events->message(events->ctx, message);
        }
        raft_message_release(&heap, message);
    }
    for (size_t i = 0; i < sent.transfer_count; i++) {
        cluster_do_transfer(cluster, from, &sent.transfers[i]);
        raft_snapshot_release(sent.transfers[i].offer.snapshot);
    }
    return sent.message_count + sent.control_count + sent.transfer_count > 0;
}

/* ---- time ---- */

/*
 * Returns how many more messages the node's storaged can handle before the injected fault occurs.
 */
static inline unsigned cluster_limit(const struct cluster *cluster, node_id id)
{
    return cluster->fault_countdown[id] > 0 ? cluster->fault_countdown[id] : 1000;
}

/*
 * Subtracts `count` from the node's fault_countdown. Returns true if the countdown expired and
 * triggered the injected fault.
 */
static inline bool cluster_advance_fault(struct cluster *cluster, node_id id, unsigned count)
{
    if (cluster->fault_countdown[id] == 0 || count == 0) {
        return false;
    }
    cluster->fault_countdown[id] -= count;
    if (cluster->fault_countdown[id] > 0) {
        return false;
    }
    cluster->on_fault(cluster, id);
    return true;
}

/*
 * Lets a node's raftd and its storaged process their pending work once. Returns true if storaged
 * did any work.
 */
static inline bool cluster_work(struct cluster *cluster, node_id id)
{
    struct world *world = cluster->worlds[id];
    unsigned written = 0;
    unsigned applied = 0;

    world_run_ok(world);
    if (cluster->stalled[id]) {
        return false;
    }
    written = ms_link_is_open(&world->store.log)
                  ? store_write(&world->store, cluster_limit(cluster, id))
                  : 0;
    if (cluster_advance_fault(cluster, id, written)) {
        return true;
    }
    if (written > 0) {
        store_send_durable(&world->store);
    }
    applied = ms_link_is_open(&world->store.apply) && !cluster->slow_apply[id]
                  ? store_apply(&world->store, cluster_limit(cluster, id))
                  : 0;
    if (cluster_advance_fault(cluster, id, applied)) {
        return true;
    }
    if (applied > 0) {
        store_send_done(&world->store);
    }
    ms_link_flush(&world->store.log);
    ms_link_flush(&world->store.apply);
    return written + applied > 0;
}

/* Runs all nodes and delivers messages until the cluster is idle. */
static inline void cluster_settle(struct cluster *cluster)
{
    unsigned iterations = 0;
    bool busy;

    do {
        busy = false;
        cluster_connect(cluster);
        for (node_id id = 1; id <= CLUSTER_NODES_MAX; id++) {
            if (cluster_is_up(cluster, id)) {
                busy = cluster_work(cluster, id) || busy;
            }
        }
        for (node_id id = 1; id <= CLUSTER_NODES_MAX; id++) {
            if (cluster_is_up(cluster, id)) {
                busy = cluster_deliver_from(cluster, id) || busy;
            }
        }
        cr_assert(++iterations < 10000, "the cluster never becomes idle");
    } while (busy);
}

/* Advances all nodes by count ticks, and runs the cluster until it is idle after each tick. */
static inline void cluster_tick(struct cluster *cluster, unsigned count)
{
    for (unsigned i = 0; i < count; i++) {
        for (node_id id = 1; id <= CLUSTER_NODES_MAX; id++) {
            if (cluster_is_up(cluster, id)) {
                world_tick(cluster->worlds[id], CLUSTER_TICK_MS);
            } else if (cluster->worlds[id] != NULL) {
                cluster->worlds[id]->now.ns += CLUSTER_TICK_MS * UINT64_C(1000000);
            }
        }
        cluster_settle(cluster);
    }
}

/* ---- members ---- */

/* Submits an administrator's membership request to a node without waiting for the response. */
static inline void cluster_request_change(struct cluster *cluster, node_id at,
                                          enum ms_member_operation operation, node_id id)
{
    struct world *world = cluster->worlds[at];
    struct ms_control_member_request request = {
        .header = {.request = ++world->next_op,
                   .deadline_ns = world->now.ns + UINT64_C(10000000000),
                   .id = id,
                   .operation = (uint32_t)operation}};

    (void)snprintf(request.peer_url, sizeof(request.peer_url), "http://127.0.0.1:%ju",
                   (uintmax_t)(9020 + id));
    raftd_node_request_member_change(world->node, &request, world->now);
}

/* Submits a membership request, waits for the response and returns its code. */
static inline enum ms_member_code cluster_change(struct cluster *cluster, node_id at,
                                                 enum ms_member_operation operation, node_id id)
{
    struct world *world = cluster->worlds[at];
    unsigned before = world->admin_responses;

    cluster_request_change(cluster, at, operation, id);
    for (unsigned i = 0; i < 100 && world->admin_responses == before; i++) {
        cluster_tick(cluster, 1);
    }
    cr_assert_eq(world->admin_responses, before + 1, "no response");
    if (world->admin_response.header.code != MS_MEMBER_OK) {
        fprintf(stderr, "response: %s\n", world->admin_response.text);
    }
    return (enum ms_member_code)world->admin_response.header.code;
}

/* Starts a newly added node with --join and an empty data directory. */
static inline void cluster_join(struct cluster *cluster, node_id id)
{
    struct world *world;

    cluster->size = id;
    world = cluster_add_world(cluster, id);
    world->config.join = 1;
    /*
     * Simulate a lost data directory. The node then gets a new data directory id, which
     * distinguishes it from any earlier member with the same node id.
     */
    world->data_dirs_lost = 1;
    for (node_id other = 1; other < id; other++) {
        if (cluster->worlds[other] != NULL) {
            world->now = cluster->worlds[other]->now;
        }
    }
    cluster_start_node(cluster, id);
}

/* ---- fault injection ---- */

/* Blocks or unblocks both directions between a node and all other nodes. */
static inline void cluster_isolate(struct cluster *cluster, node_id id, bool isolated)
{
    for (node_id other = 1; other <= CLUSTER_NODES_MAX; other++) {
        cluster->blocked[id][other] = isolated;
        cluster->blocked[other][id] = isolated;
    }
}

/* Kills the node's storaged. Its log and state machine are preserved. */
static inline void cluster_kill_store(struct cluster *cluster, node_id id)
{
    struct world *world = cluster->worlds[id];

    if (cluster_is_up(cluster, id)) {
        world_kill_store(world);
    }
    ms_link_fini(&world->store.log);
    ms_link_fini(&world->store.apply);
}

/* Kills the node's raftd. storaged and the apid keep running. */
static inline void cluster_kill_raftd(struct cluster *cluster, node_id id)
{
    struct world *world = cluster->worlds[id];

    network_clear(&world->network);
    raftd_node_destroy(world->node);
    world->node = NULL;
    world->running_calls = 0;
    memset(world->network.connected, 0, sizeof(world->network.connected));
    memset(cluster->connected[id], 0, sizeof(cluster->connected[id]));
    cluster_connect(cluster);
}

/* Starts a new raftd on a node whose raftd was killed. */
static inline void cluster_restart_raftd(struct cluster *cluster, node_id id)
{
    cluster->worlds[id]->first_start = false;
    cluster_start_node(cluster, id);
}

/* ---- inspection ---- */

/* Returns the contents of a node's status page. */
static inline struct ms_raft_status cluster_status(const struct cluster *cluster, node_id id)
{
    return world_status(cluster->worlds[id]);
}

/* Returns the leader with the highest term, or 0 if there is none. */
static inline node_id cluster_leader(const struct cluster *cluster)
{
    node_id leader = 0;
    raft_term term = 0;

    for (node_id id = 1; id <= CLUSTER_NODES_MAX; id++) {
        if (cluster_is_up(cluster, id)) {
            struct ms_raft_status status = cluster_status(cluster, id);

            if (status.role == MS_RAFT_LEADER && status.term > term) {
                leader = id;
                term = status.term;
            }
        }
    }
    return leader;
}

/* Ticks until a leader has committed an entry in its term, and returns that leader. */
static inline node_id cluster_await_leader(struct cluster *cluster)
{
    for (unsigned i = 0; i < 100; i++) {
        node_id leader = cluster_leader(cluster);

        if (leader != 0) {
            const struct fake_store *store = &cluster->worlds[leader]->store;
            const struct ms_raft_status status = cluster_status(cluster, leader);

            if (status.commit > 0 && store_term(store, status.commit) == status.term) {
                return leader;
            }
        }
        cluster_tick(cluster, 1);
    }
    cr_assert_fail("no leader");
    return 0;
}

/* Asserts that all running nodes have applied the same entries. */
static inline void cluster_assert_equal(const struct cluster *cluster)
{
    const struct fake_store *first = NULL;

    for (node_id id = 1; id <= CLUSTER_NODES_MAX; id++) {
        const struct fake_store *store;

        if (!cluster_is_up(cluster, id)) {
            continue;
        }
        store = &cluster->worlds[id]->store;
        first = first == NULL ? store : first;
        cr_assert_eq(store->applied, first->applied,
                     "node %ju has applied up to %ju, but another node up to %ju", (uintmax_t)id,
                     (uintmax_t)store->applied, (uintmax_t)first->applied);
        for (raft_index i = 1; i <= store->applied; i++) {
            if (i > store->compacted && i > first->compacted) {
                cr_assert_eq(store_term(store, i), store_term(first, i));
                cr_assert_eq(store_op(store, i), store_op(first, i));
            }
        }
    }
}

/* Returns how many times the command occurs in the applied part of a node's log. */
static inline unsigned cluster_count_op(const struct cluster *cluster, node_id id, uint64_t op)
{
    const struct fake_store *store = &cluster->worlds[id]->store;
    unsigned count = 0;

    for (raft_index i = store->compacted + 1; i <= store->applied; i++) {
        count += store_op(store, i) == op ? 1 : 0;
    }
    return count;
}

/* Proposes one command through the node's apid and returns the command's sequence number. */
static inline uint64_t cluster_propose(struct cluster *cluster, node_id id)
{
    struct world *world = cluster->worlds[id];

    /* Offset the sequence numbers, so that no two nodes use the same number. */
    world->next_op += 1000 * id;
    cr_assert(api_propose_sized(world, 0, FIXTURE_COMMAND_BYTES));
    return world->next_op - 1;
}

/*
 * Drops the queued MsgTimeoutNow messages from one node to another. Returns how many were dropped.
 */
static inline unsigned drop_timeout_now(struct cluster *cluster, node_id from, node_id to)
{
    struct fake_network *network = &cluster->worlds[from]->network;
    unsigned lost = 0;

    for (size_t i = 0; i < network->message_count; i++) {
        if (network->messages[i].type == RAFT_MSG_TIMEOUT_NOW && network->messages[i].to == to) {
            /* Drop the message by addressing it to node 0, which never receives messages. */
            network->messages[i].to = 0;
            lost++;
        }
    }
    return lost;
}

#endif
