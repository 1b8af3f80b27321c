/*
 * Tests snapshot transfers between two nodes over real connections, including failures and
 * resumption. Each end runs raftd's real transfer code (struct snapshot_exchange) with a fake
 * storaged.
 */
#include "common/base/clock.h"
#include "raftd/peer/private.h"
#include "raftd/snapshot/exchange.h"
#include "tests/support/seed.h"
#include "tests/unit/raftd/conf_fixture.h"
#include "tests/unit/raftd/peer/fixture.h"

#define INDEX 42

/*
 * One end of a snapshot transfer: a raftd and its fake storaged. The snapshot bytes survive a raftd
 * restart.
 */
struct end {
    struct fixture_node *node;
    struct peers_network network;
    /* The node's snapshot transfer state, or NULL while raftd is down. */
    struct snapshot_exchange *exchange;
    uint8_t *bytes;
    uint64_t size_bytes;
    /* On the receiving end, the number of snapshot bytes that storaged has written. */
    uint64_t have_bytes;
    /*
     * On the receiving end, the offset of the first chunk that arrived, or UINT64_MAX if no chunk
     * arrived.
     */
    uint64_t first_offset;
    /* On the receiving end, the transfer id that is used in messages to and from storaged. */
    uint64_t transfer;
    bool hold;            /* If true, the receiving end's storaged does not report its progress. */
    int store_status;     /* The status that the receiving end's storaged returns. */
    bool request_pending; /* True if a request to storaged is pending. */
    enum ms_ipc_type type;
    alignas(8) uint8_t body[MS_IPC_BODY_MAX];
    raft_index commit;
    raft_index stepped; /* Index of the received snapshot that was passed to the Raft core. */
    unsigned delivered; /* On the sending end, the number of successful transfers. */
    unsigned failed;    /* On the sending end, the number of failed transfers. */
    unsigned lost;      /* Number of connections lost during a transfer. */
    int status;         /* Status with which the last transfer ended. */
    peers_transfer peers_transfer_id;
};

static struct end ends[FIXTURE_NODES + 1]; /* Indexed by node id. */

/* ---- storaged ---- */

/*
 * Accepts one request to storaged at a time. Simulates a full IPC ring until the fake storaged has
 * responded to that request.
 */
static int to_storaged(void *ctx, enum ms_ipc_type type, const void *body, size_t body_bytes,
                       const void *payload, size_t payload_bytes)
{
    struct end *end = ctx;

    if (end->request_pending) {
        return MS_EAGAIN;
    }
    end->type = type;
    memcpy(end->body, body, body_bytes);
    if (type == MS_IPC_SNAP_WRITE) {
        const struct ms_snap_write *write = body;

        cr_assert_eq(write->offset, end->have_bytes);
        cr_assert_leq(write->offset + payload_bytes, end->size_bytes);
        memcpy(end->bytes + write->offset, payload, payload_bytes);
        end->have_bytes += payload_bytes;
        if (end->first_offset == UINT64_MAX) {
            end->first_offset = write->offset;
        }
    }
    end->request_pending = type != MS_IPC_SNAP_WRITE || !end->hold;
    return MS_OK;
}

static void from_storaged(struct end *end, enum ms_ipc_type type, const void *body,
                          size_t body_bytes, const void *payload, size_t payload_bytes)
{
    struct ms_ipc_message message = {
        .type = type, .payload = payload, .payload_bytes = (uint32_t)payload_bytes};

    memcpy(message.body, body, body_bytes);
    cr_assert_eq(snapshot_exchange_handle(end->exchange, &message), MS_OK);
}

static void send_progress(struct end *end)
{
    const struct ms_snap_progress body = {.transfer = end->transfer,
                                          .offset = end->have_bytes,
                                          .complete = end->have_bytes == end->size_bytes,
                                          .status = end->store_status};

    from_storaged(end, MS_IPC_SNAP_PROGRESS, &body, sizeof(body), NULL, 0);
}

static void respond(struct end *end)
{
    end->request_pending = false;
    if (end->type == MS_IPC_SNAP_OPEN) {
        const struct ms_snap_open *open = (const void *)end->body;
        const struct ms_snap_opened body = {
            .session = open->session, .index = INDEX, .term = 3, .size_bytes = end->size_bytes};
        uint8_t conf[MS_CONF_STATE_BYTES_MAX];
        size_t conf_bytes = fixture_encode_conf(conf);

        from_storaged(end, MS_IPC_SNAP_OPENED, &body, sizeof(body), conf, conf_bytes);
    } else if (end->type == MS_IPC_SNAP_READ) {
        const struct ms_snap_read *read = (const void *)end->body;
        const struct ms_snap_data body = {.session = read->session, .offset = read->offset};

        from_storaged(end, MS_IPC_SNAP_DATA, &body, sizeof(body), end->bytes + read->offset,
                      read->len_bytes);
    } else if (end->type == MS_IPC_SNAP_RECEIVE) {
        const struct ms_snap_receive *receive = (const void *)end->body;

        end->transfer = receive->transfer;
        end->size_bytes = receive->size_bytes;
        end->first_offset = UINT64_MAX;
        if (end->bytes == NULL) {
            end->bytes = calloc(1, receive->size_bytes);
        }
        send_progress(end);
    } else if (end->type == MS_IPC_SNAP_WRITE) {
        send_progress(end);
    }
}

/*
 * Lets each node's snapshot transfer code and fake storaged work until they are idle. Always
 * returns true, so that it can be part of a network_until() condition.
 */
static bool work(void)
{
    for (node_id id = 1; id <= FIXTURE_NODES; id++) {
        struct end *end = &ends[id];

        if (end->exchange == NULL) {
            continue;
        }
        do {
            if (end->request_pending) {
                respond(end);
            }
            cr_assert_eq(snapshot_exchange_pump(end->exchange, ms_clock_now()), MS_OK);
        } while (end->request_pending);
    }
    return true;
}

/* ---- the core ---- */

static void report(void *ctx, node_id peer, bool failed)
{
    struct end *end = ctx;

    cr_assert_neq(peer, RAFT_NONE);
    end->delivered += failed ? 0 : 1;
    end->failed += failed ? 1 : 0;
}

static int step(void *ctx, const struct raft_message *message)
{
    struct end *end = ctx;

    end->stepped = message->snapshot->index;
    return MS_OK;
}

static void basic_status(void *ctx, struct raft_basic_status *out)
{
    const struct end *end = ctx;

    *out = (struct raft_basic_status){.id = end->node->id, .term = 3, .commit = end->commit};
}

static bool has_gone_on(void *ctx, node_id peer, raft_index index)
{
    (void)ctx;
    (void)peer;
    (void)index;
    return false;
}

/* ---- peers ---- */

static struct end *end_of(void *ctx)
{
    return &ends[((const struct fixture_node *)ctx)->id];
}

static int on_offered(void *ctx, peers_transfer transfer, const struct raft_message *message,
                      uint64_t size_bytes)
{
    end_of(ctx)->peers_transfer_id = transfer;
    return snapshot_exchange_offered(end_of(ctx)->exchange, transfer, message, size_bytes);
}

static int on_frame(void *ctx, peers_transfer transfer, const struct peers_snapshot_frame *frame)
{
    end_of(ctx)->peers_transfer_id = transfer;
    end_of(ctx)->status = frame->status;
    return snapshot_exchange_frame(end_of(ctx)->exchange, transfer, frame);
}

static void on_lost(void *ctx, peers_transfer transfer, int status)
{
    end_of(ctx)->lost++;
    end_of(ctx)->status = status;
    snapshot_exchange_lost(end_of(ctx)->exchange, transfer, status);
}

/* ---- setup ---- */

static void start(struct network *network, node_id id)
{
    struct end *end = &ends[id];
    const struct snapshot_exchange_options options = {.alloc = &heap,
                                                      .network = &end->network,
                                                      .calls = {.send = to_storaged,
                                                                .report = report,
                                                                .step = step,
                                                                .basic_status = basic_status,
                                                                .has_caught_up = has_gone_on,
                                                                .ctx = end}};

    end->node = network_node(network, id);
    end->network = peers_network(end->node->peers);
    end->node->events.snapshot_offered = on_offered;
    end->node->events.snapshot_frame = on_frame;
    end->node->events.snapshot_lost = on_lost;
    end->request_pending = false;
    cr_assert_eq(snapshot_exchange_create(&options, &end->exchange), MS_OK);
}

/* Stops a node's raftd. Its storaged keeps the received bytes. */
static void stop(struct network *network, node_id id)
{
    network_stop(network, id);
    snapshot_exchange_destroy(ends[id].exchange);
    ends[id].exchange = NULL;
}

static void restart(struct network *network, node_id id)
{
    network_start(network, id);
    start(network, id);
}

/* Creates two nodes and gives node 1 a snapshot of size_bytes. */
static struct network *prepare(bool has_key, uint64_t size_bytes)
{
    struct network *network = network_create(has_key, 2);
    uint64_t random = test_seed("peer_snapshot");

    memset(ends, 0, sizeof(ends));
    start(network, 1);
    start(network, 2);
    ends[1].size_bytes = size_bytes;
    ends[1].bytes = malloc(size_bytes);
    cr_assert_not_null(ends[1].bytes);
    for (uint64_t i = 0; i < size_bytes; i++) {
        ends[1].bytes[i] = (uint8_t)test_random(&random);
    }
    /*
     * Refresh the event loop's cached time. Otherwise the next connection attempt could time out
     * immediately.
     */
    uv_update_time(&network->loop);
    return network;
}

static void finish(struct network *network)
{
    for (node_id id = 1; id <= FIXTURE_NODES; id++) {
        snapshot_exchange_destroy(ends[id].exchange);
        free(ends[id].bytes);
    }
    network_destroy(network);
}

/* Makes node 1 send its snapshot to node `to`. */
static void offer(node_id to)
{
    struct raft_message message = {.type = RAFT_MSG_SNAP, .from = 1, .to = to, .term = 3};

    while (snapshot_exchange_newest(ends[1].exchange, 1, false, &message.snapshot) != MS_OK) {
        (void)work();
    }
    snapshot_exchange_send(ends[1].exchange, &message, ms_clock_now());
    raft_message_release(&heap, &message);
}

/* Gives node 2 the first len_bytes of the snapshot, as if from an earlier attempt. */
static void preload_receiver(uint64_t len_bytes)
{
    ends[2].bytes = calloc(1, ends[1].size_bytes);
    memcpy(ends[2].bytes, ends[1].bytes, len_bytes);
    ends[2].have_bytes = len_bytes;
}

static void check_arrived(void)
{
    cr_assert_eq(ends[2].stepped, INDEX);
    cr_assert_eq(ends[2].size_bytes, ends[1].size_bytes);
    cr_assert_eq(ends[2].have_bytes, ends[1].size_bytes);
    cr_assert_eq(memcmp(ends[2].bytes, ends[1].bytes, ends[1].size_bytes), 0);
}

/* ---- tests ---- */

static void check_transfer(bool has_key, uint64_t size_bytes)
{
    struct network *network = prepare(has_key, size_bytes);

    offer(2);
    network_until(network, work() && ends[1].delivered == 1);
    check_arrived();
    network_run_ms(network, 50);
    cr_assert_eq(ends[1].lost + ends[2].lost, 0,
                 "a completed transfer must not be reported as lost");
    cr_assert(network_linked(network, 1, 2), "the message connections must be unaffected");
    finish(network);
}

Test(peer_snapshot, arrives_whole)
{
    check_transfer(false, 5 * 1024 * 1024 + 1);
}

Test(peer_snapshot, arrives_whole_with_a_key)
{
    check_transfer(true, 5 * 1024 * 1024 + 1);
}

Test(peer_snapshot, may_be_one_byte)
{
    check_transfer(false, 1);
}

Test(peer_snapshot, resumes_at_the_receivers_offset)
{
    struct network *network = prepare(true, 1000000);

    preload_receiver(999000);
    offer(2);
    network_until(network, work() && ends[1].delivered == 1);
    check_arrived();
    cr_assert_eq(ends[2].first_offset, 999000);
    finish(network);
}

Test(peer_snapshot, sends_no_data_if_the_receiver_has_everything)
{
    struct network *network = prepare(true, 1000);

    preload_receiver(1000);
    offer(2);
    network_until(network, work() && ends[1].delivered == 1);
    check_arrived();
    cr_assert_eq(ends[2].first_offset, UINT64_MAX);
    finish(network);
}

static bool is_sending(void)
{
    return snapshot_exchange_sending(ends[1].exchange) > 0;
}

/*
 * Kills the receiving raftd repeatedly while its storaged keeps the received bytes. A failed
 * transfer is retried, as the Raft core would do.
 */
Test(peer_snapshot, completes_despite_lost_connections)
{
    struct network *network = prepare(true, 20 * 1024 * 1024);
    unsigned kills = 0;

    while (ends[1].delivered == 0) {
        const uint64_t stop_at = ends[2].have_bytes + 3 * 1024 * 1024;

        offer(2);
        network_until(network, work() && (ends[2].have_bytes >= stop_at || !is_sending()));
        if (is_sending()) {
            stop(network, 2);
            network_until(network, work() && !is_sending());
            restart(network, 2);
            kills++;
        }
    }
    cr_assert_gt(kills, 3);
    check_arrived();
    finish(network);
}

Test(peer_snapshot, data_in_flight_is_limited_to_the_window)
{
    struct network *network = prepare(false, 4 * SNAPSHOT_WINDOW_BYTES);

    ends[2].hold = true;
    offer(2);
    network_until(network, work() && ends[2].have_bytes == SNAPSHOT_WINDOW_BYTES);
    network_run_ms(network, 50);
    (void)work();
    cr_assert_eq(ends[2].have_bytes, SNAPSHOT_WINDOW_BYTES);
    cr_assert_eq(ends[1].delivered, 0);
    ends[2].hold = false;
    send_progress(&ends[2]);
    network_until(network, work() && ends[1].delivered == 1);
    check_arrived();
    finish(network);
}

/* Returns true if a node has unsent snapshot data, and no unsent data of any other kind. */
static bool has_only_snapshot_unsent(struct peers *peers)
{
    bool has_snapshot = false;

    MS_QUEUE_FOR_EACH(at, &peers->connections, struct peer_connection, node) {
        if (at->state == PEER_CONNECTION_ADMITTED && peer_bulk_unsent_bytes(at) > 0) {
            if (at->channel != PEER_CHANNEL_SNAPSHOT) {
                return false;
            }
            has_snapshot = true;
        }
    }
    return has_snapshot;
}

Test(peer_snapshot, unsent_snapshot_data_is_not_a_backlog_of_entries)
{
    struct network *network = prepare(false, 4 * SNAPSHOT_WINDOW_BYTES);
    struct peers *sender = network_node(network, 1)->peers;

    offer(2);
    network_until(network, work() && has_only_snapshot_unsent(sender));
    cr_assert_not(peers_poll_transit(sender, 2).has_outgoing_backlog);
    finish(network);
}

Test(peer_snapshot, offer_to_a_non_member_fails)
{
    struct network *network = prepare(false, 1000);

    offer(3);
    cr_assert_eq(ends[1].failed, 1);
    cr_assert_eq(snapshot_exchange_sending(ends[1].exchange), 0);
    finish(network);
}

Test(peer_snapshot, rejection_is_reported_to_the_sender)
{
    struct network *network = prepare(false, 1000);

    ends[2].commit = INDEX; /* The receiver has already committed the snapshot's index. */
    offer(2);
    network_until(network, work() && ends[1].failed == 1);
    cr_assert_eq(ends[1].status, MS_EUNAVAILABLE);
    cr_assert_eq(ends[1].lost, 0);
    finish(network);
}

Test(peer_snapshot, storage_failure_is_reported_to_the_sender)
{
    struct network *network = prepare(false, SNAPSHOT_WINDOW_BYTES / 2);

    ends[2].hold = true;
    offer(2);
    network_until(network, work() && ends[2].have_bytes == ends[1].size_bytes);
    cr_assert_eq(ends[1].delivered, 0, "the transfer must not succeed before the data is stored");
    ends[2].store_status = MS_ENOSPC;
    send_progress(&ends[2]);
    network_until(network, work() && ends[1].failed == 1);
    cr_assert_eq(ends[1].status, MS_ENOSPC);
    finish(network);
}

Test(peer_snapshot, offer_to_a_stopped_node_fails)
{
    struct network *network = prepare(false, 1000);

    stop(network, 2);
    offer(2);
    network_until(network, work() && ends[1].failed == 1);
    cr_assert_eq(ends[1].status, MS_EUNAVAILABLE);
    finish(network);
}

/* Starts a transfer that cannot complete, because the receiver reports no progress. */
static struct network *prepare_endless(void)
{
    struct network *network = prepare(true, 4 * SNAPSHOT_WINDOW_BYTES);

    ends[2].hold = true;
    offer(2);
    network_until(network, work() && ends[2].have_bytes > 0);
    return network;
}

Test(peer_snapshot, sender_abort_is_reported_to_the_receiver)
{
    struct network *network = prepare_endless();
    const struct peers_snapshot_frame late = {.type = PEER_FRAME_END};
    struct peers *peers = ends[1].node->peers;

    peers_snapshot_abort(peers, ends[1].peers_transfer_id);
    network_until(network, ends[2].lost == 1);
    network_run_ms(network, 20);
    cr_assert_eq(ends[1].lost, 0, "no events may follow an abort");
    cr_assert_not(snapshot_exchange_is_receiving(ends[2].exchange));
    /* Calls that use the id of a finished transfer must have no effect. */
    peers_snapshot_put(peers, ends[1].peers_transfer_id, &late);
    peers_snapshot_abort(peers, ends[1].peers_transfer_id);
    finish(network);
}

Test(peer_snapshot, receiver_abort_is_reported_to_the_sender)
{
    struct network *network = prepare_endless();

    peers_snapshot_abort(ends[2].node->peers, ends[2].peers_transfer_id);
    network_until(network, ends[1].failed == 1);
    cr_assert_eq(ends[1].status, MS_EPEER);
    cr_assert_eq(ends[2].lost, 0);
    finish(network);
}

/* Restarting the sender's raftd starts a new transfer. */
Test(peer_snapshot, a_second_offer_replaces_the_first)
{
    struct network *network = prepare_endless();

    stop(network, 1);
    restart(network, 1);
    network_set_members(network, 1, 2);
    network_until(network, work() && ends[2].lost == 1);
    ends[2].hold = false;
    offer(2);
    network_until(network, work() && ends[1].delivered == 1);
    check_arrived();
    finish(network);
}

Test(peer_snapshot, removing_a_member_aborts_its_transfer)
{
    struct network *network = prepare_endless();

    network_set_members(network, 1, 1);
    network_until(network, ends[1].failed == 1 && ends[2].lost == 1);
    cr_assert_eq(ends[1].status, MS_EPEER);
    finish(network);
}

/* Each frame has a valid length and direction, but is invalid in the transfer's current state. */
Test(peer_snapshot, unexpected_frame_ends_the_transfer)
{
    const struct {
        node_id from;
        struct peers_snapshot_frame frame;
    } bad[] = {{1, {.type = PEER_FRAME_DATA, .data = (const uint8_t *)"x", .len_bytes = 1}},
               {1, {.type = PEER_FRAME_END}},
               {2, {.type = PEER_FRAME_ACCEPT}},
               {2, {.type = PEER_FRAME_CONSUMED, .offset = UINT64_MAX}}};

    for (size_t i = 0; i < sizeof(bad) / sizeof(bad[0]); i++) {
        struct network *network = prepare_endless();
        struct end *end = &ends[bad[i].from];

        peers_snapshot_put(end->node->peers, end->peers_transfer_id, &bad[i].frame);
        network_until(network, ends[1].lost == 1 && ends[2].lost == 1);
        cr_assert_eq(ends[1].failed, 1);
        cr_assert_eq(ends[bad[i].from == 1 ? 2 : 1].status, MS_EPROTO);
        finish(network);
    }
}
