/*
 * Test fixture for struct snapshot_exchange, the part of raftd that sends and receives snapshots.
 * The test acts as storaged and as the peers.
 *
 * Everything that the exchange sends is recorded for the test to inspect. The exchange runs only in
 * world_pump. Each test file has one static struct world, because the struct is large.
 */
#ifndef METASTORE_TESTS_UNIT_RAFTD_SNAPSHOT_FIXTURE_H
#define METASTORE_TESTS_UNIT_RAFTD_SNAPSHOT_FIXTURE_H

#include <criterion/criterion.h>
#include <string.h>

#include "common/base/clock.h"
#include "raftd/conf/snapshot_conf.h"
#include "raftd/snapshot/exchange.h"
#include "tests/unit/raftd/conf_fixture.h"
#include "tests/unit/raftd/heap_fixture.h"

#define FILE_BYTES (SNAPSHOT_WINDOW_BYTES + 3 * MS_SNAP_CHUNK_BYTES + 777)
#define SENT_MAX   64
#define PEERS      4

/* A message sent to storaged. */
struct sent {
    enum ms_ipc_type type;
    union {
        struct ms_snap_open open;
        struct ms_snap_read read;
        struct ms_snap_close close;
        struct ms_snap_reverify reverify;
        struct ms_snap_receive receive;
        struct ms_snap_write write;
        struct ms_snap_abandon abandon;
    } body;
    size_t payload_bytes;
};

/* The frames sent to the peer in one transfer. The transfer id is the index in world.transfers. */
struct transfer {
    node_id peer;
    bool aborted;
    bool accepted;
    bool ended;
    bool finished;
    int status;      /* Status in the FINISH frame. */
    uint64_t offset; /* Offset in the ACCEPT frame. */
    uint64_t consumed;
    uint64_t written;
    uint8_t bytes[FILE_BYTES];
};

struct world {
    struct peers_network network;
    uint8_t file[FILE_BYTES]; /* Snapshot contents, used for both directions. */
    struct snapshot_exchange *exchange;
    bool link_up;
    size_t ring_slots; /* Number of further messages that fit in the ring to storaged. */
    size_t sent_count;
    struct sent sent[SENT_MAX];
    uint8_t stored[FILE_BYTES]; /* Data received in SNAP_WRITE messages. */
    size_t transfer_count;
    struct transfer transfers[16];
    int send_status;
    /*
     * Snapshot transfer results reported to the Raft core, per peer. Element 0 counts successes and
     * element 1 counts failures.
     */
    size_t reports[PEERS + 1][2];
    int step_status;
    size_t stepped;
    raft_index stepped_index;
    struct raft_basic_status basic;
    bool caught_up;
    struct ms_instant now;
};

/* ---- exchange callbacks ---- */

/* Records a snapshot offer, or fails with world->send_status. */
static inline int fixture_peer_offer(struct peers *peers, const struct raft_message *message,
                                     uint64_t size_bytes, peers_transfer *out)
{
    struct world *world = (struct world *)peers;

    cr_assert_eq(message->type, RAFT_MSG_SNAP);
    cr_assert_eq(size_bytes, FILE_BYTES);
    cr_assert_not_null(snapshot_conf_of(message->snapshot));
    if (world->send_status != MS_OK) {
        return world->send_status;
    }
    *out = ++world->transfer_count;
    world->transfers[*out].peer = message->to;
    return MS_OK;
}

/* Validates and records a frame sent to the peer. */
static inline void fixture_peer_put(struct peers *peers, peers_transfer transfer,
                                    const struct peers_snapshot_frame *frame)
{
    struct world *world = (struct world *)peers;
    struct transfer *record = &world->transfers[transfer];

    cr_assert(!record->finished && !record->aborted);
    if (frame->type == PEER_FRAME_ACCEPT) {
        cr_assert(!record->accepted);
        record->accepted = true;
        record->offset = frame->offset;
    } else if (frame->type == PEER_FRAME_DATA) {
        cr_assert_eq(frame->offset, record->written);
        cr_assert_leq(record->written + frame->len_bytes, FILE_BYTES);
        memcpy(record->bytes + record->written, frame->data, frame->len_bytes);
        record->written += frame->len_bytes;
    } else if (frame->type == PEER_FRAME_CONSUMED) {
        cr_assert_gt(frame->offset, record->consumed);
        record->consumed = frame->offset;
    } else if (frame->type == PEER_FRAME_END) {
        cr_assert_eq(record->written, FILE_BYTES);
        record->ended = true;
    } else {
        cr_assert_eq(frame->type, PEER_FRAME_FINISH);
        record->finished = true;
        record->status = frame->status;
    }
}

/* Records that a transfer was aborted. */
static inline void fixture_peer_abort(struct peers *peers, peers_transfer transfer)
{
    struct world *world = (struct world *)peers;

    world->transfers[transfer].aborted = true;
}

/* Records a message to storaged. Returns MS_EAGAIN if the simulated link is down or full. */
static inline int fixture_to_storaged(void *ctx, enum ms_ipc_type type, const void *body,
                                      size_t body_bytes, const void *payload, size_t payload_bytes)
{
    struct world *world = ctx;
    struct sent *sent = &world->sent[world->sent_count];

    if (!world->link_up || world->ring_slots == 0) {
        return MS_EAGAIN;
    }
    world->ring_slots--;
    cr_assert_lt(world->sent_count, SENT_MAX);
    cr_assert_leq(body_bytes, sizeof(sent->body));
    *sent = (struct sent){.type = type, .payload_bytes = payload_bytes};
    memcpy(&sent->body, body, body_bytes);
    if (type == MS_IPC_SNAP_WRITE) {
        cr_assert_leq(payload_bytes, MS_SNAP_CHUNK_BYTES);
        cr_assert_leq(sent->body.write.offset + payload_bytes, FILE_BYTES);
        memcpy(world->stored + sent->body.write.offset, payload, payload_bytes);
    }
    world->sent_count++;
    return MS_OK;
}

/* Counts a snapshot transfer result that is reported to the Raft core. */
static inline void fixture_report(void *ctx, node_id peer, bool failed)
{
    struct world *world = ctx;

    world->reports[peer][failed]++;
}

/* Records a MsgSnap that is passed to the Raft core, or fails with world->step_status. */
static inline int fixture_step(void *ctx, const struct raft_message *message)
{
    struct world *world = ctx;

    if (world->step_status == MS_OK) {
        world->stepped++;
        world->stepped_index = message->snapshot->index;
    }
    return world->step_status;
}

/* Returns the Raft core status that the test has set. */
static inline void fixture_basic_status(void *ctx, struct raft_basic_status *out)
{
    const struct world *world = ctx;

    *out = world->basic;
}

/* Returns world->caught_up for every peer. */
static inline bool fixture_has_caught_up(void *ctx, node_id peer, raft_index index)
{
    const struct world *world = ctx;

    (void)peer;
    (void)index;
    return world->caught_up;
}

/* ---- the world ---- */

/* Initializes the fixture with a rate limit for outgoing transfers. 0 means no limit. */
static inline void world_init_limited(struct world *world, uint64_t bytes_per_second)
{
    const struct snapshot_exchange_options options = {
        .alloc = &heap,
        .network = &world->network,
        .bytes_per_second = bytes_per_second,
        .calls = {.send = fixture_to_storaged,
                  .report = fixture_report,
                  .step = fixture_step,
                  .basic_status = fixture_basic_status,
                  .has_caught_up = fixture_has_caught_up,
                  .ctx = world}};

    memset(world, 0, sizeof(*world));
    world->network = (struct peers_network){.snapshot_offer = fixture_peer_offer,
                                            .snapshot_put = fixture_peer_put,
                                            .snapshot_abort = fixture_peer_abort,
                                            .peers = (struct peers *)world};
    world->link_up = true;
    world->ring_slots = SIZE_MAX;
    world->basic = (struct raft_basic_status){.id = 1, .term = 3, .commit = 10};
    world->now.ns = UINT64_C(1000000000);
    for (size_t i = 0; i < FILE_BYTES; i++) {
        world->file[i] = (uint8_t)(i * 31 + i / 251);
    }
    cr_assert_eq(snapshot_exchange_create(&options, &world->exchange), MS_OK);
}

/* Initializes the fixture without a rate limit. */
static inline void world_init(struct world *world)
{
    world_init_limited(world, 0);
}

/* Lets the snapshot_exchange under test send its pending messages to storaged. */
static inline void world_pump(struct world *world)
{
    cr_assert_eq(snapshot_exchange_pump(world->exchange, world->now), MS_OK);
}

/*
 * Delivers a frame from the peer. An invalid frame closes the connection, as in the real transport.
 */
static inline int world_from_peer(struct world *world, peers_transfer transfer,
                                  const struct peers_snapshot_frame *frame)
{
    int rc = snapshot_exchange_frame(world->exchange, transfer, frame);

    if (rc != MS_OK) {
        snapshot_exchange_lost(world->exchange, transfer, rc);
    }
    world_pump(world);
    return rc;
}

/* Removes and returns the oldest message to storaged, asserting its type. */
static inline struct sent world_next_sent(struct world *world, enum ms_ipc_type type)
{
    struct sent sent;

    cr_assert_gt(world->sent_count, 0, "expected %s to be sent", ms_ipc_name(type));
    sent = world->sent[0];
    world->sent_count--;
    memmove(world->sent, world->sent + 1, world->sent_count * sizeof(sent));
    cr_assert_eq(sent.type, type, "%s instead of %s", ms_ipc_name(sent.type), ms_ipc_name(type));
    return sent;
}

/*
 * Delivers a message from storaged to the snapshot_exchange under test. If the message is accepted,
 * also calls world_pump().
 */
static inline int world_from_storaged(struct world *world, enum ms_ipc_type type, const void *body,
                                      size_t body_bytes, const void *payload, size_t payload_bytes)
{
    struct ms_ipc_message message = {
        .type = type, .payload = payload, .payload_bytes = (uint32_t)payload_bytes};
    int rc;

    memcpy(message.body, body, body_bytes);
    rc = snapshot_exchange_handle(world->exchange, &message);
    if (rc == MS_OK) {
        world_pump(world);
    }
    return rc;
}

/* Destroys the fixture's snapshot exchange. */
static inline void world_fini(struct world *world)
{
    snapshot_exchange_destroy(world->exchange);
}

/* Simulates a storaged restart, which discards all unread messages. */
static inline void world_replace_storaged(struct world *world)
{
    snapshot_exchange_link_down(world->exchange);
    world->sent_count = 0;
    world_pump(world);
}

#endif
