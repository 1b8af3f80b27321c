/*
 * Fills the timeline (common/status/timeline.h), so that any one member can chart all of them.
 *
 * Each new sample goes to all members. A member that connects also gets the whole timeline, which
 * restores what it has missed in a partition or lost in a restart. Nothing is acknowledged, because
 * a lost sample only leaves a gap in a chart.
 */
#ifndef METASTORE_RAFTD_REPORTS_TIMELINE_GOSSIP_H
#define METASTORE_RAFTD_REPORTS_TIMELINE_GOSSIP_H

#include "common/status/metrics.h"
#include "raftd/peer/peers.h"

/* Set the first three fields, and zero the rest. The pointers are borrowed. */
struct timeline_gossip {
    node_id self;
    const struct peers_network *network;
    struct ms_metrics *metrics;
    struct timeline_transfer {
        node_id to; /* 0 if the slot is unused. */
        size_t cursor;
    } transfers[MS_STATUS_MEMBERS_MAX];
    size_t turn;              /* The transfer that sends next. */
    struct ms_instant bucket; /* See ms_clock_take_token(). */
};

/* Takes and sends a sample if one is due, and continues the transfers. Call it on every tick. */
void timeline_gossip_tick(struct timeline_gossip *gossip, const struct ms_conf_state *conf,
                          struct ms_instant now);

/* Starts to transfer the timeline to a peer, unless all slots are in use. */
void timeline_gossip_connected(struct timeline_gossip *gossip, node_id peer);

/* Stores the samples of a PEERS_CONTROL_TIMELINE message. Returns MS_EPROTO at a truncated one. */
int timeline_gossip_handle(struct timeline_gossip *gossip, const uint8_t *data, size_t len_bytes);

#endif
