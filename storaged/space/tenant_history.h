/*
 * What tenants need of the history: protection from each other (pacer.h), and news of compactions.
 *
 * Kubernetes learns of a compaction only from MS_TENANT_COMPACT_KEY, which the API server that
 * compacts would write. A tenant cannot, so the leader does.
 */
#ifndef METASTORE_STORAGED_SPACE_TENANT_HISTORY_H
#define METASTORE_STORAGED_SPACE_TENANT_HISTORY_H

#include "common/status/status_page.h"
#include "storaged/raft_link/applier.h"
#include "storaged/space/pacer.h"

/* Minimum interval between two writes of MS_TENANT_COMPACT_KEY. */
#define TENANT_HISTORY_ANNOUNCE_MS 60000

/* Starts zeroed. */
struct tenant_history {
    uint64_t announced_revision; /* the compaction revision that the key is known to have */
    struct ms_instant announce_at;
    struct pacer pacer;
};

/* Runs the pacer, and publishes which tenants must wait. */
void tenant_history_pace(struct tenant_history *history, const struct pacer_input *input,
                         struct ms_storaged_status *status);

/* Proposes to write the compaction revision to the key, if that is due. Only for the leader. */
void tenant_history_announce(struct tenant_history *history, struct applier *applier,
                             struct ms_instant now);

#endif
