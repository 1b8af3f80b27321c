/*
 * Decides whether this member can serve current data, and if not, why (common/outage.h).
 *
 * Short interruptions, such as an election or the restart of a worker, are not outages. Requests
 * wait for them to pass, and streams stay open. The detector does no I/O and reads no clock.
 */
#ifndef METASTORE_APID_STORE_OUTAGE_H
#define METASTORE_APID_STORE_OUTAGE_H

#include "apid/store/store.h"

/* Election timeouts without a leader before an outage begins, as in etcd. */
#define OUTAGE_ELECTION_TIMEOUTS 3

struct outage_detector {
    /* The owner sets these two fields and zeroes the others. */
    uint64_t election_timeout_ms;
    uint64_t request_timeout_ms;

    raft_index target;              /* an index that is known to be committed */
    struct ms_instant target_since; /* when target became known; 0 before the first check */
    bool is_lagging;
};

/*
 * Returns the outage that `health` shows, other than a halt. Call it at short intervals.
 * health->has_raft must be set.
 *
 * A member is lagging if it has not applied an entry that it has known to be committed for longer
 * than both OUTAGE_ELECTION_TIMEOUTS and the request timeout. Linearizable reads on such a member
 * time out. The lag ends when the member applies entries within that time again.
 */
enum ms_outage outage_detect(struct outage_detector *detector, const struct store_health *health,
                             struct ms_instant now);

#endif
