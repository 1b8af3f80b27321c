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
