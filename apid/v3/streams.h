/*
 * streams: calls that last, while the node around them changes.
 *
 * Streams, and calls that wait for a lock, are in v3->streams from beginning to end. Here they hear
 * of the leader, whichever service they are of, and end with their deadline or with the process.
 */
#ifndef METASTORE_APID_V3_STREAMS_H
#define METASTORE_APID_V3_STREAMS_H

#include "apid/v3/rpc.h"

/* Takes the call in. timeout_ms: how long its client waits; 0: for ever. */
void streams_add(struct rpc *rpc, uint64_t timeout_ms);

/*
 * Calls on_leader when there is a leader again, or none any more. Ends those whose client wants one
 * (rpc_wants_leader) when there has been none for three election timeouts, as etcd does. While the
 * process drains, ends all that do not wait for the store.
 */
void streams_poll(struct v3 *v3, struct ms_instant now);

/* Milliseconds until the next look; -1: there is no stream. */
int streams_next_due_ms(const struct v3 *v3, struct ms_instant now);

#endif
