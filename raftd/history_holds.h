/*
 * History holds: tells the other members the oldest revision that this node's readers need, and
 * collects their reports. Automatic history compaction does not go beyond any of these revisions.
 *
 * The apids publish their holds in the metrics page, and raftd publishes the lowest hold of the
 * peers there for storaged. Every member receives the reports, so a new leader already knows them.
 * A report expires unless it is repeated, so a member that is down or partitioned holds nothing.
 */
#ifndef METASTORE_RAFTD_HISTORY_HOLDS_H
#define METASTORE_RAFTD_HISTORY_HOLDS_H

#include "common/clock.h"
#include "common/conf_state.h"
#include "common/ipc/metrics.h"
#include "raftd/peer/peers.h"

/* Minimum interval between reports. */
#define HISTORY_HOLDS_REPORT_MS 50
/* Interval at which an unchanged hold is reported again. */
#define HISTORY_HOLDS_REPEAT_MS 1000
/* Time after which a peer's report is ignored. */
#define HISTORY_HOLDS_EXPIRY_MS 5000

struct peer_hold {
    node_id id;
    uint64_t revision;
    struct ms_instant expires_at; /* The entry is unused after this time. */
};

struct history_holds {
    node_id self;
    const struct peers_network *network;
    struct ms_metrics *metrics;
    /* The extra entry is for the hold that the previous raftd left in the metrics page. */
    struct peer_hold peers[MS_STATUS_MEMBERS_MAX + 1];
    uint64_t sent_revision;
    struct ms_instant sent_at;
};

/* Initializes the state. network and metrics must outlive it. */
void history_holds_init(struct history_holds *holds, node_id self,
                        const struct peers_network *network, struct ms_metrics *metrics,
                        struct ms_instant now);

/*
 * Expires old reports, and sends this node's hold to the members in conf. Call it on each tick. If
 * is_stalled is set, the node cannot store new entries, so its readers make no progress and hold
 * nothing.
 */
void history_holds_tick(struct history_holds *holds, const struct ms_conf_state *conf,
                        bool is_stalled, struct ms_instant now);

/* Records a peer's report. Returns MS_EPROTO if the message is malformed. */
int history_holds_handle_report(struct history_holds *holds, node_id from, const uint8_t *data,
                                size_t len_bytes, struct ms_instant now);

#endif
