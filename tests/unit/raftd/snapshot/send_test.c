/*
 * Tests reading snapshots from storaged and sending them to peers.
 */
#include "tests/support/seed.h"
#include "tests/unit/raftd/snapshot/fixture.h"

/* ---- simulated storaged and peers ---- */

static int opened(struct world *world, uint64_t session, raft_index index, int status)
{
    uint8_t conf[MS_CONF_STATE_BYTES_MAX];
    size_t len = fixture_encode_conf(conf);
    const struct ms_snap_opened body = {
        .session = session, .index = index, .term = 2, .size_bytes = FILE_BYTES, .status = status};

    return world_from_storaged(world, MS_IPC_SNAP_OPENED, &body, sizeof(body), conf, len);
}

/* Asks storaged to open the snapshot at `index` for reading, and returns the snapshot. */
static struct raft_snapshot *open_snapshot(struct world *world, raft_index index)
{
    struct raft_snapshot *snapshot = NULL;

    cr_assert_eq(snapshot_exchange_newest(world->exchange, 1, false, &snapshot), MS_EAGAIN);
    world_pump(world);
    cr_assert_eq(
        opened(world, world_next_sent(world, MS_IPC_SNAP_OPEN).body.open.session, index, MS_OK),
        MS_OK);
    cr_assert_eq(snapshot_exchange_newest(world->exchange, 1, false, &snapshot), MS_OK);
    cr_assert_eq(snapshot->index, index);
    return snapshot;
}

static peers_transfer send_to(struct world *world, node_id peer, struct raft_snapshot *snapshot)
{
    const struct raft_message message = {
        .type = RAFT_MSG_SNAP, .to = peer, .from = 1, .term = 3, .snapshot = snapshot};

    snapshot_exchange_send(world->exchange, &message, world->now);
    return world->transfer_count;
}

/* Delivers an ACCEPT or CONSUMED frame with the given offset from the peer. */
static int peer_sends(struct world *world, peers_transfer transfer, enum peer_frame_type type,
                      uint64_t offset)
{
    return world_from_peer(world, transfer,
                           &(struct peers_snapshot_frame){.type = type, .offset = offset});
}

static void accept_from(struct world *world, peers_transfer transfer, uint64_t offset)
{
    memcpy(world->transfers[transfer].bytes, world->file, offset);
    world->transfers[transfer].written = offset;
    cr_assert_eq(peer_sends(world, transfer, PEER_FRAME_ACCEPT, offset), MS_OK);
}

static int finish(struct world *world, peers_transfer transfer, int status)
{
    return world_from_peer(
        world, transfer,
        &(struct peers_snapshot_frame){.type = PEER_FRAME_FINISH, .status = status});
}

static int serve_read(struct world *world, const struct sent *sent)
{
    const struct ms_snap_data body = {.session = sent->body.read.session,
                                      .offset = sent->body.read.offset};

    cr_assert_leq(body.offset + sent->body.read.len_bytes, FILE_BYTES);
    return world_from_storaged(world, MS_IPC_SNAP_DATA, &body, sizeof(body),
                               world->file + body.offset, sent->body.read.len_bytes);
}

static void serve_reads(struct world *world)
{
    while (world->sent_count > 0) {
        struct sent sent = world_next_sent(world, MS_IPC_SNAP_READ);

        cr_assert_eq(serve_read(world, &sent), MS_OK);
    }
}

/* Sends the rest of the transfer's data. The peer acknowledges the data as it arrives. */
static void send_rest(struct world *world, peers_transfer transfer)
{
    const struct transfer *record = &world->transfers[transfer];

    while (record->written < FILE_BYTES) {
        const uint64_t before = record->written;

        serve_reads(world);
        cr_assert_gt(record->written, before);
        cr_assert_eq(peer_sends(world, transfer, PEER_FRAME_CONSUMED, record->written), MS_OK);
    }
    cr_assert(record->ended);
    cr_assert_arr_eq(record->bytes, world->file, FILE_BYTES);
}

static void tick_ms(struct world *world, uint64_t ms)
{
    world->now = ms_clock_add_ms(world->now, ms);
    snapshot_exchange_tick(world->exchange, world->now);
    world_pump(world);
}

/* Runs two transfers until one has sent all its data. Returns the elapsed milliseconds. */
static uint64_t send_both_ms(struct world *world, peers_transfer a, peers_transfer b)
{
    const struct ms_instant begin = world->now;

    for (;;) {
        int wait_ms;

        serve_reads(world);
        if (world->transfers[a].ended || world->transfers[b].ended) {
            return ms_clock_elapsed_ms(begin, world->now);
        }
        (void)peer_sends(world, a, PEER_FRAME_CONSUMED, world->transfers[a].written);
        (void)peer_sends(world, b, PEER_FRAME_CONSUMED, world->transfers[b].written);
        wait_ms = snapshot_exchange_wait_ms(world->exchange, world->now);
        cr_assert_gt(wait_ms, 0, "only the rate limit should block the transfers");
        world->now = ms_clock_add_ms(world->now, (uint64_t)wait_ms);
        world_pump(world);
        cr_assert_gt(world->sent_count, 0, "a read must be sent after the wait");
    }
}

/* ---- tests ---- */

static struct world world;

Test(snapshot_send, snapshot_is_opened_sent_and_closed)
{
    struct raft_snapshot *snapshot;
    peers_transfer transfer;

    world_init(&world);
    snapshot = open_snapshot(&world, 20);
    cr_assert_eq(snapshot->conf.voters.count, 1);
    cr_assert_eq(snapshot->conf.learners.ids[0], 2);
    transfer = send_to(&world, 2, snapshot);
    cr_assert_eq(snapshot_exchange_sending(world.exchange), 1);
    accept_from(&world, transfer, 0);
    send_rest(&world, transfer);
    cr_assert_eq(finish(&world, transfer, MS_OK), MS_OK);
    cr_assert_eq(world.reports[2][0], 1);
    cr_assert_eq(world.reports[2][1], 0);
    cr_assert_eq(snapshot_exchange_sending(world.exchange), 0);

    /*
     * The snapshot must stay open in storaged while the peer installs it. The peer will need the
     * log entries that follow the snapshot, and storaged retains them while the snapshot is open.
     */
    tick_ms(&world, 10000);
    cr_assert_eq(world.sent_count, 0);
    world.caught_up = true;
    tick_ms(&world, 100);
    tick_ms(&world, 9000);
    cr_assert_eq(world_next_sent(&world, MS_IPC_SNAP_CLOSE).body.close.session, 1);
    raft_snapshot_release(snapshot);
    world_fini(&world);
}

Test(snapshot_send, a_checkpoint_goes_only_where_it_is_allowed_and_outlasts_an_interruption)
{
    struct raft_snapshot *checkpoint = NULL;
    struct raft_snapshot *regular;
    peers_transfer transfer;
    struct sent sent;

    world_init(&world);
    cr_assert_eq(snapshot_exchange_newest(world.exchange, 1, true, &checkpoint), MS_EAGAIN);
    world_pump(&world);
    sent = world_next_sent(&world, MS_IPC_SNAP_OPEN);
    cr_assert_eq(sent.body.open.allows_checkpoint, 1);
    cr_assert_eq(opened(&world, sent.body.open.session, 20, MS_OK), MS_OK);
    regular = open_snapshot(&world, 20);
    cr_assert_eq(snapshot_exchange_newest(world.exchange, 1, true, &checkpoint), MS_OK);
    cr_assert_neq(checkpoint, regular);

    transfer = send_to(&world, 2, checkpoint);
    accept_from(&world, transfer, 0);
    send_rest(&world, transfer);
    snapshot_exchange_lost(world.exchange, transfer, MS_EIO);
    tick_ms(&world, 100);
    tick_ms(&world, 50000);
    cr_assert_neq(world_next_sent(&world, MS_IPC_SNAP_CLOSE).body.close.session,
                  sent.body.open.session);
    cr_assert_eq(world.sent_count, 0);
    tick_ms(&world, 20000);
    cr_assert_eq(world_next_sent(&world, MS_IPC_SNAP_CLOSE).body.close.session,
                 sent.body.open.session);
    raft_snapshot_release(checkpoint);
    raft_snapshot_release(regular);
    world_fini(&world);
}

Test(snapshot_send, install_timeout_starts_at_delivery_and_grows_with_the_size)
{
    struct raft_snapshot *snapshot;
    peers_transfer transfer;

    world_init(&world);
    snapshot = open_snapshot(&world, 20);
    transfer = send_to(&world, 2, snapshot);
    accept_from(&world, transfer, 0);
    send_rest(&world, transfer);
    tick_ms(&world, 600000); /* The transfer takes much longer than the install timeout. */
    cr_assert_eq(finish(&world, transfer, MS_OK), MS_OK);

    tick_ms(&world, 100);
    tick_ms(&world, 119000);
    cr_assert_eq(world.sent_count, 0, "the session must stay open during the installation");
    tick_ms(&world, FILE_BYTES / 1000);
    tick_ms(&world, 9000);
    cr_assert_eq(world.sent_count, 0, "a large snapshot must get more time");
    tick_ms(&world, 9000);
    cr_assert_eq(world_next_sent(&world, MS_IPC_SNAP_CLOSE).body.close.session, 1);
    raft_snapshot_release(snapshot);
    world_fini(&world);
}

Test(snapshot_send, transfer_starts_at_requested_offset)
{
    uint64_t seed = test_seed("starts_at_requested_offset");

    world_init(&world);
    for (int round = 0; round < 20; round++) {
        struct raft_snapshot *snapshot = NULL;
        const uint64_t offset = round == 0 ? FILE_BYTES : test_random_below(&seed, FILE_BYTES);
        peers_transfer transfer;

        if (snapshot_exchange_newest(world.exchange, 1, false, &snapshot) != MS_OK) {
            snapshot = open_snapshot(&world, 20);
        }
        world.transfer_count = 0;
        memset(world.transfers, 0, sizeof(world.transfers));
        transfer = send_to(&world, 2, snapshot);
        accept_from(&world, transfer, offset);
        send_rest(&world, transfer);
        cr_assert(world.transfers[transfer].ended);
        cr_assert_eq(finish(&world, transfer, MS_OK), MS_OK);
        raft_snapshot_release(snapshot);
    }
    world_fini(&world);
}

Test(snapshot_send, data_in_flight_is_limited_by_window)
{
    struct raft_snapshot *snapshot;
    peers_transfer transfer;

    world_init(&world);
    snapshot = open_snapshot(&world, 20);
    transfer = send_to(&world, 2, snapshot);
    world_pump(&world);
    cr_assert_eq(world.sent_count, 0, "no read is expected before ACCEPT");
    accept_from(&world, transfer, 0);
    cr_assert_eq(world.sent_count, 1, "only one chunk is read at a time");
    serve_reads(&world);
    cr_assert_eq(world.transfers[transfer].written, SNAPSHOT_WINDOW_BYTES);
    cr_assert_eq(peer_sends(&world, transfer, PEER_FRAME_CONSUMED, MS_SNAP_CHUNK_BYTES - 1), MS_OK);
    cr_assert_eq(world.sent_count, 0, "a whole chunk does not fit in the window");
    cr_assert_eq(peer_sends(&world, transfer, PEER_FRAME_CONSUMED, MS_SNAP_CHUNK_BYTES), MS_OK);
    cr_assert_eq(world_next_sent(&world, MS_IPC_SNAP_READ).body.read.offset, SNAPSHOT_WINDOW_BYTES);
    raft_snapshot_release(snapshot);
    world_fini(&world);
}

Test(snapshot_send, window_grows_with_the_window_of_the_connection)
{
    const struct peers_snapshot_frame consumed = {
        .type = PEER_FRAME_CONSUMED, .offset = 1, .window_bytes = SNAPSHOT_WINDOW_BYTES};
    struct raft_snapshot *snapshot;
    peers_transfer transfer;

    world_init(&world);
    snapshot = open_snapshot(&world, 20);
    transfer = send_to(&world, 2, snapshot);
    accept_from(&world, transfer, 0);
    serve_reads(&world);
    cr_assert_eq(snapshot_exchange_frame(world.exchange, transfer, &consumed), MS_OK);
    world_pump(&world);
    serve_reads(&world);
    cr_assert_eq(world.transfers[transfer].written, FILE_BYTES);
    raft_snapshot_release(snapshot);
    world_fini(&world);
}

Test(snapshot_send, transfers_share_the_rate_limit)
{
    const uint64_t rate = UINT64_C(4) << 20;
    const uint64_t full_ms = 2 * FILE_BYTES * UINT64_C(1000) / rate;
    struct raft_snapshot *snapshot;
    peers_transfer to_2;
    peers_transfer to_3;
    uint64_t took_ms;

    world_init_limited(&world, rate);
    snapshot = open_snapshot(&world, 20);
    cr_assert_eq(snapshot_exchange_wait_ms(world.exchange, world.now), -1);
    to_2 = send_to(&world, 2, snapshot);
    to_3 = send_to(&world, 3, snapshot);
    accept_from(&world, to_2, 0);
    accept_from(&world, to_3, 0);
    took_ms = send_both_ms(&world, to_2, to_3);
    /*
     * The transfer can finish slightly early, because the rate limit does not delay the initial
     * burst or the last chunks.
     */
    cr_assert_geq(took_ms, full_ms - 150);
    cr_assert_leq(took_ms, full_ms);
    cr_assert_geq(world.transfers[to_2].written + MS_SNAP_CHUNK_BYTES, FILE_BYTES);
    cr_assert_geq(world.transfers[to_3].written + MS_SNAP_CHUNK_BYTES, FILE_BYTES);
    raft_snapshot_release(snapshot);
    world_fini(&world);
}

Test(snapshot_send, no_rate_limit_timer_while_storaged_is_down)
{
    struct raft_snapshot *snapshot;
    peers_transfer transfer;

    world_init_limited(&world, 1);
    snapshot = open_snapshot(&world, 20);
    transfer = send_to(&world, 2, snapshot);
    accept_from(&world, transfer, 0);
    serve_reads(&world);
    cr_assert_eq(world.transfers[transfer].written, MS_SNAP_CHUNK_BYTES);
    cr_assert_gt(snapshot_exchange_wait_ms(world.exchange, world.now), 0);
    snapshot_exchange_link_down(world.exchange);
    cr_assert_eq(snapshot_exchange_wait_ms(world.exchange, world.now), -1);
    raft_snapshot_release(snapshot);
    world_fini(&world);
}

Test(snapshot_send, invalid_frame_ends_transfer)
{
    const struct peers_snapshot_frame bad[] = {
        {.type = PEER_FRAME_ACCEPT, .offset = FILE_BYTES + 1},
        {.type = PEER_FRAME_CONSUMED, .offset = 1},
        {.type = PEER_FRAME_FINISH, .status = MS_OK},
        {.type = PEER_FRAME_FINISH, .status = 1},
        {.type = PEER_FRAME_DATA, .len_bytes = 1, .data = (const uint8_t *)"x"}};
    struct raft_snapshot *snapshot;

    world_init(&world);
    snapshot = open_snapshot(&world, 20);
    for (size_t i = 0; i < sizeof(bad) / sizeof(bad[0]); i++) {
        peers_transfer transfer = send_to(&world, 2, snapshot);

        cr_assert_eq(world_from_peer(&world, transfer, &bad[i]), MS_EPROTO, "%zu", i);
        cr_assert_eq(snapshot_exchange_sending(world.exchange), 0);
        cr_assert_eq(peer_sends(&world, transfer, PEER_FRAME_CONSUMED, 0), MS_EPROTO,
                     "the transfer has ended");
    }
    {
        peers_transfer transfer = send_to(&world, 2, snapshot);

        accept_from(&world, transfer, 1000);
        cr_assert_eq(peer_sends(&world, transfer, PEER_FRAME_ACCEPT, 1000), MS_EPROTO, "twice");
    }
    raft_snapshot_release(snapshot);
    world_fini(&world);
}

Test(snapshot_send, peers_share_a_session)
{
    struct raft_snapshot *snapshot;
    peers_transfer to_2;
    peers_transfer to_3;

    world_init(&world);
    snapshot = open_snapshot(&world, 20);
    to_2 = send_to(&world, 2, snapshot);
    to_3 = send_to(&world, 3, snapshot);
    accept_from(&world, to_2, 500);
    accept_from(&world, to_3, 500);
    serve_reads(&world);
    cr_assert_eq(world.transfers[to_2].written, 500 + SNAPSHOT_WINDOW_BYTES);
    cr_assert_eq(world.transfers[to_3].written, 500 + SNAPSHOT_WINDOW_BYTES);
    (void)peer_sends(&world, to_2, PEER_FRAME_CONSUMED, world.transfers[to_2].written);
    send_rest(&world, to_2);
    (void)peer_sends(&world, to_3, PEER_FRAME_CONSUMED, world.transfers[to_3].written);
    send_rest(&world, to_3);
    cr_assert_eq(finish(&world, to_2, MS_OK), MS_OK);
    world.caught_up = true;
    tick_ms(&world, 100);
    tick_ms(&world, 9000);
    cr_assert_eq(world.sent_count, 0, "member 3 still uses it");
    raft_snapshot_release(snapshot);
    world_fini(&world);
}

Test(snapshot_send, snapshot_must_be_contiguous_with_log)
{
    struct raft_snapshot *snapshot;
    struct raft_snapshot *newer = NULL;
    struct sent sent;

    world_init(&world);
    snapshot = open_snapshot(&world, 20);
    cr_assert_eq(snapshot_exchange_newest(world.exchange, 21, false, &newer), MS_OK);
    raft_snapshot_release(newer);
    (void)send_to(&world, 2, snapshot);
    cr_assert_eq(snapshot_exchange_newest(world.exchange, 22, false, &newer), MS_EAGAIN);
    world_pump(&world);
    sent = world_next_sent(&world, MS_IPC_SNAP_OPEN);
    cr_assert_eq(sent.body.open.min_index, 21);
    cr_assert_eq(opened(&world, sent.body.open.session, 40, MS_OK), MS_OK);
    cr_assert_eq(snapshot_exchange_newest(world.exchange, 22, false, &newer), MS_OK);
    cr_assert_eq(newer->index, 40);
    raft_snapshot_release(newer);
    raft_snapshot_release(snapshot);
    world_fini(&world);
}

Test(snapshot_send, unused_stale_session_is_replaced)
{
    struct raft_snapshot *snapshot;

    world_init(&world);
    snapshot = open_snapshot(&world, 20);
    raft_snapshot_release(snapshot);
    cr_assert_eq(snapshot_exchange_newest(world.exchange, 30, false, &snapshot), MS_EAGAIN);
    world_pump(&world);
    (void)world_next_sent(&world, MS_IPC_SNAP_CLOSE);
    cr_assert_eq(world_next_sent(&world, MS_IPC_SNAP_OPEN).body.open.session, 2);
    world_fini(&world);
}

Test(snapshot_send, failed_open_is_retried)
{
    struct raft_snapshot *snapshot = NULL;

    world_init(&world);
    cr_assert_eq(snapshot_exchange_newest(world.exchange, 1, false, &snapshot), MS_EAGAIN);
    cr_assert_eq(snapshot_exchange_newest(world.exchange, 1, false, &snapshot), MS_EAGAIN);
    world_pump(&world);
    cr_assert_eq(world.sent_count, 1, "asked once");
    cr_assert_eq(
        opened(&world, world_next_sent(&world, MS_IPC_SNAP_OPEN).body.open.session, 0, MS_ENOENT),
        MS_OK);
    cr_assert_eq(snapshot_exchange_newest(world.exchange, 1, false, &snapshot), MS_EAGAIN);
    world_pump(&world);
    cr_assert_eq(world_next_sent(&world, MS_IPC_SNAP_OPEN).body.open.session, 2);
    world_fini(&world);
}

Test(snapshot_send, full_ring_loses_nothing)
{
    struct raft_snapshot *snapshot;
    peers_transfer transfer;

    world_init(&world);
    snapshot = open_snapshot(&world, 20);
    transfer = send_to(&world, 2, snapshot);
    world.ring_slots = 0;
    accept_from(&world, transfer, 0);
    cr_assert_eq(world.sent_count, 0);
    world.ring_slots = SIZE_MAX;
    world_pump(&world);
    send_rest(&world, transfer);
    raft_snapshot_release(snapshot);
    world_fini(&world);
}

Test(snapshot_send, failed_transfer_is_reported_and_can_be_retried)
{
    struct raft_snapshot *snapshot;
    peers_transfer transfer;

    world_init(&world);
    snapshot = open_snapshot(&world, 20);
    transfer = send_to(&world, 2, snapshot);
    accept_from(&world, transfer, 0);
    serve_reads(&world);
    snapshot_exchange_lost(world.exchange, transfer, MS_EPEER);
    cr_assert_eq(world.reports[2][1], 1);
    tick_ms(&world, 100);
    tick_ms(&world, 1000);
    cr_assert_eq(world.sent_count, 0, "the session must stay open for a retry");
    transfer = send_to(&world, 2, snapshot);
    accept_from(&world, transfer, 0);
    send_rest(&world, transfer);

    world.send_status = MS_EPEER;
    (void)send_to(&world, 3, snapshot);
    cr_assert_eq(world.reports[3][1], 1);
    raft_snapshot_release(snapshot);
    world_fini(&world);
}

/*
 * The Raft core resends a snapshot as soon as it learns that a transfer failed. To slow down these
 * retries, raftd delays reporting the failure to the core. The delay grows with each failure.
 */
Test(snapshot_send, repeated_rejections_back_off)
{
    struct raft_snapshot *snapshot;
    uint64_t waited_ms = 0;

    world_init(&world);
    snapshot = open_snapshot(&world, 20);
    for (size_t i = 1; i <= 8; i++) {
        peers_transfer transfer = send_to(&world, 2, snapshot);
        uint64_t ms = 0;

        (void)finish(&world, transfer, MS_ENOSPC);
        for (; world.reports[2][1] < i; ms += 100) {
            cr_assert_lt(ms, 6000, "the failure was never reported");
            tick_ms(&world, 100);
        }
        cr_assert_geq(ms, waited_ms, "%ju after %ju ms in attempt %zu", (uintmax_t)ms,
                      (uintmax_t)waited_ms, i);
        waited_ms = ms;
    }
    cr_assert_geq(waited_ms, 5000);
    cr_assert_leq(waited_ms, 5100);
    raft_snapshot_release(snapshot);
    world_fini(&world);
}

/*
 * A delayed failure report belongs to the previous transfer and must not be delivered for the new
 * transfer.
 */
Test(snapshot_send, delayed_failure_is_canceled_by_next_transfer)
{
    struct raft_snapshot *snapshot;
    peers_transfer transfer;

    world_init(&world);
    snapshot = open_snapshot(&world, 20);
    for (size_t i = 0; i < 2; i++) {
        transfer = send_to(&world, 2, snapshot);
        (void)finish(&world, transfer, MS_ENOSPC);
    }
    cr_assert_eq(world.reports[2][1], 1);
    (void)send_to(&world, 2, snapshot);
    tick_ms(&world, 1000);
    cr_assert_eq(world.reports[2][1], 1);
    raft_snapshot_release(snapshot);
    world_fini(&world);
}

Test(snapshot_send, second_send_replaces_the_first)
{
    struct raft_snapshot *snapshot;
    peers_transfer first;
    peers_transfer second;

    world_init(&world);
    snapshot = open_snapshot(&world, 20);
    first = send_to(&world, 2, snapshot);
    accept_from(&world, first, 0);
    second = send_to(&world, 2, snapshot);
    cr_assert(world.transfers[first].aborted);
    serve_reads(&world);
    cr_assert_eq(world.transfers[first].written, 0);
    accept_from(&world, second, 0);
    send_rest(&world, second);
    raft_snapshot_release(snapshot);
    world_fini(&world);
}

Test(snapshot_send, read_error_fails_the_transfer)
{
    struct raft_snapshot *snapshot;
    peers_transfer transfer;
    struct ms_snap_data body = {.status = MS_EIO};
    struct sent sent;

    world_init(&world);
    snapshot = open_snapshot(&world, 20);
    transfer = send_to(&world, 2, snapshot);
    accept_from(&world, transfer, 0);
    sent = world_next_sent(&world, MS_IPC_SNAP_READ);
    body.session = sent.body.read.session;
    cr_assert_eq(world_from_storaged(&world, MS_IPC_SNAP_DATA, &body, sizeof(body), NULL, 0),
                 MS_OK);
    cr_assert(world.transfers[transfer].aborted);
    cr_assert_eq(world.reports[2][1], 1);
    raft_snapshot_release(snapshot);
    world_fini(&world);
}

/*
 * If a peer reports a snapshot as corrupt, the sender's storaged verifies its own copy. The sender
 * stops using the snapshot only if its own copy is corrupt too.
 */
Test(snapshot_send, corrupt_snapshot_is_reverified_and_replaced)
{
    struct ms_snap_data body = {.status = MS_ECORRUPT};
    struct raft_snapshot *snapshot;
    peers_transfer transfer;

    world_init(&world);
    snapshot = open_snapshot(&world, 20);
    transfer = send_to(&world, 2, snapshot);
    cr_assert_eq(finish(&world, transfer, MS_ENOSPC), MS_OK);
    world_pump(&world);
    cr_assert_eq(world.sent_count, 0, "MS_ENOSPC must not trigger verification");
    transfer = send_to(&world, 2, snapshot);
    cr_assert_eq(finish(&world, transfer, MS_ECORRUPT), MS_OK);
    world_pump(&world);
    body.session = world_next_sent(&world, MS_IPC_SNAP_REVERIFY).body.reverify.session;

    transfer = send_to(&world, 2, snapshot);
    accept_from(&world, transfer, 0);
    (void)world_next_sent(&world, MS_IPC_SNAP_READ);
    cr_assert_eq(world_from_storaged(&world, MS_IPC_SNAP_DATA, &body, sizeof(body), NULL, 0),
                 MS_OK);
    raft_snapshot_release(snapshot);
    world_pump(&world);
    (void)world_next_sent(&world, MS_IPC_SNAP_CLOSE);
    raft_snapshot_release(open_snapshot(&world, 30));
    world_fini(&world);
}

Test(snapshot_send, transfer_continues_after_storaged_restart)
{
    struct raft_snapshot *snapshot;
    peers_transfer transfer;

    world_init(&world);
    snapshot = open_snapshot(&world, 20);
    transfer = send_to(&world, 2, snapshot);
    accept_from(&world, transfer, 0);
    (void)world_next_sent(&world, MS_IPC_SNAP_READ);
    world_replace_storaged(&world);
    cr_assert_eq(
        opened(&world, world_next_sent(&world, MS_IPC_SNAP_OPEN).body.open.session, 20, MS_OK),
        MS_OK);
    send_rest(&world, transfer);
    cr_assert(!world.transfers[transfer].aborted);
    raft_snapshot_release(snapshot);
    world_fini(&world);
}

Test(snapshot_send, transfer_of_a_snapshot_that_is_gone_fails)
{
    struct raft_snapshot *snapshot;
    peers_transfer transfer;

    world_init(&world);
    snapshot = open_snapshot(&world, 20);
    transfer = send_to(&world, 2, snapshot);
    accept_from(&world, transfer, 0);
    world_replace_storaged(&world);
    cr_assert_eq(
        opened(&world, world_next_sent(&world, MS_IPC_SNAP_OPEN).body.open.session, 30, MS_OK),
        MS_OK);
    cr_assert(world.transfers[transfer].aborted);
    cr_assert_eq(world.reports[2][1], 1);
    raft_snapshot_release(snapshot);
    cr_assert_eq(snapshot_exchange_newest(world.exchange, 1, false, &snapshot), MS_OK);
    cr_assert_eq(snapshot->index, 30);
    transfer = send_to(&world, 2, snapshot);
    world_replace_storaged(&world);
    cr_assert_eq(
        opened(&world, world_next_sent(&world, MS_IPC_SNAP_OPEN).body.open.session, 0, MS_ENOENT),
        MS_OK);
    cr_assert(world.transfers[transfer].aborted);
    raft_snapshot_release(snapshot);
    world_fini(&world);
}

Test(snapshot_send, invalid_storaged_response_is_protocol_error)
{
    struct raft_snapshot *snapshot;
    struct ms_snap_opened bad = {.session = 2, .index = 20, .term = 2, .size_bytes = FILE_BYTES};
    struct ms_snap_data data = {.session = 1};
    peers_transfer transfer;

    world_init(&world);
    cr_assert_eq(opened(&world, 1, 20, MS_OK), MS_EPROTO, "no session was requested");
    snapshot = open_snapshot(&world, 20);
    cr_assert_eq(opened(&world, 1, 20, MS_OK), MS_EPROTO, "twice");
    transfer = send_to(&world, 2, snapshot);
    accept_from(&world, transfer, 0);
    cr_assert_eq(world_from_storaged(&world, MS_IPC_SNAP_DATA, &data, sizeof(data), world.file, 5),
                 MS_EPROTO, "the chunk is shorter than requested");
    raft_snapshot_release(snapshot);
    cr_assert_eq(snapshot_exchange_newest(world.exchange, 50, false, &snapshot), MS_EAGAIN);
    world_pump(&world);
    cr_assert_eq(
        world_from_storaged(&world, MS_IPC_SNAP_OPENED, &bad, sizeof(bad), world.file, 100),
        MS_EPROTO, "no configuration");
    world_fini(&world);
}
