/*
 * Decides whether a member is slow, and why. The status command, the console, the events and the
 * metric all get their result here.
 *
 * Slowness is only shown. It is not a problem (enum ms_problem), so it affects neither the
 * cluster's state, nor readiness, nor the choice of a leader.
 */
#ifndef METASTORE_COMMON_STATUS_SLOWNESS_H
#define METASTORE_COMMON_STATUS_SLOWNESS_H

#include "common/status/status_page.h"

#define MS_SLOWNESS_TEXT_BYTES 640

enum ms_slow_cause {
    MS_SLOW_NONE,
    MS_SLOW_DISK,
    MS_SLOW_LINK,
    MS_SLOW_BANDWIDTH,
    MS_SLOW_APPLY,
    MS_SLOW_READS,
    MS_SLOW_WRITES,
    MS_SLOW_REPLAYS,
    MS_SLOW_UNKNOWN,
};

struct ms_slowness {
    enum ms_slow_cause cause;
    node_id member;
    uint64_t request_ms;                 /* how long its slow requests take, or 0 if it has none */
    node_id at;                          /* the member at which the cause lies */
    node_id peer;                        /* the other end of a link, or 0 */
    uint64_t level;                      /* of the signal that shows the cause */
    const struct ms_slow_source *source; /* points into the status; NULL unless load plays a part */
};

/* Diagnoses one member from the reports of all. Performs no I/O and reads no clock. */
struct ms_slowness ms_slowness_diagnose(const struct ms_raft_status *raft, node_id member);

/* Returns the name of a cause, as used in JSON and in events. */
const char *ms_slowness_cause_name(enum ms_slow_cause cause);

/* Describes a slow member in one line without a final period. Returns dst. */
const char *ms_slowness_describe(const struct ms_slowness *slow,
                                 char dst[static MS_SLOWNESS_TEXT_BYTES]);

#endif
