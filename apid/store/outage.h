/*
 * Decides whether this member can serve current data, and if not, why (common/outage.h).
 *
 * Short interruptions, such as an election or the restart of a worker, are not outages. Requests
 * wait for them to pass, and streams stay open. The detector does no I/O and reads no clock.
 */
#ifndef METASTORE_APID_STORE_OUTAGE_H
#define METASTORE_APID_STORE_OUTAGE_H

#include "apid/store/store.h"

/* Number of election timeouts without a leader after which an outage begins, as in etcd. */
#define OUTAGE_ELECTION_TIMEOUTS 3

struct outage_detector {
    /* The caller sets the two timeout fields and zeroes all other fields. */
    uint64_t election_timeout_ms;
    uint64_t request_timeout_ms;

    /*
     * a committed Raft index that this member is expected to apply; the member is lagging if it
     * takes too long to do so
     */
    raft_index target;
    /*
     * time at which the outage detector started waiting for the Raft index in `target` to be
     * applied; 0 before the first check
     */
    struct ms_instant target_since;
    bool is_lagging;

    /* for measuring staleness: the cluster's commit index at the time stale_target_at */
    raft_index stale_target;
    struct ms_instant stale_target_at;
    /*
     * time as of which this member's data is current: it has applied every entry that it knew to be
     * committed then
     */
    struct ms_instant current_at;
};

/*
 * Returns the reason, if any, why this member cannot serve current data according to `health`. Call
 * this function at short intervals, and only if health->has_raft is true. The function does not
 * detect a halt, in which storaged stops applying entries.
 *
 * A member counts as lagging while it takes too long to apply entries that it knows to be
 * committed. The time limit is OUTAGE_ELECTION_TIMEOUTS election timeouts or the request timeout,
 * whichever is longer. Because the limit is at least the request timeout, linearizable reads on a
 * lagging member time out.
 */
enum ms_outage outage_detect(struct outage_detector *detector, const struct store_health *health,
                             struct ms_instant now);

/*
 * Returns how far this member's data is behind, in milliseconds. The result is the time since the
 * member observed the latest commit index that it has now applied. Only indexes observed while
 * there was a leader count. If there is none yet, returns the time since the first outage_detect().
 */
uint64_t outage_staleness_ms(const struct outage_detector *detector, struct ms_instant now);

#endif
