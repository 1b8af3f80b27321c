/*
 * Lease relay: lets a follower ask the leader to renew a lease, or for its remaining time. Only
 * the leader's timers decide when leases expire.
 *
 *   apid -> raftd -> leader's raftd -> leader's storaged, and back along the same path
 *
 * The relay keeps no state. It drops a message that it cannot pass on, and apid asks again.
 */
#ifndef METASTORE_RAFTD_NODE_LEASE_RELAY_H
#define METASTORE_RAFTD_NODE_LEASE_RELAY_H

#include "common/ipc/link.h"
#include "raftd/api/client.h"
#include "raftd/node/env.h"
#include "raftd/storage/apply_client.h"

/* Size of the relay's peer messages. */
#define LEASE_RELAY_BYTES 40

/* The pointers are borrowed. */
struct lease_relay {
    const struct raftd_env *env;
    struct apply_client *apply;
    struct api_clients *api;
};

/* Handles LEASE_ASK from an apid or LEASE_MEASURED from storaged. */
void lease_relay_handle_ipc(const struct lease_relay *relay, const struct ms_ipc_message *message);

/*
 * Handles a peer's query or renewal, or the response to one.
 * Returns MS_EPROTO if the message has the wrong size.
 */
int lease_relay_handle_control(const struct lease_relay *relay, node_id from,
                               enum peers_control kind, const uint8_t *data, size_t len_bytes);

#endif
