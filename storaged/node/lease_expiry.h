/*
 * Lease expiry: connects the lessor to the rest of storaged.
 *
 * This module keeps the lessor in sync with the lease table and with this node's Raft role. On the
 * leader, it proposes lease expirations and lease checkpoints. It also serves lease queries, and
 * the renewals that need no log entry.
 */
#ifndef METASTORE_STORAGED_NODE_LEASE_EXPIRY_H
#define METASTORE_STORAGED_NODE_LEASE_EXPIRY_H

#include <stddef.h>
#include <stdint.h>

#include "common/base/clock.h"
#include "common/base/err.h"
#include "common/config/config.h"
#include "common/ipc/catalog.h"
#include "common/status/status_page.h"
#include "storaged/engine/engine.h"
#include "storaged/raft_link/applier.h"
#include "storaged/state_machine/apply.h"
#include "storaged/state_machine/apply_times.h"

/*
 * LEASE_EXPIRY_CHECK_MS is the minimum interval between checks for leases that have expired or need
 * a checkpoint. One check expires at most LEASE_EXPIRY_BATCH_MAX leases.
 */
#define LEASE_EXPIRY_CHECK_MS  100
#define LEASE_EXPIRY_BATCH_MAX 512

/* Time that clients get to repeat their renewals after a backlog has been applied. */
#define LEASE_EXPIRY_GRACE_MS 2000

struct lease_expiry_options {
    /* The node's configuration. This pointer and the following pointers are borrowed. */
    const struct ms_config *config;
    /* the status page, which shows whether this node is the leader */
    const struct ms_status_page *page;
    struct applier *applier;
    struct engine *engine;
    struct apply *apply;
    /*
     * the times at which log entries were applied, which let lease timers resume after storaged
     * restarts; if NULL, the timers start over instead
     */
    struct apply_times *apply_times;
};

struct lease_expiry;

/*
 * Creates the table of lease timers (the lessor), and starts a timer for every existing lease.
 * Returns MS_ENOMEM if allocation fails.
 */
int lease_expiry_create(const struct lease_expiry_options *options, struct lease_expiry **out,
                        struct ms_err *err);

/*
 * Frees the lease expiry module. Call this function before the state machine is destroyed. Accepts
 * NULL.
 */
void lease_expiry_destroy(struct lease_expiry *expiry);

/*
 * Switches to a new engine and state machine (both borrowed) and reloads all leases. Returns
 * MS_ENOMEM if allocation fails.
 */
int lease_expiry_switch(struct lease_expiry *expiry, struct engine *engine, struct apply *apply,
                        struct ms_err *err);

/*
 * Proposes the lease expirations and checkpoints that are due. Call this function after each
 * applied batch of entries and on each tick. The call is cheap unless a periodic check is due.
 * Returns MS_ENOMEM if the lessor failed to allocate a timer for a lease.
 */
int lease_expiry_run(struct lease_expiry *expiry, struct ms_instant now, struct ms_err *err);

/*
 * Builds the response to a lease query. Writes the header to *info, the payload to dst and the
 * payload length to *used. `dst` must be large enough for one key of MS_KEY_BYTES_MAX bytes and its
 * length prefix. Returns MS_OK or an engine error.
 */
int lease_expiry_read(struct lease_expiry *expiry, const struct ms_lease_read *read,
                      struct ms_lease_info *info, uint8_t *dst, size_t capacity_bytes, size_t *used,
                      struct ms_err *err);

/*
 * Handles another member's renewal or its query for the remaining time of a lease, by setting
 * time->remaining_ms. For a query, returns false if this node is not the leader or has not applied
 * the log up to time->renewal_index yet.
 */
bool lease_expiry_measure(struct lease_expiry *expiry, struct ms_lease_time *time);

#endif
