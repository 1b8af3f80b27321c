/*
 * Tests the connection for log entries: its separation from heartbeats, its window and compression.
 */
#include "tests/unit/raftd/peer/fixture.h"

#include <sodium.h>

#include "raftd/peer/private.h"

#define LARGE_BYTES (4u * 1024u * 1024u)

static struct peer_connection *entries_of(struct network *network)
{
    return peer_members_find(network_node(network, 1)->peers, 2)->entries;
}

static void check_heartbeat_overtakes(bool has_key)
{
    struct network *network = network_create(has_key, 2);
    struct peers *sender = network_node(network, 1)->peers;
    struct fixture_node *two = network_node(network, 2);
    const uint64_t first_limit = peers_in_flight_limit(sender, 2);
    const uint64_t handshake_bytes = entries_of(network)->stream.bytes_sent;
    struct peers_transit transit;

    cr_assert_gt(peers_round_trip_us(sender, 2), 0);
    cr_assert_eq(network_send_entry(network, 1, 2, LARGE_BYTES, 'x'), MS_OK);
    cr_assert_eq(network_send_heartbeat(network, 1, 2, 7), MS_OK);
    peers_flush(sender);
    cr_assert_leq(entries_of(network)->stream.bytes_sent - handshake_bytes,
                  PEER_FLOW_WINDOW_INITIAL + 1024,
                  "the socket must not be given more than the window");
    cr_assert(peers_poll_transit(sender, 2).has_outgoing_backlog);
    network_until(network, two->message_count >= 1);
    cr_assert_eq(two->messages[0].type, RAFT_MSG_HEARTBEAT);
    network_until(network, (transit = peers_poll_transit(two->peers, 1)).has_incoming_backlog);
    cr_assert(transit.is_receiving);
    network_until(network, two->message_count == 2);
    cr_assert_gt(peers_in_flight_limit(sender, 2), first_limit);

    (void)peers_poll_transit(two->peers, 1);
    network_run_ms(network, 6 * FIXTURE_HEARTBEAT_MS);
    cr_assert_not(peers_poll_transit(two->peers, 1).is_receiving, "pings must not count");
    network_destroy(network);
}

static void stop_reading(struct network *network, enum peer_channel channel)
{
    MS_QUEUE_FOR_EACH(at, &network_node(network, 2)->peers->connections, struct peer_connection,
                      node) {
        if (!at->dialed && at->channel == channel) {
            cr_assert_eq(uv_read_stop((uv_stream_t *)&at->stream.tcp), 0);
        }
    }
}

Test(peer_bulk, link_is_blocked_if_only_the_entries_get_no_response,
     .init = fixture_use_short_timeouts)
{
    struct network *network = network_create(false, 2);

    stop_reading(network, PEER_CHANNEL_ENTRIES);
    network_until(network, peers_poll_transit(network_node(network, 1)->peers, 2).is_blocked);
    network_destroy(network);
}

Test(peer_bulk, silent_peer_is_not_blocked, .init = fixture_use_short_timeouts)
{
    struct network *network = network_create(false, 2);
    struct peers *sender = network_node(network, 1)->peers;

    stop_reading(network, PEER_CHANNEL_ENTRIES);
    stop_reading(network, PEER_CHANNEL_MESSAGES);
    for (uint32_t ms = 0; ms < sender->idle_timeout_ms; ms += FIXTURE_HEARTBEAT_MS) {
        network_run_ms(network, FIXTURE_HEARTBEAT_MS);
        cr_assert_not(peers_poll_transit(sender, 2).is_blocked);
    }
    network_destroy(network);
}

Test(peer_bulk, heartbeat_overtakes_entries, .init = fixture_use_short_timeouts)
{
    check_heartbeat_overtakes(false);
}

Test(peer_bulk, heartbeat_overtakes_entries_with_tls, .init = fixture_use_short_timeouts)
{
    check_heartbeat_overtakes(true);
}

Test(peer_bulk, full_queue_still_takes_heartbeats_and_commit_updates)
{
    struct network *network = network_create(false, 2);
    struct raft_message update = {.type = RAFT_MSG_APP, .from = 1, .to = 2, .term = 1};

    cr_assert_eq(network_send_entry(network, 1, 2, PEERS_QUEUE_BYTES_MAX, 'x'), MS_OK);
    cr_assert_eq(network_send_entry(network, 1, 2, 1, 'x'), MS_EFULL);
    cr_assert_eq(network_send_heartbeat(network, 1, 2, 1), MS_OK);
    cr_assert_eq(peers_send(network_node(network, 1)->peers, &update), MS_OK);
    network_destroy(network);
}

Test(peer_bulk, compression_keeps_order_and_content_when_it_is_switched)
{
    struct network *network = network_create(true, 2);
    struct peers *sender = network_node(network, 1)->peers;
    struct fixture_node *two = network_node(network, 2);
    const size_t sizes[] = {10, LARGE_BYTES, 5000, PEER_PART_BYTES_MAX, 1, 300000};
    const size_t count = sizeof(sizes) / sizeof(sizes[0]);
    struct peers_stats stats;

    for (size_t i = 0; i < count; i++) {
        peers_set_remote(sender, 2, i % 2 == 1);
        cr_assert_eq(network_send_entry(network, 1, 2, sizes[i], (uint8_t)i), MS_OK);
    }
    peers_flush(sender);
    peers_stats(sender, &stats);
    cr_assert_lt(stats.compression_input_bytes, LARGE_BYTES / 4, "one call must do limited work");
    network_until(network, two->message_count == count);
    for (size_t i = 0; i < count; i++) {
        const struct raft_entry *entry = &two->messages[i].entries.entries[0];
        const uint8_t *data = entry->data;

        cr_assert_eq(entry->len_bytes, sizes[i]);
        cr_assert(data[0] == i && memcmp(data, data + 1, sizes[i] - 1) == 0);
    }
    peers_stats(sender, &stats);
    cr_assert_gt(stats.compression_input_bytes, LARGE_BYTES);
    cr_assert_lt(stats.compression_output_bytes, LARGE_BYTES / 100);
    cr_assert_lt(entries_of(network)->stream.bytes_sent, LARGE_BYTES / 100);
    network_destroy(network);
}

Test(peer_bulk, incompressible_data_is_skipped_for_a_while)
{
    static struct peer_compressor compressor;
    static uint8_t noise[8192], zeros[8192];
    struct peer_compress_history history = {0};
    unsigned skipped = 0;

    cr_assert_geq(sodium_init(), 0);
    randombytes_buf(noise, sizeof(noise));
    do {
        cr_assert_eq(peer_compress(&compressor, &history, noise, sizeof(noise)), 0);
    } while (history.skip_count < 15);
    cr_assert_eq(peer_compress_input_for(&history, 1000), 1000);
    while (peer_compress(&compressor, &history, zeros, sizeof(zeros)) == 0) {
        skipped++;
    }
    cr_assert_eq(skipped, 15);
    peer_compressor_fini(&compressor);
}

static void check_invalid_part(enum peer_frame_type type, const void *payload, size_t len_bytes)
{
    struct network *network = network_create(false, 2);
    struct peers_stats stats;

    peer_connection_put(entries_of(network), type, payload, len_bytes);
    network_until(network, network_node(network, 1)->disconnected[2] == 1);
    peers_stats(network_node(network, 2)->peers, &stats);
    cr_assert_eq(stats.protocol_errors, 1);
    network_destroy(network);
}

Test(peer_bulk, invalid_parts_end_the_connection)
{
    static const uint8_t zeros[PEER_PART_BYTES_MAX + 1];
    const uint8_t nested[PEER_FRAME_HEADER_BYTES] = {[4] = PEER_FRAME_PART};
    uint8_t bomb[256];
    const size_t bomb_bytes = ZSTD_compress(bomb, sizeof(bomb), zeros, sizeof(zeros), 1);

    cr_assert_eq(ZSTD_isError(bomb_bytes), 0);
    check_invalid_part(PEER_FRAME_PART_ZSTD, bomb, bomb_bytes);
    check_invalid_part(PEER_FRAME_PART_ZSTD, zeros, 20);
    check_invalid_part(PEER_FRAME_PART, nested, sizeof(nested));
    check_invalid_part(PEER_FRAME_RECEIPT, zeros, PEERS_RECEIPT_BYTES);
}
