/*
 * Tests receiving snapshots from peers and forwarding them to storaged.
 */
#include "raftd/conf/membership.h"
#include "tests/unit/raftd/snapshot/fixture.h"

static struct world world;

/* ---- simulated peers and storaged ---- */

static struct raft_snapshot *incoming_snapshot(raft_index index)
{
    uint8_t conf[MS_CONF_STATE_BYTES_MAX];
    size_t len = fixture_encode_conf(conf);
    struct membership membership;
    struct raft_conf_state core;
    struct raft_buffer *data = NULL;
    struct raft_snapshot *snapshot = NULL;

    cr_assert_eq(membership_decode(&membership, index, conf, len), MS_OK);
    membership_to_core(&membership, &core);
    cr_assert_eq(snapshot_conf_create(&heap, conf, len, &data), MS_OK);
    cr_assert_eq(raft_snapshot_create(&heap, index, 2, &core, data, &snapshot), MS_OK);
    raft_buffer_release(data);
    return snapshot;
}

/* Simulates a leader of the given term that offers to send its snapshot at `index`. */
static peers_transfer offer_sized(node_id from, raft_term term, raft_index index,
                                  uint64_t size_bytes)
{
    struct raft_snapshot *snapshot = incoming_snapshot(index);
    const struct raft_message message = {
        .type = RAFT_MSG_SNAP, .to = 1, .from = from, .term = term, .snapshot = snapshot};
    peers_transfer transfer = ++world.transfer_count;

    world.transfers[transfer].peer = from;
    cr_assert_eq(snapshot_exchange_offered(world.exchange, transfer, &message, size_bytes), MS_OK);
    raft_snapshot_release(snapshot);
    world_pump(&world);
    return transfer;
}

static peers_transfer offer(node_id from, raft_term term, raft_index index)
{
    return offer_sized(from, term, index, FILE_BYTES);
}

static int progress(uint64_t number, uint64_t offset, bool complete)
{
    const struct ms_snap_progress body = {
        .transfer = number, .offset = offset, .complete = complete ? 1 : 0};

    return world_from_storaged(&world, MS_IPC_SNAP_PROGRESS, &body, sizeof(body), NULL, 0);
}

static int send_data(peers_transfer transfer, uint64_t offset, size_t len_bytes)
{
    return world_from_peer(&world, transfer,
                           &(struct peers_snapshot_frame){.type = PEER_FRAME_DATA,
                                                          .offset = offset,
                                                          .data = world.file + offset,
                                                          .len_bytes = len_bytes});
}

static int end(peers_transfer transfer)
{
    return world_from_peer(&world, transfer,
                           &(struct peers_snapshot_frame){.type = PEER_FRAME_END});
}

static bool is_rejected(peers_transfer transfer)
{
    return world.transfers[transfer].finished &&
           world.transfers[transfer].status == MS_EUNAVAILABLE;
}

/* Acknowledges every SNAP_WRITE that was sent. */
static void acknowledge_writes(uint64_t number)
{
    while (world.sent_count > 0) {
        struct sent sent = world_next_sent(&world, MS_IPC_SNAP_WRITE);
        uint64_t end = sent.body.write.offset + sent.payload_bytes;

        cr_assert_eq(sent.body.write.transfer, number);
        cr_assert_eq(progress(number, end, end == FILE_BYTES), MS_OK);
    }
}

static void send_remaining_data(peers_transfer transfer, uint64_t number, uint64_t offset)
{
    while (offset < FILE_BYTES) {
        size_t len = FILE_BYTES - offset < 100000 ? (size_t)(FILE_BYTES - offset) : (size_t)100000;

        cr_assert_eq(send_data(transfer, offset, len), MS_OK);
        acknowledge_writes(number);
        offset += len;
    }
    cr_assert_eq(end(transfer), MS_OK);
}

/* ---- tests ---- */

Test(snapshot_receive, incoming_snapshot_is_stored_and_stepped)
{
    peers_transfer transfer;
    struct sent sent;

    world_init(&world);
    transfer = offer(2, 3, 50);
    sent = world_next_sent(&world, MS_IPC_SNAP_RECEIVE);
    cr_assert_eq(sent.body.receive.index, 50);
    cr_assert_eq(sent.body.receive.size_bytes, FILE_BYTES);
    cr_assert(!world.transfers[transfer].accepted);
    cr_assert_eq(progress(sent.body.receive.transfer, 0, false), MS_OK);
    cr_assert(world.transfers[transfer].accepted);
    send_remaining_data(transfer, sent.body.receive.transfer, 0);
    cr_assert_eq(world.stepped, 1);
    cr_assert_eq(world.stepped_index, 50);
    cr_assert(world.transfers[transfer].finished);
    cr_assert_eq(world.transfers[transfer].status, MS_OK);
    cr_assert_eq(world.transfers[transfer].consumed, FILE_BYTES);
    cr_assert_arr_eq(world.stored, world.file, FILE_BYTES);
    cr_assert(!snapshot_exchange_is_receiving(world.exchange));
    cr_assert_eq(world.sent_count, 0);
    world_fini(&world);
}

Test(snapshot_receive, transfer_resumes_at_end_of_partial_file)
{
    peers_transfer transfer;
    struct sent sent;

    world_init(&world);
    transfer = offer(2, 3, 50);
    sent = world_next_sent(&world, MS_IPC_SNAP_RECEIVE);
    cr_assert_eq(progress(sent.body.receive.transfer, 4096, false), MS_OK);
    cr_assert_eq(world.transfers[transfer].offset, 4096);
    send_remaining_data(transfer, sent.body.receive.transfer, 4096);
    cr_assert_eq(world.stepped, 1);

    transfer = offer(2, 3, 60);
    sent = world_next_sent(&world, MS_IPC_SNAP_RECEIVE);
    cr_assert_eq(progress(sent.body.receive.transfer, FILE_BYTES, true), MS_OK);
    cr_assert_eq(world.transfers[transfer].offset, FILE_BYTES,
                 "storaged already has the whole file");
    cr_assert_eq(end(transfer), MS_OK);
    cr_assert_eq(world.stepped, 2);
    world_fini(&world);
}

Test(snapshot_receive, chunks_are_buffered_while_ring_is_full)
{
    peers_transfer transfer;
    struct sent sent;

    world_init(&world);
    transfer = offer(2, 3, 50);
    sent = world_next_sent(&world, MS_IPC_SNAP_RECEIVE);
    cr_assert_eq(progress(sent.body.receive.transfer, 0, false), MS_OK);
    world.ring_slots = 1;
    cr_assert_eq(send_data(transfer, 0, 1000), MS_OK);
    cr_assert_eq(send_data(transfer, 1000, 1000), MS_OK);
    cr_assert_eq(world.sent_count, 1);
    cr_assert_eq(world.transfers[transfer].consumed, 0);
    world.ring_slots = SIZE_MAX;
    acknowledge_writes(sent.body.receive.transfer);
    cr_assert_eq(world.transfers[transfer].consumed, 2000);
    world_fini(&world);
}

/* Starts an incoming transfer at offset 0. */
static peers_transfer begin(void)
{
    peers_transfer transfer = offer(2, 3, 50);

    cr_assert_eq(
        progress(world_next_sent(&world, MS_IPC_SNAP_RECEIVE).body.receive.transfer, 0, false),
        MS_OK);
    return transfer;
}

Test(snapshot_receive, out_of_window_data_is_protocol_error)
{
    peers_transfer transfer;
    uint64_t number;
    struct peers_snapshot_frame chunk = {
        .type = PEER_FRAME_DATA, .data = world.file, .len_bytes = MS_SNAP_CHUNK_BYTES};

    world_init(&world);
    transfer = begin();
    cr_assert_eq(send_data(transfer, 5, 10), MS_EPROTO, "a gap");
    (void)world_next_sent(&world, MS_IPC_SNAP_ABANDON);
    transfer = begin();
    cr_assert_eq(end(transfer), MS_EPROTO, "END before any data");
    (void)world_next_sent(&world, MS_IPC_SNAP_ABANDON);

    transfer = offer_sized(2, 3, 50, 2 * MS_SNAP_WINDOW_BYTES);
    number = world_next_sent(&world, MS_IPC_SNAP_RECEIVE).body.receive.transfer;
    cr_assert_eq(progress(number, 0, false), MS_OK);
    /*
     * raftd must accept exactly as much as storaged can buffer. The chunks stay queued, because
     * nothing is passed on to storaged.
     */
    for (; chunk.offset < MS_SNAP_WINDOW_BYTES; chunk.offset += chunk.len_bytes) {
        cr_assert_eq(snapshot_exchange_frame(world.exchange, transfer, &chunk), MS_OK);
    }
    chunk.len_bytes = 1;
    cr_assert_eq(world_from_peer(&world, transfer, &chunk), MS_EPROTO, "the window is full");
    world.sent_count = 0;

    transfer = offer(2, 3, 50);
    number = world_next_sent(&world, MS_IPC_SNAP_RECEIVE).body.receive.transfer;
    cr_assert_eq(progress(number, FILE_BYTES - 10, false), MS_OK);
    cr_assert_eq(send_data(transfer, FILE_BYTES - 10, 11), MS_EPROTO, "beyond the size");
    world_fini(&world);
}

Test(snapshot_receive, lost_peer_abandons_the_transfer)
{
    peers_transfer transfer;
    uint64_t number;

    world_init(&world);
    transfer = offer(2, 3, 50);
    number = world_next_sent(&world, MS_IPC_SNAP_RECEIVE).body.receive.transfer;
    cr_assert_eq(progress(number, 0, false), MS_OK);
    cr_assert_eq(send_data(transfer, 0, 1000), MS_OK);
    (void)world_next_sent(&world, MS_IPC_SNAP_WRITE);
    snapshot_exchange_lost(world.exchange, transfer, MS_EPEER);
    world_pump(&world);
    cr_assert_eq(world_next_sent(&world, MS_IPC_SNAP_ABANDON).body.abandon.transfer, number);
    cr_assert_eq(progress(number, 1000, false), MS_OK, "late progress must be ignored");
    cr_assert(!snapshot_exchange_is_receiving(world.exchange));
    world_fini(&world);
}

Test(snapshot_receive, newer_leader_replaces_and_older_is_rejected)
{
    peers_transfer first;
    peers_transfer second;
    peers_transfer third;

    world_init(&world);
    first = offer(2, 3, 50);
    second = offer(3, 4, 55);
    cr_assert(is_rejected(first));
    cr_assert(!is_rejected(second));
    third = offer(2, 3, 50);
    cr_assert(is_rejected(third));
    third = offer(4, 2, 50);
    cr_assert(is_rejected(third), "the offer is from an earlier term");
    world_fini(&world);
}

Test(snapshot_receive, snapshot_that_is_not_needed_is_stepped_without_its_bytes)
{
    peers_transfer transfer;

    world_init(&world);
    transfer = offer(2, 3, 10);
    cr_assert(is_rejected(transfer));
    cr_assert_eq(world.stepped, 1, "the core must get the MsgSnap so that it can respond");
    cr_assert_eq(world.sent_count, 0);
    world_fini(&world);
}

Test(snapshot_receive, snapshot_with_invalid_configuration_is_rejected)
{
    struct raft_snapshot *snapshot;
    struct raft_message message = {.type = RAFT_MSG_SNAP, .to = 1, .from = 2, .term = 3};
    const struct raft_conf_state other = {.voters = {.count = 2, .ids = {1, 2}}};

    world_init(&world);
    snapshot = incoming_snapshot(50);
    snapshot->conf = other;
    message.snapshot = snapshot;
    cr_assert_eq(snapshot_exchange_offered(world.exchange, 1, &message, FILE_BYTES), MS_OK);
    cr_assert(is_rejected(1));
    raft_buffer_release(snapshot->data);
    snapshot->data = NULL;
    cr_assert_eq(snapshot_exchange_offered(world.exchange, 2, &message, FILE_BYTES), MS_OK);
    cr_assert(is_rejected(2));
    raft_snapshot_release(snapshot);
    world_fini(&world);
}

Test(snapshot_receive, storaged_error_ends_transfer)
{
    struct ms_snap_progress body = {.status = MS_ENOSPC};
    peers_transfer transfer;

    world_init(&world);
    transfer = offer(2, 3, 50);
    body.transfer = world_next_sent(&world, MS_IPC_SNAP_RECEIVE).body.receive.transfer;
    cr_assert_eq(world_from_storaged(&world, MS_IPC_SNAP_PROGRESS, &body, sizeof(body), NULL, 0),
                 MS_OK);
    cr_assert_eq(world.transfers[transfer].status, MS_ENOSPC, "the sender must receive the error");
    transfer = offer(2, 3, 50);
    body.transfer = world_next_sent(&world, MS_IPC_SNAP_RECEIVE).body.receive.transfer;
    cr_assert_eq(progress(body.transfer, 0, false), MS_OK);
    body.status = MS_ECORRUPT;
    cr_assert_eq(world_from_storaged(&world, MS_IPC_SNAP_PROGRESS, &body, sizeof(body), NULL, 0),
                 MS_OK);
    cr_assert(world.transfers[transfer].finished);
    cr_assert_eq(world.transfers[transfer].status, MS_ECORRUPT);
    cr_assert(!snapshot_exchange_is_receiving(world.exchange));
    world_fini(&world);
}

Test(snapshot_receive, unacknowledged_chunks_are_resent_after_storaged_restart)
{
    peers_transfer transfer;
    uint64_t number;

    world_init(&world);
    transfer = offer(2, 3, 50);
    number = world_next_sent(&world, MS_IPC_SNAP_RECEIVE).body.receive.transfer;
    cr_assert_eq(progress(number, 0, false), MS_OK);
    cr_assert_eq(send_data(transfer, 0, 1000), MS_OK);
    acknowledge_writes(number);
    cr_assert_eq(send_data(transfer, 1000, 1000), MS_OK);
    cr_assert_eq(send_data(transfer, 2000, 1000), MS_OK);
    memset(world.stored + 1000, 0, 2000);
    world_replace_storaged(&world);
    number = world_next_sent(&world, MS_IPC_SNAP_RECEIVE).body.receive.transfer;
    cr_assert_eq(send_data(transfer, 3000, 1000), MS_OK);
    cr_assert_eq(world.sent_count, 0, "the resume offset is not known yet");
    cr_assert_eq(progress(number, 1500, false), MS_OK);
    cr_assert_eq(world.transfers[transfer].consumed, 1500);
    acknowledge_writes(number);
    cr_assert_eq(world.transfers[transfer].consumed, 4000);
    send_remaining_data(transfer, number, 4000);
    cr_assert_eq(world.stepped, 1);
    cr_assert_arr_eq(world.stored + 1500, world.file + 1500, FILE_BYTES - 1500);
    world_fini(&world);
}

Test(snapshot_receive, loss_of_acknowledged_data_aborts_transfer)
{
    peers_transfer transfer;
    uint64_t number;

    world_init(&world);
    transfer = offer(2, 3, 50);
    number = world_next_sent(&world, MS_IPC_SNAP_RECEIVE).body.receive.transfer;
    cr_assert_eq(progress(number, 0, false), MS_OK);
    cr_assert_eq(send_data(transfer, 0, 1000), MS_OK);
    acknowledge_writes(number);
    world_replace_storaged(&world);
    number = world_next_sent(&world, MS_IPC_SNAP_RECEIVE).body.receive.transfer;
    cr_assert_eq(progress(number, 10, false), MS_OK);
    cr_assert(is_rejected(transfer));
    world_fini(&world);
}

Test(snapshot_receive, step_is_retried_after_enomem)
{
    peers_transfer transfer;
    uint64_t number;

    world_init(&world);
    world.step_status = MS_ENOMEM;
    transfer = offer(2, 3, 50);
    number = world_next_sent(&world, MS_IPC_SNAP_RECEIVE).body.receive.transfer;
    cr_assert_eq(progress(number, 0, false), MS_OK);
    send_remaining_data(transfer, number, 0);
    cr_assert(!world.transfers[transfer].finished);
    world.step_status = MS_OK;
    world_pump(&world);
    cr_assert(world.transfers[transfer].finished);
    cr_assert_eq(world.stepped, 1);
    world_fini(&world);
}

Test(snapshot_receive, progress_beyond_what_was_sent_is_reported)
{
    peers_transfer transfer;
    uint64_t number;

    world_init(&world);
    transfer = offer(2, 3, 50);
    number = world_next_sent(&world, MS_IPC_SNAP_RECEIVE).body.receive.transfer;
    cr_assert_eq(progress(number, FILE_BYTES + 1, false), MS_EPROTO);
    cr_assert_eq(progress(number, 0, true), MS_EPROTO);
    cr_assert_eq(progress(number, 0, false), MS_OK);
    cr_assert_eq(send_data(transfer, 0, 1000), MS_OK);
    cr_assert_eq(progress(number, 1001, false), MS_EPROTO);
    cr_assert_eq(progress(number, 1000, false), MS_OK);
    cr_assert_eq(progress(number, 999, false), MS_EPROTO);
    world_fini(&world);
}
