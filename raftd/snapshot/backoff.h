/*
 * snapshot_backoff: how long to wait before a member is sent a snapshot again that it did not take.
 *
 * The core sends one again as soon as it hears that the last one failed, so that is what is put
 * off: by nothing after the first failure, then by twice as long each time, up to a bound. Pure
 * logic; the caller has the clock and does the telling.
 */
#ifndef METASTORE_RAFTD_SNAPSHOT_BACKOFF_H
#define METASTORE_RAFTD_SNAPSHOT_BACKOFF_H

#include <stdbool.h>
#include <stdint.h>

#include "common/clock.h"
#include "common/types.h"
#include "raftd/core/raft.h"

/* The pause after the second failure in a row, and the longest one. */
#define SNAPSHOT_BACKOFF_MS_MIN 200u
#define SNAPSHOT_BACKOFF_MS_MAX 5000u

/* One member that has failed lately. The content is the module's own. */
struct snapshot_failures {
    node_id peer; /* 0: unused */
    uint32_t consecutive;
    uint64_t start_offset; /* see snapshot_backoff_failed */
    bool waiting;  /* the core has yet to hear of the last one, at due */
    struct ms_instant due;
    struct ms_instant last;
    bool logged;
    struct ms_instant logged_at;
};

struct snapshot_backoff {
    struct snapshot_failures slots[RAFT_MEMBERS_MAX];
};

/* What a failure comes to. */
struct snapshot_backoff_decision {
    uint64_t pause_ms; /* 0: the core is to hear of it now; else snapshot_backoff_due tells when */
    uint32_t consecutive;   /* failures without one that worked */
    bool log;          /* it is time to say so in the log: once per interval for each member */
};

/*
 * A transfer to the member failed that was to go on at byte from of the file (0: or that never
 * began). One that begins further on than the one before tells that something arrives there, and
 * begins the row anew.
 */
struct snapshot_backoff_decision snapshot_backoff_failed(struct snapshot_backoff *backoff, node_id peer,
                                                uint64_t start_offset, struct ms_instant now);

/* A transfer to the member begins: whatever was put off is not to be told any more. */
void snapshot_backoff_started(struct snapshot_backoff *backoff, node_id peer);
/* It worked: the row is over. */
void snapshot_backoff_succeeded(struct snapshot_backoff *backoff, node_id peer);

/* A member whose pause is over, of which the core is to hear now; 0: none. Each comes once. */
node_id snapshot_backoff_due(struct snapshot_backoff *backoff, struct ms_instant now);

#endif
