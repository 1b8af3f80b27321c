/*
 * Copies leases with their ids and TTLs, so that their holders can go on renewing them in the
 * target. The functions return the same errors as client_invoke().
 *
 * A watch reports no grants, so a lease is copied when a key names it, or when a listing shows it.
 * The leases of a standby never expire.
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
    bool is_last_round; /* Set by the caller, so that leases with reusable ids are read again. */
};

/* Initializes an empty set of copied leases. Borrows the source and the sink. */
void copy_leases_init(struct copy_leases *leases, const struct copy_source *source,
                      struct copy_sink *sink);

/* Forgets the copied leases, which stay in the target. The struct can be reused. */
void copy_leases_fini(struct copy_leases *leases);

/*
 * Records the leases that already exist in the target as copied leases. Forgets all others. The
 * next copy_leases_sync() copies each lease again, or finds that it has ended in the source.
 */
int copy_leases_adopt(struct copy_leases *leases, struct ms_err *err);

/* Copies the leases of the given keys, unless they have been copied already. */
int copy_leases_ensure(struct copy_leases *leases, const struct records *keys, struct ms_err *err);

/* Copies the source's new leases, and marks those that it no longer has as ended. */
int copy_leases_sync(struct copy_leases *leases, struct ms_err *err);

/*
 * Removes the leases that had ended in the source by the given revision. The caller must have
 * written all changes up to that revision to the target.
 */
int copy_leases_remove_ended(struct copy_leases *leases, uint64_t revision, struct ms_err *err);

/* Sets *is_equal to true if the target has exactly the copied leases. */
int copy_leases_compare(const struct copy_leases *leases, bool *is_equal, struct ms_err *err);

#endif
