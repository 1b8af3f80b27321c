/*
 * Tracks long-lived calls: streams, and calls that wait for a lock or an election.
 *
 * Such a call is in v3->streams for its entire lifetime. This module notifies the call when the
 * member's state changes. It ends the call when the deadline passes, when this member can
 * no longer serve it, or when apid shuts down.
 */
#ifndef METASTORE_APID_V3_RPC_STREAMS_H
#define METASTORE_APID_V3_RPC_STREAMS_H

#include "apid/v3/rpc/rpc.h"

/* Registers a long-lived call. timeout_ms is the client's timeout, or 0 for none. */
void streams_add(struct rpc *rpc, uint64_t timeout_ms);

/* Ends the RPC with the status Unavailable and returns true if the gate rejects it. */
bool streams_end_if_rejected(struct rpc *rpc);

/*
 * Ends each long-lived call whose deadline has passed or that the gate rejects. Also runs the
 * on_health_change callbacks. During a graceful shutdown, ends every long-lived call that is not
 * waiting for the store.
 */
void streams_poll(struct v3 *v3, struct ms_instant now);

/*
 * Returns the milliseconds until streams_poll() is next due, or -1 if there are no long-lived
 * calls.
 */
int streams_next_due_ms(const struct v3 *v3, struct ms_instant now);

#endif
