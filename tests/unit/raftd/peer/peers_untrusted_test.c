/*
 * Tests that invalid or hostile traffic on the peer port closes only the offending connection.
 */
#include "tests/unit/raftd/peer/fixture.h"

#include <errno.h>

#include "common/base/le.h"
#include "raftd/peer/frame.h"
#include "raftd/peer/handshake_codec.h"
#include "tests/support/seed.h"
#include "tests/unit/raftd/peer/wiretap_fixture.h"

/* ---- raw socket client ---- */

static void raw_client_send(int fd, const void *data, size_t len_bytes)
{
    cr_assert_eq(send(fd, data, len_bytes, MSG_NOSIGNAL), (ssize_t)len_bytes);
}

/* Returns true if the node has closed the connection. Discards any received data. */
static bool raw_client_is_closed(int fd)
{
    uint8_t bytes[4096];
    ssize_t got;

    do {
        got = recv(fd, bytes, sizeof(bytes), 0);
    } while (got > 0);
    return got == 0 || errno != EAGAIN;
}

static void raw_client_send_preamble(int fd)
{
    struct peer_preamble preamble;

    peer_handshake_codec_make_preamble(false, &preamble);
    raw_client_send(fd, preamble.bytes, sizeof(preamble.bytes));
}

static void raw_client_send_header(int fd, uint8_t type, uint32_t len_bytes)
{
    uint8_t header[PEER_FRAME_HEADER_BYTES] = {0};

    ms_le_put_u32(header, len_bytes);
    header[4] = type;
    raw_client_send(fd, header, sizeof(header));
}

/*
 * Acts as member `id` and sends a preamble and a hello message to a node that has no cluster key.
 */
static void raw_client_pose_as(int fd, node_id id, enum peer_channel channel)
{
    const struct peers_hello hello = {
        .cluster_id = 7, .from = id, .to = 1, .data_id = 100 + id, .conf_index = 1};
    uint8_t bytes[PEER_HANDSHAKE_HELLO_BYTES];

    raw_client_send_preamble(fd);
    peer_handshake_codec_put_hello(&hello, channel, bytes);
    raw_client_send_header(fd, PEER_FRAME_HELLO, sizeof(bytes));
    raw_client_send(fd, bytes, sizeof(bytes));
}

static struct peers_stats stats_of(struct network *network, node_id id)
{
    struct peers_stats stats;

    peers_stats(network_node(network, id)->peers, &stats);
    return stats;
}

/* Checks that the connection between nodes 1 and 2 still works. */
static void check_unharmed(struct network *network)
{
    size_t before = network_node(network, 1)->message_count;

    cr_assert_eq(network_node(network, 1)->disconnected[2], 0);
    cr_assert_eq(network_node(network, 2)->disconnected[1], 0);
    cr_assert_eq(network_send_heartbeat(network, 2, 1, 1), MS_OK);
    peers_flush(network_node(network, 2)->peers);
    network_until(network, network_node(network, 1)->message_count == before + 1);
}

/* ---- protocol errors ---- */

static void check_protocol_error(bool has_key, const void *data, size_t len_bytes)
{
    struct network *network = network_create(has_key, 2);
    int fd = fixture_dial(network_node(network, 1)->port);

    raw_client_send(fd, data, len_bytes);
    network_until(network, raw_client_is_closed(fd));
    cr_assert_eq(stats_of(network, 1).protocol_errors, 1);
    check_unharmed(network);
    (void)close(fd);
    network_destroy(network);
}

static const char http[] = "GET / HTTP/1.1\r\nHost: somebody\r\nAccept: everything\r\n\r\n";

Test(peers_untrusted, foreign_protocol_is_disconnected)
{
    check_protocol_error(false, http, sizeof(http));
}

Test(peers_untrusted, foreign_protocol_is_disconnected_with_a_key)
{
    check_protocol_error(true, http, sizeof(http));
}

Test(peers_untrusted, random_bytes_close_the_connection)
{
    uint64_t random = test_seed("peers_untrusted");
    struct network *network = network_create(true, 2);

    for (unsigned round = 0; round < 50; round++) {
        int fd = fixture_dial(network_node(network, 1)->port);
        uint8_t bytes[200];

        for (size_t i = 0; i < sizeof(bytes); i++) {
            bytes[i] = (uint8_t)test_random(&random);
        }
        /* Start half of the inputs with a valid preamble. */
        if (round % 2 == 0) {
            struct peer_preamble preamble;

            peer_handshake_codec_make_preamble(true, &preamble);
            memcpy(bytes, preamble.bytes, sizeof(preamble.bytes));
        } else {
            /* Start the others with the header of a TLS handshake record and of a ClientHello. */
            memcpy(bytes, "\x16\x03\x01\x00\xc3\x01\x00\x00\xbf", 9);
        }
        raw_client_send(fd, bytes, sizeof(bytes));
        network_until(network, raw_client_is_closed(fd));
        (void)close(fd);
    }
    cr_assert_eq(stats_of(network, 1).protocol_errors + stats_of(network, 1).connections_rejected,
                 50);
    check_unharmed(network);
    network_destroy(network);
}

Test(peers_untrusted, unexpected_frame_closes_the_connection)
{
    static const uint8_t types[] = {0,
                                    PEER_FRAME_WELCOME,
                                    PEER_FRAME_PING,
                                    PEER_FRAME_MESSAGE,
                                    PEER_FRAME_OFFER,
                                    PEER_FRAME_INTRODUCTION,
                                    15,
                                    255};

    for (size_t i = 0; i < sizeof(types); i++) {
        struct network *network = network_create(false, 2);
        int fd = fixture_dial(network_node(network, 1)->port);

        raw_client_send_preamble(fd);
        raw_client_send_header(fd, types[i], 0);
        network_until(network, raw_client_is_closed(fd));
        cr_assert_eq(stats_of(network, 1).protocol_errors, 1);
        check_unharmed(network);
        (void)close(fd);
        network_destroy(network);
    }
}

/*
 * Checks that a frame is rejected from its header alone, before any payload is allocated or read.
 */
static void check_oversized(enum peer_channel channel, uint8_t type, uint32_t len_bytes)
{
    struct network *network = network_create_idle(false);
    struct fixture_node *one = network_node(network, 1);
    int fd;

    network_start(network, 1);
    fd = fixture_dial(one->port);
    raw_client_pose_as(fd, 2, channel);
    raw_client_send_header(fd, type, len_bytes);
    network_until(network, raw_client_is_closed(fd));
    cr_assert_eq(one->validated[2], 1);
    cr_assert_eq(stats_of(network, 1).protocol_errors, 1);
    (void)close(fd);
    network_destroy(network);
}

Test(peers_untrusted, oversized_message_closes_the_connection)
{
    check_oversized(PEER_CHANNEL_MESSAGES, PEER_FRAME_MESSAGE, PEERS_MESSAGE_BYTES_MAX + 1);
}

Test(peers_untrusted, oversized_control_message_closes_the_connection)
{
    check_oversized(PEER_CHANNEL_MESSAGES, PEER_FRAME_CONTROL, 4 + PEERS_CONTROL_BYTES_MAX + 1);
}

Test(peers_untrusted, oversized_offer_closes_the_connection)
{
    check_oversized(PEER_CHANNEL_SNAPSHOT, PEER_FRAME_OFFER, 1000000);
}

Test(peers_untrusted, data_without_an_offer_closes_the_connection)
{
    check_oversized(PEER_CHANNEL_SNAPSHOT, PEER_FRAME_DATA, 9);
}

Test(peers_untrusted, forged_sender_closes_the_connection)
{
    struct network *network = network_create_idle(false);
    struct fixture_node *one = network_node(network, 1);
    uint8_t message[88] = {RAFT_MSG_HEARTBEAT};
    int fd;

    network_start(network, 1);
    fd = fixture_dial(one->port);
    raw_client_pose_as(fd, 2, PEER_CHANNEL_MESSAGES);
    message[8] = 2;
    raw_client_send_header(fd, PEER_FRAME_MESSAGE, sizeof(message));
    raw_client_send(fd, message, sizeof(message));
    network_until(network, one->message_count == 1);
    message[8] = 3;
    raw_client_send_header(fd, PEER_FRAME_MESSAGE, sizeof(message));
    raw_client_send(fd, message, sizeof(message));
    network_until(network, raw_client_is_closed(fd));
    cr_assert_eq(one->message_count, 1);
    cr_assert_eq(stats_of(network, 1).protocol_errors, 1);
    (void)close(fd);
    network_destroy(network);
}

Test(peers_untrusted, a_truncated_message_is_dropped)
{
    struct network *network = network_create_idle(false);
    struct fixture_node *one = network_node(network, 1);
    uint8_t message[88] = {RAFT_MSG_HEARTBEAT};
    int fd;

    network_start(network, 1);
    fd = fixture_dial(one->port);
    raw_client_pose_as(fd, 2, PEER_CHANNEL_MESSAGES);
    message[8] = 2;
    raw_client_send_header(fd, PEER_FRAME_MESSAGE, sizeof(message));
    raw_client_send(fd, message, sizeof(message) - 1);
    network_run_ms(network, 20);
    (void)close(fd);
    network_run_ms(network, 20);
    cr_assert_eq(one->message_count, 0);
    network_destroy(network);
}

/* ---- idle and abusive connections ---- */

Test(peers_untrusted, handshake_times_out, .init = fixture_use_short_timeouts)
{
    struct network *network = network_create(true, 2);
    int fd = fixture_dial(network_node(network, 1)->port);

    network_until(network, raw_client_is_closed(fd));
    cr_assert_eq(stats_of(network, 1).connections_rejected, 1);
    check_unharmed(network);
    (void)close(fd);
    network_destroy(network);
}

Test(peers_untrusted, idle_connection_times_out, .init = fixture_use_short_timeouts)
{
    struct network *network = network_create_idle(false);
    struct fixture_node *one = network_node(network, 1);
    int fd;

    network_start(network, 1);
    fd = fixture_dial(one->port);
    raw_client_pose_as(fd, 2, PEER_CHANNEL_MESSAGES);
    network_until(network, one->validated[2] == 1);
    network_until(network, raw_client_is_closed(fd));
    (void)close(fd);
    network_destroy(network);
}

Test(peers_untrusted, peer_that_pings_without_reading_is_disconnected)
{
    struct network *network = network_create_idle(false);
    struct fixture_node *one = network_node(network, 1);
    uint8_t pings[8 * 1024] = {0};
    const int small = 4096;
    uint16_t port = 0;
    const int listener = fixture_listen(&port);
    size_t rounds = 0;
    int fd;

    network_start(network, 1);
    /* The node's socket inherits this limit. Otherwise the kernel buffers megabytes of PONGs. */
    cr_assert_eq(setsockopt(listener, SOL_SOCKET, SO_SNDBUF, &small, sizeof(small)), 0);
    cr_assert_eq(peers_add_listener(one->peers, listener, NULL), MS_OK);
    fd = fixture_dial(port);
    raw_client_pose_as(fd, 2, PEER_CHANNEL_MESSAGES);
    for (size_t i = 0; i < sizeof(pings); i += PEER_FRAME_HEADER_BYTES) {
        pings[i + 4] = PEER_FRAME_PING;
    }
    while (stats_of(network, 1).protocol_errors == 0) {
        /*
         * Ignore the result of send(). A partial write is rare, and also leads to the expected
         * outcome: the node closes the connection with a protocol error.
         */
        (void)send(fd, pings, sizeof(pings), MSG_NOSIGNAL);
        (void)uv_run(&network->loop, UV_RUN_NOWAIT);
        cr_assert_lt(++rounds, 100000);
    }
    (void)close(fd);
    network_destroy(network);
}

Test(peers_untrusted, connection_flood_does_not_lock_out_members)
{
    enum {
        CROWD = 200
    };
    struct network *network = network_create_idle(true);
    struct sockaddr_in address = {.sin_family = AF_INET,
                                  .sin_addr.s_addr = htonl(INADDR_LOOPBACK + 1)};
    const int other_host = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
    char buf[256];
    int fds[CROWD];

    network_start(network, 1);
    network_start(network, 2);
    cr_assert_eq(bind(other_host, (struct sockaddr *)&address, sizeof(address)), 0);
    address.sin_addr.s_addr = htonl(INADDR_LOOPBACK);
    address.sin_port = htons(network_node(network, 1)->port);
    cr_assert_eq(connect(other_host, (struct sockaddr *)&address, sizeof(address)), 0);
    for (size_t i = 0; i < CROWD; i++) {
        fds[i] = fixture_dial(network_node(network, 1)->port);
        (void)uv_run(&network->loop, UV_RUN_NOWAIT);
    }
    cr_assert_geq(stats_of(network, 1).connections_rejected, CROWD / 2,
                  "the number of unadmitted connections must be limited");
    while (recv(other_host, buf, sizeof(buf), MSG_DONTWAIT) > 0) {
    }
    cr_assert(recv(other_host, buf, sizeof(buf), MSG_DONTWAIT) < 0 && errno == EAGAIN,
              "the flood must not end the handshake of another host");
    (void)close(other_host);
    network_set_members(network, 1, 2);
    network_set_members(network, 2, 2);
    network_until(network, network_linked(network, 1, 2));
    cr_assert_eq(stats_of(network, 1).protocol_errors, 0, "an eviction is not a protocol error");
    for (size_t i = 0; i < CROWD; i++) {
        (void)close(fds[i]);
    }
    network_destroy(network);
}

/*
 * A peer's new connection replaces its old connection, because the old connection might be left
 * over from before the peer restarted.
 */
Test(peers_untrusted, a_second_connection_of_a_peer_replaces_the_first)
{
    struct network *network = network_create_idle(false);
    struct fixture_node *one = network_node(network, 1);
    int first;
    int second;

    network_start(network, 1);
    first = fixture_dial(one->port);
    raw_client_pose_as(first, 2, PEER_CHANNEL_MESSAGES);
    network_until(network, one->validated[2] == 1);
    second = fixture_dial(one->port);
    raw_client_pose_as(second, 2, PEER_CHANNEL_MESSAGES);
    network_until(network, one->validated[2] == 2);
    network_until(network, raw_client_is_closed(first));
    cr_assert_not(raw_client_is_closed(second));
    (void)close(first);
    (void)close(second);
    network_destroy(network);
}

/* ---- man in the middle ---- */

Test(peers_untrusted, recorded_connection_cannot_be_replayed)
{
    struct wiretap tap;
    struct network *network = wiretap_create(&tap);
    struct fixture_node *one = network_node(network, 1);
    struct fixture_node *two = network_node(network, 2);
    int fd;

    wiretap_begin(&tap, network);
    network_until(network, peers_is_connected(one->peers, 2));
    cr_assert_eq(network_send_heartbeat(network, 1, 2, 1), MS_OK);
    peers_flush(one->peers);
    network_until(network, two->message_count == 1 && two->validated[1] == 2);

    fd = fixture_dial(two->port);
    raw_client_send(fd, tap.recorded, tap.recorded_bytes);
    network_until(network, raw_client_is_closed(fd));
    cr_assert_eq(stats_of(network, 2).connections_rejected, 1);
    cr_assert_eq(two->validated[1], 2);
    cr_assert_eq(two->message_count, 1);
    cr_assert(peers_is_connected(one->peers, 2));
    (void)close(fd);
    wiretap_destroy(&tap, network);
}

/*
 * Returns true if a byte is part of the version or the length in a TLS record's header, or of the
 * length of the ClientHello. TLS ignores the version of an unencrypted record. A larger length only
 * makes the receiver wait until either side times out.
 */
static bool is_unchecked(const uint8_t *stream, size_t at)
{
    size_t record = 0;
    size_t next = 0;

    while (next <= at) {
        record = next;
        next += 5 + (size_t)(stream[record + 3] << 8 | stream[record + 4]);
    }
    return (at > record && at < record + 5) || (at >= 6 && at < 9);
}

/* Flipping a bit anywhere else in the stream must be detected. */
Test(peers_untrusted, a_changed_byte_ends_the_connection)
{
    static uint8_t unmodified[WIRE_BYTES_MAX];
    size_t length = 0;
    size_t flips = 0;

    for (size_t at = 0; at == 0 || at < length; at += 7) {
        struct wiretap tap;
        struct network *network;
        struct fixture_node *one;
        struct fixture_node *two;
        bool first = length == 0;

        if (!first && is_unchecked(unmodified, at)) {
            continue;
        }
        network = wiretap_create(&tap);
        one = network_node(network, 1);
        two = network_node(network, 2);
        tap.flip_at = first ? SIZE_MAX : at;
        wiretap_begin(&tap, network);
        network_until(network, one->connected[2] == 1 || (tap.recorded_bytes > 0 && !tap.open));
        if (one->connected[2] == 1) {
            (void)network_send_heartbeat(network, 1, 2, 1);
            peers_flush(one->peers);
            network_until(network, two->message_count == 1 || !tap.open);
        }
        if (first) {
            cr_assert_eq(two->message_count, 1, "an unmodified message must arrive");
            length = tap.recorded_bytes;
            memcpy(unmodified, tap.recorded, length);
        } else {
            cr_assert_eq(two->message_count, 0, "byte %zu was changed", at);
            cr_assert_eq(stats_of(network, 2).connections_rejected +
                             stats_of(network, 2).protocol_errors,
                         1);
            flips++;
        }
        wiretap_destroy(&tap, network);
    }
    cr_assert_gt(flips, 20);
}

Test(peers_untrusted, nothing_readable_is_on_the_wire)
{
    struct wiretap tap;
    struct network *network = wiretap_create(&tap);
    struct fixture_node *one = network_node(network, 1);

    wiretap_begin(&tap, network);
    network_until(network, peers_is_connected(one->peers, 2));
    cr_assert_eq(network_send_entry(network, 1, 2, 5000, 'x'), MS_OK);
    peers_flush(one->peers);
    network_until(network, network_node(network, 2)->message_count == 1);
    cr_assert_gt(tap.entries->recorded_bytes, 5000);
    cr_assert_null(memmem(tap.entries->recorded, tap.entries->recorded_bytes, "xxxxxxxx", 8));
    wiretap_destroy(&tap, network);
}

/* The proxy stops forwarding but keeps both connections open. */
Test(peers_untrusted, stalled_connection_times_out, .init = fixture_use_short_timeouts)
{
    struct wiretap tap;
    struct network *network = wiretap_create(&tap);
    struct fixture_node *one = network_node(network, 1);

    wiretap_begin(&tap, network);
    network_until(network, peers_is_connected(one->peers, 2));
    (void)uv_poll_stop(&tap.sides[0]);
    (void)uv_poll_stop(&tap.sides[1]);
    network_until(network, one->disconnected[2] == 1);
    wiretap_disconnect_both(&tap);
    network_until(network, one->connected[2] == 2);
    wiretap_destroy(&tap, network);
}

/* No PONG arrives for several seconds, because the PING is queued behind a large message. */
Test(peers_untrusted, slow_connection_does_not_time_out, .init = fixture_use_short_timeouts)
{
    struct wiretap tap;
    struct network *network = wiretap_create(&tap);
    struct fixture_node *one = network_node(network, 1);
    const int small = 8192;

    cr_assert_eq(setsockopt(tap.listen_fd, SOL_SOCKET, SO_RCVBUF, &small, sizeof(small)), 0);
    wiretap_begin(&tap, network);
    network_until(network, peers_is_connected(one->peers, 2));
    tap.entries->pause_ms = 4;
    cr_assert_eq(network_send_entry(network, 1, 2, 4 * 1024 * 1024, 'x'), MS_OK);
    peers_flush(one->peers);
    network_until(network, network_node(network, 2)->message_count == 1);
    cr_assert_eq(one->disconnected[2], 0);
    wiretap_destroy(&tap, network);
}

/* The owner must learn that entries were lost, although the message connection still works. */
Test(peers_untrusted, losing_the_entries_connection_is_a_disconnect)
{
    struct wiretap tap;
    struct network *network = wiretap_create(&tap);
    struct fixture_node *one = network_node(network, 1);

    wiretap_begin(&tap, network);
    network_until(network, one->validated_new[2] == 2);
    wiretap_disconnect(tap.entries);
    network_until(network, one->disconnected[2] == 1);
    cr_assert_eq(one->node_down[2], 0);
    network_until(network, one->connected[2] == 2);
    wiretap_destroy(&tap, network);
}

Test(peers_untrusted, unknown_control_message_is_ignored)
{
    struct network *network = network_create(false, 2);
    struct peers *sender = network_node(network, 2)->peers;

    cr_assert_eq(peers_send_control(sender, 1, (enum peers_control)999, NULL, 0), MS_OK);
    check_unharmed(network);
    cr_assert_eq(network_node(network, 1)->control_count, 0);
    cr_assert_eq(stats_of(network, 1).protocol_errors, 0);
    network_destroy(network);
}
