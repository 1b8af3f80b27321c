/*
 * Tests flow control against a simulated link, whose queue has no limit.
 */
#include <criterion/criterion.h>
#include <sys/param.h>

#include "common/base/err.h"
#include "raftd/peer/flow.h"

#define SENDERS_MAX  4
#define RECEIPTS_MAX 4096
#define STEP_US      500u
#define MS           UINT64_C(1000)

struct sender {
    struct peer_flow flow;
    /* The receipts that are on their way, in a ring. */
    uint64_t offsets[RECEIPTS_MAX], due_us[RECEIPTS_MAX];
    size_t first, end;
};

static struct {
    uint64_t kbit, round_trip_us;
    uint64_t pause_us; /* The receiver stops for this long in every 300 ms. */
    uint64_t now_us, busy_until_us;
    size_t sender_count;
    struct sender senders[SENDERS_MAX];
} net;

struct result {
    uint64_t percent; /* Share of the bandwidth that was used. */
    uint64_t queue_us_max;
};

static void start(uint64_t kbit, uint64_t round_trip_us, size_t sender_count)
{
    net.kbit = kbit;
    net.round_trip_us = round_trip_us;
    net.sender_count = sender_count;
    for (size_t i = 0; i < sender_count; i++) {
        peer_flow_init(&net.senders[i].flow, 0, round_trip_us);
    }
}

/* Delivers the due receipts, and sends all that the window allows. Returns the bytes delivered. */
static uint64_t step(struct sender *sender)
{
    struct peer_flow *flow = &sender->flow;
    const uint64_t before = flow->received_offset;
    uint64_t offset = flow->sent_offset;

    while (sender->first < sender->end && net.now_us % (300 * MS) >= net.pause_us &&
           sender->due_us[sender->first % RECEIPTS_MAX] <= net.now_us) {
        const uint64_t reported = sender->offsets[sender->first++ % RECEIPTS_MAX];

        if (peer_flow_received(flow, reported, net.now_us) != MS_OK) {
            cr_assert_fail("a valid receipt was rejected");
        }
    }
    for (uint64_t left = peer_flow_allowance(flow); left > 0;) {
        const uint64_t bytes =
            MIN(left, PEER_FLOW_RECEIPT_BYTES - offset % PEER_FLOW_RECEIPT_BYTES);

        left -= bytes;
        offset += bytes;
        net.busy_until_us = MAX(net.busy_until_us, net.now_us) + bytes * 8000 / net.kbit;
        if (offset % PEER_FLOW_RECEIPT_BYTES == 0) {
            sender->offsets[sender->end % RECEIPTS_MAX] = offset;
            sender->due_us[sender->end++ % RECEIPTS_MAX] = net.busy_until_us + net.round_trip_us;
        }
        peer_flow_sent(flow, offset, net.now_us);
    }
    return flow->received_offset - before;
}

static struct result run(uint64_t seconds)
{
    const uint64_t end_us = net.now_us + seconds * 1000 * MS;
    struct result result = {0};
    uint64_t bytes = 0;

    for (; net.now_us < end_us; net.now_us += STEP_US) {
        for (size_t i = 0; i < net.sender_count; i++) {
            bytes += step(&net.senders[i]);
        }
        result.queue_us_max =
            MAX(result.queue_us_max, MAX(net.busy_until_us, net.now_us) - net.now_us);
    }
    result.percent = bytes * 8 * 100 / (net.kbit * 1000 * seconds);
    return result;
}

static void expect(struct result result, uint64_t percent_min, uint64_t queue_ms_max)
{
    cr_assert_geq(result.percent, percent_min, "used %ju%%", (uintmax_t)result.percent);
    cr_assert_leq(result.queue_us_max, queue_ms_max * MS, "queued %ju us",
                  (uintmax_t)result.queue_us_max);
}

Test(peer_flow, fast_distant_link_is_filled_within_a_second)
{
    start(1000000, 80 * MS, 1);
    (void)run(1);
    expect(run(60), 95, 150);
}

Test(peer_flow, slow_link_keeps_a_short_queue)
{
    start(1000, 300 * MS, 1);
    expect(run(300), 85, 500);
}

Test(peer_flow, queue_does_not_grow_when_connections_share_a_link)
{
    start(1000, 300 * MS, SENDERS_MAX);
    (void)run(10);
    expect(run(300), 90, 800);
}

Test(peer_flow, window_shrinks_with_the_bandwidth)
{
    start(50000, 80 * MS, 1);
    (void)run(5);
    net.kbit = 1000;
    (void)run(20);
    expect(run(20), 85, 400);
}

Test(peer_flow, window_recovers_when_the_route_gets_longer)
{
    start(100000, 2 * MS, 1);
    (void)run(5);
    net.round_trip_us = 200 * MS;
    (void)run(15);
    expect(run(10), 90, 300);
}

Test(peer_flow, busy_receiver_does_not_shrink_the_window)
{
    start(1000000, 200, 1);
    net.pause_us = 100 * MS;
    (void)run(2);
    expect(run(30), 75, 150);
}

Test(peer_flow, unused_window_does_not_grow)
{
    struct peer_flow flow;

    peer_flow_init(&flow, 0, 100);
    for (uint64_t i = 1; i <= 100; i++) {
        peer_flow_sent(&flow, i * PEER_FLOW_RECEIPT_BYTES, i * MS);
        cr_assert_eq(peer_flow_received(&flow, flow.sent_offset, i * MS + 100), MS_OK);
    }
    cr_assert_eq(flow.window_bytes, PEER_FLOW_WINDOW_INITIAL);
    cr_assert_eq(peer_flow_received(&flow, flow.sent_offset + 1, 200 * MS), MS_EPROTO);
}
