/*
 * Copies leases with their ids and TTLs, so that their holders can go on renewing them in the
 * target. The functions return the same errors as client_invoke().
 *
 * Until clients move to the target, they renew their leases only in the source. This module
 * therefore keeps the copies alive, which the code calls "holding" them. It gives each copy at
 * least a minute to live, so that short leases need no extra renewals, and renews all copies in a
 * few large requests. The leases of a standby never expire, so they need no renewal.
 */
#ifndef METASTORE_SUPERVISOR_CTL_COPY_LEASES_H
#define METASTORE_SUPERVISOR_CTL_COPY_LEASES_H

#include "common/base/hash_table.h"
#include "supervisor/ctl/copy/sink.h"
#include "supervisor/ctl/copy/source.h"

struct copy_leases {
    const struct copy_source *source;
    struct copy_sink *sink;
    /* The copied leases. There can be no more of them than the target cluster accepts. */
    struct ms_hash_table table;
    size_t ended_count; /* Number of copied leases that no longer exist in the source. */
    uint64_t round;     /* Number of calls of copy_leases_sync(). */
    bool cannot_list;   /* True if the source's user may not list the leases. */
    struct ms_instant renew_at;
};

/* Initializes an empty set of copied leases. Borrows the source and the sink. */
void copy_leases_init(struct copy_leases *leases, const struct copy_source *source,
                      struct copy_sink *sink);

/* Forgets the copied leases, which stay in the target. The struct can be reused. */
void copy_leases_fini(struct copy_leases *leases);

/*
 * Records the leases that already exist in the target as copied leases. `leases` must be empty. The
 * next copy_leases_sync() copies each lease again, or finds that it has ended in the source.
 */
int copy_leases_adopt(struct copy_leases *leases, struct ms_err *err);

/* Copies the leases of the given keys, unless they have been copied already. */
int copy_leases_ensure(struct copy_leases *leases, const struct records *keys, struct ms_err *err);

/*
 * Checks which of the copied leases no longer exist in the source, and marks them as ended. If the
 * whole key space is being copied rather than a prefix, also copies the source's new leases, and
 * reports progress to on_progress.
 */
int copy_leases_sync(struct copy_leases *leases, copy_progress_fn *on_progress, void *ctx,
                     struct ms_err *err);

/*
 * Removes the leases that had ended in the source by the given revision. The caller must have
 * written all changes up to that revision to the target.
 */
int copy_leases_remove_ended(struct copy_leases *leases, uint64_t revision, struct ms_err *err);

/*
 * Renews the copied leases in the target when a renewal is due. Returns MS_ENOENT if a lease has
 * already expired there, which means that the lease's keys have been deleted.
 */
int copy_leases_hold(struct copy_leases *leases, struct ms_err *err);

/* Stops holding the leases. Each then expires after its TTL, unless its holder renews it. */
int copy_leases_release(struct copy_leases *leases, struct ms_err *err);

#endif
