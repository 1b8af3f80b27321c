/*
 * Tests the transfer of the timeline to peers that connect.
 */
#include "raftd/reports/timeline_gossip.h"

#include <criterion/criterion.h>

#include "common/base/le.h"
#include "common/status/timeline.h"

#define SELF         1
#define GONE         2
#define LAST         7
#define SAMPLES      100
#define SAMPLE_BYTES 80

static struct ms_instant now;
static size_t sent_bytes;
static size_t received[LAST + 1];

static int send_control(struct peers *peers, node_id to, enum peers_control kind,
                        const uint8_t *data, size_t len_bytes)
{
    (void)peers;
    cr_assert_eq(kind, PEERS_CONTROL_TIMELINE);
    sent_bytes += len_bytes;
    /* The node's own samples are not counted, because they depend on the real clock. */
    for (size_t at = 0; at < len_bytes; at += SAMPLE_BYTES) {
        received[to] += ms_le_get_u64(data + at) == GONE;
    }
    return to == GONE ? MS_EPEER : MS_OK;
}

Test(timeline_gossip, transfers_share_one_rate_and_are_not_duplicated)
{
    static const struct ms_conf_state no_members;
    const struct peers_network network = {.send_control = send_control};
    const uint64_t wall_ms = ms_clock_wall_ms() / MS_TIMELINE_PERIOD_MS * MS_TIMELINE_PERIOD_MS;
    struct timeline_gossip gossip = {.self = SELF, .network = &network};
    struct ms_metrics_page *page;

    cr_assert_eq(ms_metrics_page_create(NULL, &page, NULL), MS_OK);
    gossip.metrics = ms_metrics_slot(page, MS_ROLE_RAFTD, 0);
    for (uint64_t age = 0; age < SAMPLES; age++) {
        const struct v3_sample sample = {.member = GONE,
                                         .time_ms = wall_ms - age * MS_TIMELINE_PERIOD_MS};

        ms_timeline_store(gossip.metrics, SELF, wall_ms, &sample);
    }
    for (node_id peer = GONE; peer <= LAST; peer++) {
        timeline_gossip_connected(&gossip, peer);
    }
    timeline_gossip_tick(&gossip, &no_members, now);
    /* The first slot is free now, but this peer already has one. */
    timeline_gossip_connected(&gossip, LAST);
    for (uint64_t elapsed_ms = 0; elapsed_ms < 30000; elapsed_ms += 10) {
        cr_assert_leq(sent_bytes, PEERS_CONTROL_BYTES_MAX + 4 * elapsed_ms);
        now = ms_clock_add_ms(now, 10);
        timeline_gossip_tick(&gossip, &no_members, now);
    }
    for (node_id peer = GONE + 1; peer <= LAST; peer++) {
        cr_assert_eq(received[peer], SAMPLES);
    }
    ms_metrics_page_unmap(page);
}
