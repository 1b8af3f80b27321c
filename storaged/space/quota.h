/*
 * Measures the database size, and enforces --quota-backend-bytes after entries have been applied.
 *
 * The database size covers the keys, their history and the leases, without the overhead of the
 * storage engine. It therefore falls as soon as the history is compacted.
 *
 * apid rejects the puts that it expects to exceed the quota (apid/store/quota.c). This module
 * raises the NOSPACE alarm for the puts that apid misses: concurrent puts, and puts through a
 * member with a larger quota.
 *
 * A standby raises no alarm. Its source has already accepted the writes, and the alarm would also
 * hold up the later deletes that make space again.
 */
#ifndef METASTORE_STORAGED_SPACE_QUOTA_H
#define METASTORE_STORAGED_SPACE_QUOTA_H

#include <stdint.h>

#include "common/base/clock.h"
#include "common/config/config.h"
#include "common/status/status_page.h"
#include "storaged/raft_link/applier.h"

/* All pointers are borrowed. */
struct quota_options {
    const struct ms_config *config; /* may change at run time */
    struct ms_status_page *page;
    struct applier *applier;
};

/* Set `options` and zero the other fields to initialize it. */
struct quota {
    struct quota_options options;
    bool has_caught_up; /* true once the entries that were committed before startup are applied */
    raft_index replay_index; /* the commit index when this process first saw a leader */
    /* number of applied puts (live_size.puts) at the last quota_run() call */
    uint64_t puts;
    /*
     * The commit index at the time the quota was found to be exceeded, or 0 if no alarm is pending.
     * The NOSPACE alarm is proposed only after this index has been applied.
     */
    raft_index alarm_index;
    struct ms_instant propose_at; /* earliest time at which the alarm is proposed again */
};

/*
 * Publishes the database size, and proposes the NOSPACE alarm if a put has exceeded the quota.
 * Measuring the size of the keys can take several calls, and *more is set until that is done.
 * Returns the engine's error if reading the keys fails.
 */
int quota_run(struct quota *quota, struct ms_instant now, bool *more, struct ms_err *err);

/*
 * Returns true if this node holds as many leases as its memory budget allows. The apids must then
 * reject new leases. The state machine cannot enforce this limit, because the limit can differ
 * between nodes and all nodes must apply an entry in the same way.
 */
bool quota_has_max_leases(const struct quota *quota);

#endif
