/*
 * Flow control for a connection that carries log entries or a snapshot.
 *
 * The receiving process reports how many bytes it has read, in RECEIPT frames. The sender stops
 * when it is one window ahead of the last receipt. Without this limit, TCP would fill the socket
 * buffers and the queues of the network, which hold seconds of data on a slow link. Heartbeats
 * would wait in the same network queues, and a hung sender would seem alive until its socket buffer
 * was empty.
 *
 * The window is the measured delivery rate times a target round-trip time. The target is slightly
 * above the round-trip time of the idle link, so the link stays busy and its queue stays short.
 *
 * This module reads no clock and performs no I/O. Offsets count all bytes of the TCP stream.
 */
#ifndef METASTORE_RAFTD_PEER_FLOW_H
#define METASTORE_RAFTD_PEER_FLOW_H

#include <stdint.h>

/*
 * The receiver sends a receipt whenever its offset reaches another multiple of this size. The size
 * is part of the peer wire protocol.
 */
#define PEER_FLOW_RECEIPT_BYTES UINT64_C(8192)

#define PEER_FLOW_WINDOW_MIN     (2 * PEER_FLOW_RECEIPT_BYTES)
#define PEER_FLOW_WINDOW_INITIAL (4 * PEER_FLOW_RECEIPT_BYTES)
#define PEER_FLOW_WINDOW_MAX     (UINT64_C(16) * 1024 * 1024)

struct peer_flow {
    uint64_t window_bytes;
    uint64_t sent_offset;
    uint64_t received_offset;
    /*
     * The round-trip time is measured from sending this stream offset until the peer reports it as
     * received. 0 if no measurement is running.
     */
    uint64_t timed_offset;
    uint64_t timed_at_us;
    /* End of the current burst of writes. Only the last write of a burst is timed. */
    uint64_t burst_end_us;
    uint64_t timed_in_flight_bytes; /* Bytes in flight when the round-trip measurement began. */
    /* Peak number of bytes in flight since the last timed round trip. */
    uint64_t peak_bytes;
    uint64_t base_us; /* Round-trip time of the idle link. */
    /* Number of consecutive round trips that took longer than the target. */
    unsigned late_count;
    uint64_t late_since_us, late_shortest_us;
};

/* Starts flow control after sent_offset bytes. round_trip_us is a first estimate. */
void peer_flow_init(struct peer_flow *flow, uint64_t sent_offset, uint64_t round_trip_us);

/* Returns the number of bytes that may be sent now. */
uint64_t peer_flow_allowance(const struct peer_flow *flow);

/* Records that the stream has been written up to `offset`. */
void peer_flow_sent(struct peer_flow *flow, uint64_t offset, uint64_t now_us);

/* Handles a receipt. Returns MS_EPROTO if `offset` is beyond the bytes that were sent. */
int peer_flow_received(struct peer_flow *flow, uint64_t offset, uint64_t now_us);

/* Returns true if a receiver whose last receipt was for reported_offset must send another. */
bool peer_flow_is_receipt_due(uint64_t reported_offset, uint64_t offset);

#endif
