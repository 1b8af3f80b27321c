/*
 * History holds: keep automatic history compaction from removing revisions that readers on any
 * member still need. A hold is the oldest revision that a reader needs.
 *
 * This module reads the holds of the local apids from the status page, and reports the
 * lowest one to all other members. A member that becomes leader therefore already knows the other
 * members' holds. The module also writes the lowest hold of all peers to the status page, where
 * storaged reads it.
 *
 * A report expires unless it is repeated, so a member that is down or partitioned cannot block
 * compaction.
 */
#ifndef METASTORE_RAFTD_REPORTS_HISTORY_HOLDS_H
#define METASTORE_RAFTD_REPORTS_HISTORY_HOLDS_H

#include "common/base/clock.h"
#include "common/node/conf_state.h"
#include "common/status/status_page.h"
#include "raftd/peer/peers.h"

/* Minimum interval between two reports of the oldest revision that this node's readers need. */
#define HISTORY_HOLDS_REPORT_MS 50
/*
 * Interval at which this node repeats its report if the oldest revision that its readers need has
 * not changed.
 */
#define HISTORY_HOLDS_REPEAT_MS 1000
/* Each peer reports the oldest revision that it needs. A report expires after this time. */
#define HISTORY_HOLDS_EXPIRY_MS 5000

struct peer_hold {
    node_id id;
    uint64_t revision;
    struct ms_instant expires_at; /* The peer's report is ignored after this time. */
};

struct history_holds {
    node_id self;
    const struct peers_network *network;
    struct ms_status_page *page;
    /*
     * The oldest revision that each peer needs. After raftd restarts, one extra element protects
     * the oldest revision that was needed before the restart, while the peers report again.
     */
    struct peer_hold peers[MS_STATUS_MEMBERS_MAX + 1];
    uint64_t sent_revision;
    struct ms_instant sent_at;
};

/* Initializes `holds`. `network` and `page` must outlive `holds`. */
void history_holds_init(struct history_holds *holds, node_id self,
                        const struct peers_network *network, struct ms_status_page *page,
                        struct ms_instant now);

/*
 * Expires old reports from peers, and tells the members in `conf` the oldest revision that this
 * node's readers need. Call this function on every tick.
 *
 * Set is_stalled if the node cannot store new entries. The node then reports that it needs no old
 * revision, because its readers cannot advance and would block compaction indefinitely.
 */
void history_holds_tick(struct history_holds *holds, const struct ms_conf_state *conf,
                        bool is_stalled, struct ms_instant now);

/* Makes the next tick repeat this node's report. Call this function when a peer has connected. */
void history_holds_repeat(struct history_holds *holds);

/*
 * Records a peer's report of the oldest revision that its readers need. Returns MS_EPROTO if the
 * message is malformed.
 */
int history_holds_handle_report(struct history_holds *holds, node_id from, const uint8_t *data,
                                size_t len_bytes, struct ms_instant now);

#endif
