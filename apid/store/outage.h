/*
 * Decides whether this member can serve current data, and if not, why (common/node/outage.h).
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
     * a committed Raft index; if this member takes too long to apply it, the member counts as
     * lagging
     */
    raft_index target;
    /* start of the wait for `target` to be applied; 0 before the first check */
    struct ms_instant target_since;
    bool is_lagging;

    /*
     * A sample of the cluster's commit index, and the time it was taken. Once this member has
     * applied that index, current_at advances to that time.
     */
    raft_index stale_target;
    struct ms_instant stale_target_at;
    /* this member has applied all entries that it knew to be committed at this time */
    struct ms_instant current_at;
};

/*
 * Returns the reason, if any, why this member cannot serve current data according to `health`. Call
 * this function at short intervals, and only if health->has_raft is true. The function does not
 * detect a halt, in which storaged stops applying entries.
 *
 * A member is lagging if it stays behind another voter for longer than a time limit. The limit is
 * OUTAGE_ELECTION_TIMEOUTS election timeouts or the request timeout, whichever is longer.
 */
enum ms_outage outage_detect(struct outage_detector *detector, const struct store_health *health,
                             struct ms_instant now);

/*
 * Returns how stale this member's data may be, in milliseconds. While there is a leader, the
 * detector samples the cluster's commit index. The result is the age of the newest sample that this
 * member has applied. Until a sample is applied, it is the time since the first outage_detect().
 */
uint64_t outage_staleness_ms(const struct outage_detector *detector, struct ms_instant now);

#endif
