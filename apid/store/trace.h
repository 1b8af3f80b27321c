/*
 * The time that one client request spends in each stage, for the log of slow requests.
 *
 * A front end owns the trace and passes it with each store call. The store advances the trace with
 * timestamps that it already has or that storaged reports, so tracing a fast request needs no extra
 * clock reads.
 */
#ifndef METASTORE_APID_STORE_TRACE_H
#define METASTORE_APID_STORE_TRACE_H

#include <stdint.h>

#include "common/base/clock.h"

/* X(enumerator, name in the log) */
#define STORE_STAGES(X)                                                                  \
    X(APID, "apid")               /* decoding, and waiting for space in raftd's ring */  \
    X(AUTH, "auth")               /* verifying or hashing a password; changing a user */ \
    X(READ_INDEX, "read_index")   /* waiting for the leader's commit index */            \
    X(REPLICATION, "replication") /* until the entry is committed and locally durable */ \
    X(LEADER, "leader")           /* waiting for the leader's response to a query */     \
    X(APPLY_WAIT, "apply_wait")   /* waiting until earlier entries have been applied */  \
    X(APPLY, "apply")             /* applying the batch that contains the entry */       \
    X(EXECUTION, "execution")     /* executing a read */                                 \
    X(RESPONSE, "response")       /* returning the result to apid, and sending its pages */

enum store_stage {
#define STORE_STAGE_ENUM(id, name) STORE_STAGE_##id,
    STORE_STAGES(STORE_STAGE_ENUM)
#undef STORE_STAGE_ENUM
    STORE_STAGE_COUNT
};

/* To start a trace, zero it and set `since` to the start of the request. */
struct store_trace {
    struct ms_instant since; /* start of the current stage */
    enum store_stage stage;
    bool has_timed_out;
    uint64_t ns[STORE_STAGE_COUNT]; /* time per stage, excluding the running stage */
};

/*
 * Ends the current stage at the time `at`, and enters `stage`. If `at` is before the start of the
 * current stage, that stage gets a duration of 0. `trace` may be NULL.
 */
static inline void store_trace_enter(struct store_trace *trace, enum store_stage stage,
                                     struct ms_instant at)
{
    if (trace == NULL) {
        return;
    }
    if (at.ns > trace->since.ns) {
        trace->ns[trace->stage] += at.ns - trace->since.ns;
        trace->since = at;
    }
    trace->stage = stage;
}

/*
 * Starts timing a store call, whose first stage is `stage`. If this is the request's first store
 * call, the stage is timed from the start of the request, which saves reading the clock. `trace`
 * may be NULL.
 */
static inline void store_trace_begin_call(struct store_trace *trace, enum store_stage stage)
{
    if (trace != NULL && trace->stage == STORE_STAGE_APID) {
        trace->stage = stage;
    } else if (trace != NULL) {
        store_trace_enter(trace, stage, ms_clock_now());
    }
}

#endif
