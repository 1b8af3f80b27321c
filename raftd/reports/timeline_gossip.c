#include "raftd/reports/timeline_gossip.h"

#include "common/base/wire.h"
#include "common/status/timeline.h"

/*
 * All transfers together send about 25 kbit/s. They use the connections of the heartbeats, and when
 * a partition ends, those of many members share one link.
 */
#define SAMPLES_PER_MESSAGE 8
#define MESSAGE_INTERVAL_MS 200

/* A message is a sequence of samples. Other fields would need a new kind of message. */
static void wire_sample(struct ms_wire *wire, struct v3_sample *sample)
{
    MS_WIRE_U64(wire, &sample->member);
    MS_WIRE_U64(wire, &sample->time_ms);
    MS_WIRE_U32(wire, &sample->duration_ms);
    MS_WIRE_U32(wire, &sample->writes);
    MS_WIRE_U32(wire, &sample->reads);
    MS_WIRE_U32(wire, &sample->failed);
    MS_WIRE_U32(wire, &sample->rejected);
    MS_WIRE_U32(wire, &sample->write_p50_us);
    MS_WIRE_U32(wire, &sample->write_p99_us);
    MS_WIRE_U32(wire, &sample->read_p99_us);
    MS_WIRE_U32(wire, &sample->slowest_us);
    MS_WIRE_U32(wire, &sample->fsync_p50_us);
    MS_WIRE_U32(wire, &sample->fsync_p99_us);
    MS_WIRE_U32(wire, &sample->apid_down_us);
    MS_WIRE_U32(wire, &sample->raftd_down_us);
    MS_WIRE_U32(wire, &sample->storaged_down_us);
    MS_WIRE_U32(wire, &sample->started_s);
    MS_WIRE_U32(wire, &sample->elected_s);
}

static int send_samples(const struct timeline_gossip *gossip, node_id to, struct v3_sample *samples,
                        size_t count)
{
    uint8_t message[PEERS_CONTROL_BYTES_MAX];
    struct ms_wire wire = ms_wire_writer(message, sizeof(message));

    for (size_t i = 0; i < count; i++) {
        wire_sample(&wire, &samples[i]);
    }
    return peers_network_send_control(gossip->network, to, PEERS_CONTROL_TIMELINE, message,
                                      wire.used_bytes);
}

static void continue_transfer(const struct timeline_gossip *gossip,
                              struct timeline_transfer *transfer, uint64_t wall_ms)
{
    struct v3_sample samples[SAMPLES_PER_MESSAGE];
    size_t count = 0;

    while (count < SAMPLES_PER_MESSAGE &&
           ms_timeline_next(gossip->metrics, wall_ms, &transfer->cursor, &samples[count])) {
        count++;
    }
    if (count == 0 || send_samples(gossip, transfer->to, samples, count) != MS_OK) {
        transfer->to = 0;
    }
}

void timeline_gossip_tick(struct timeline_gossip *gossip, const struct ms_conf_state *conf,
                          struct ms_instant now)
{
    const uint64_t wall_ms = ms_clock_wall_ms();
    struct v3_sample sample;

    if (ms_timeline_sample(gossip->metrics, gossip->self, wall_ms, now, &sample)) {
        for (size_t i = 0; i < conf->member_count; i++) {
            if (conf->members[i].id != gossip->self) {
                (void)send_samples(gossip, conf->members[i].id, &sample, 1);
            }
        }
    }
    for (size_t i = 0; i < MS_STATUS_MEMBERS_MAX; i++) {
        struct timeline_transfer *transfer = &gossip->transfers[gossip->turn];

        if (transfer->to != 0) {
            if (!ms_clock_take_token(&gossip->bucket, now, MESSAGE_INTERVAL_MS, 1)) {
                return;
            }
            continue_transfer(gossip, transfer, wall_ms);
        }
        gossip->turn = (gossip->turn + 1) % MS_STATUS_MEMBERS_MAX;
    }
}

void timeline_gossip_connected(struct timeline_gossip *gossip, node_id peer)
{
    struct timeline_transfer *slot = NULL;

    for (size_t i = 0; i < MS_STATUS_MEMBERS_MAX; i++) {
        if (gossip->transfers[i].to == peer || (gossip->transfers[i].to == 0 && slot == NULL)) {
            slot = &gossip->transfers[i];
        }
    }
    if (slot != NULL) {
        *slot = (struct timeline_transfer){.to = peer};
    }
}

int timeline_gossip_handle(struct timeline_gossip *gossip, const uint8_t *data, size_t len_bytes)
{
    struct ms_wire wire = ms_wire_reader(data, len_bytes);
    struct v3_sample sample = {0};

    while (ms_wire_left_bytes(&wire) > 0) {
        wire_sample(&wire, &sample);
        if (wire.has_failed) {
            return MS_EPROTO;
        }
        ms_timeline_store(gossip->metrics, gossip->self, ms_clock_wall_ms(), &sample);
    }
    return MS_OK;
}
