#include "raftd/peer/flow.h"

#include <sys/param.h>

#include "common/base/err.h"

/*
 * Limits on the queuing delay that flow control tolerates. Between them, it tolerates half the
 * round-trip time of the idle link. Without the lower limit, ordinary scheduling delays would
 * shrink the send window on a fast network.
 */
#define QUEUE_US_MIN UINT64_C(50000)
#define QUEUE_US_MAX UINT64_C(150000)

/*
 * The base round-trip time, which estimates the latency of the idle link, is never raised above
 * this value.
 *
 * A connection raises its base if delays persist even at the minimum window, on the assumption that
 * the route has changed. But the real cause may be data queued by another connection. Without a
 * limit, two connections could keep driving up each other's base.
 */
#define RAISED_BASE_US_MAX UINT64_C(500000)

/*
 * The window shrinks once all receipts have been late for LATE_US_MIN. If fewer than LATE_COUNT
 * receipts arrived in that period, it is extended up to LATE_US_MAX. A single late receipt is not
 * enough, because a busy process or a lost packet can cause it.
 */
#define LATE_COUNT  3u
#define LATE_US_MIN UINT64_C(500000)
#define LATE_US_MAX UINT64_C(2000000)

void peer_flow_init(struct peer_flow *flow, uint64_t sent_offset, uint64_t round_trip_us)
{
    *flow = (struct peer_flow){.window_bytes = PEER_FLOW_WINDOW_INITIAL,
                               .sent_offset = sent_offset,
                               .received_offset = sent_offset,
                               .base_us = round_trip_us};
}

uint64_t peer_flow_allowance(const struct peer_flow *flow)
{
    const uint64_t in_flight_bytes = flow->sent_offset - flow->received_offset;

    return flow->window_bytes > in_flight_bytes ? flow->window_bytes - in_flight_bytes : 0;
}

bool peer_flow_is_receipt_due(uint64_t reported_offset, uint64_t offset)
{
    return offset / PEER_FLOW_RECEIPT_BYTES > reported_offset / PEER_FLOW_RECEIPT_BYTES;
}

void peer_flow_sent(struct peer_flow *flow, uint64_t offset, uint64_t now_us)
{
    if (flow->timed_offset == 0) {
        flow->burst_end_us = now_us + flow->base_us / 8;
    }
    /*
     * Choose the write whose round-trip time is measured. It must be a write that the receiver
     * acknowledges at once. Within a burst, use the last such write, because it sees the queuing
     * delay that the earlier writes cause.
     */
    if (now_us <= flow->burst_end_us && peer_flow_is_receipt_due(flow->sent_offset, offset)) {
        flow->timed_offset = offset - offset % PEER_FLOW_RECEIPT_BYTES;
        flow->timed_at_us = now_us;
        flow->timed_in_flight_bytes = offset - flow->received_offset;
    }
    flow->sent_offset = offset;
    flow->peak_bytes = MAX(flow->peak_bytes, offset - flow->received_offset);
}

static uint64_t queue_us(const struct peer_flow *flow)
{
    return MIN(MAX(flow->base_us / 2, QUEUE_US_MIN), QUEUE_US_MAX);
}

static void set_window(struct peer_flow *flow, uint64_t window_bytes)
{
    flow->window_bytes = MIN(MAX(window_bytes, PEER_FLOW_WINDOW_MIN), PEER_FLOW_WINDOW_MAX);
    flow->late_count = 0;
}

/*
 * Grows the flow control window after the peer has acknowledged data on time. The window grows to
 * at most twice the number of bytes that were in flight.
 */
static void handle_timely(struct peer_flow *flow, uint64_t round_trip_us, uint64_t target_us)
{
    const uint64_t used_bytes = flow->timed_in_flight_bytes;
    const uint64_t wanted_bytes = round_trip_us <= flow->base_us + queue_us(flow) / 4
                                      ? 2 * flow->peak_bytes
                                      : MIN(used_bytes * target_us / round_trip_us, 2 * used_bytes);

    set_window(flow, MAX(flow->window_bytes, wanted_bytes));
}

static void handle_late(struct peer_flow *flow, uint64_t round_trip_us, uint64_t target_us,
                        uint64_t now_us)
{
    uint64_t span_us;

    if (flow->late_count++ == 0) {
        flow->late_since_us = flow->timed_at_us;
        flow->late_shortest_us = round_trip_us;
    }
    flow->late_shortest_us = MIN(flow->late_shortest_us, round_trip_us);
    span_us = now_us - flow->late_since_us;
    if (span_us < (flow->late_count >= LATE_COUNT ? LATE_US_MIN : LATE_US_MAX)) {
        return;
    }
    set_window(flow, flow->window_bytes * target_us / flow->late_shortest_us);
    if (flow->timed_in_flight_bytes <= PEER_FLOW_WINDOW_MIN) {
        flow->base_us = MAX(flow->base_us, MIN(flow->late_shortest_us, RAISED_BASE_US_MAX));
    }
}

int peer_flow_received(struct peer_flow *flow, uint64_t offset, uint64_t now_us)
{
    if (offset > flow->sent_offset) {
        return MS_EPROTO;
    }
    flow->received_offset = MAX(flow->received_offset, offset);
    if (flow->timed_offset != 0 && offset >= flow->timed_offset) {
        const uint64_t round_trip_us = now_us - flow->timed_at_us;
        uint64_t target_us;

        flow->timed_offset = 0;
        flow->base_us = MIN(flow->base_us, round_trip_us);
        target_us = flow->base_us + queue_us(flow);
        if (round_trip_us <= target_us) {
            handle_timely(flow, round_trip_us, target_us);
        } else {
            handle_late(flow, round_trip_us, target_us, now_us);
        }
        flow->peak_bytes = 0;
    }
    return MS_OK;
}
