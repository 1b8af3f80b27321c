/*
 * Tests the descriptions of connection failures.
 */
#include <criterion/criterion.h>

#include "raftd/peer/private.h"

Test(peer_connection, missing_key_is_not_reported_as_a_key_mismatch)
{
    static struct peers peers;
    static struct peer_connection incoming = {
        .peers = &peers, .status = MS_EPERM, .broken_in_state = PEER_CONNECTION_HANDSHAKING};

    cr_assert_str_eq(peer_connection_error_text(&incoming),
                     "a cluster key or a peer certificate is required for non-loopback addresses");
}

Test(peer_connection, acknowledgments_are_measured_only_under_a_backlog)
{
    static uv_loop_t loop;
    static struct peers peers = {.options.loop = &loop};
    static struct peer_connection connection = {.peers = &peers, .stream.bytes_sent = 100};

    (void)peer_connection_is_active(&connection);
    cr_assert_eq(connection.last_acked_bytes, 0);
    connection.stream.queue.bytes = 1 << 20;
    (void)peer_connection_is_active(&connection);
    cr_assert_eq(connection.last_acked_bytes, 100);
    cr_assert_not(connection.has_new_activity, "these acknowledgments may be old");
    connection.stream.bytes_sent++;
    (void)peer_connection_is_active(&connection);
    cr_assert(connection.has_new_activity);
}
