#include "raftd/peer/flow.h"

#include <sys/param.h>

#include "common/err.h"

/*
 * The queuing delay that the window allows is half the base round-trip time, within these limits.
 * The lower limit keeps scheduling delays on a fast network from shrinking the window.
 */
#define QUEUE_US_MIN UINT64_C(50000)
#define QUEUE_US_MAX UINT64_C(150000)

/*
 * Upper limit when the base round-trip time (that of the idle link) is raised. The base is raised
 * if delays persist even at the minimum window, because the route may have changed. The delays can
 * also come from another connection's queued data. Without this limit, two connections could keep
 * raising each other's base.
 */
#define RAISED_BASE_US_MAX UINT64_C(500000)

/*
 * A single late receipt can come from a busy process or a lost packet. The window shrinks only
 * after LATE_COUNT late receipts in a row over at least LATE_US_MIN, or after receipts have been
 * late for LATE_US_MAX.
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
     * Time the last write of a burst, because only the later writes see the queuing delay that the
     * burst causes. Time only a write that makes the receiver send a receipt at once.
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
 * Grows the window after a receipt that arrived on time. The window grows to at most twice the
 * bytes that were actually in flight.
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
