/*
 * The store that receives a copy. This module writes keys and leases to it with the Import call,
 * which common/kv/import.h describes, or with the Mirror call if the store is a standby. The
 * functions return the same errors as client_call().
 */
#ifndef METASTORE_SUPERVISOR_CTL_COPY_SINK_H
#define METASTORE_SUPERVISOR_CTL_COPY_SINK_H

#include "common/kv/import.h"
#include "supervisor/ctl/client/client.h"
#include "supervisor/ctl/client/record.h"

/* To initialize this struct, set the `client` field and zero all other fields. */
struct copy_sink {
    struct client *client;
    uint64_t floor;         /* Every write raises the target's revision to at least this value. */
    uint64_t written;       /* Number of changes that the target has acknowledged. */
    struct records pending; /* The changes for the next write, oldest first. */
    size_t pending_bytes;
    json_t *deleted; /* The set of keys that a pending change deletes. */

    /* The following fields are set only if the target is a standby. */
    bool is_mirror;
    uint64_t epoch;
    /* The position that the standby has once the pending changes are written. */
    struct ms_standby_position position;
};

#define COPY_SINK_LAG_UNKNOWN UINT64_MAX

/*
 * Records that the source has reached source_revision. From the next write on, the target's
 * revisions are higher than source_revision, normally by at least a billion.
 */
void copy_sink_stay_above(struct copy_sink *sink, uint64_t source_revision);

/* Raises the target's revision, and stores a standby's position. No changes may be pending. */
int copy_sink_raise(struct copy_sink *sink, struct ms_err *err);

/*
 * Like copy_sink_raise(), but only for a standby. Also records that the standby has all changes
 * that the source had made lag_ms ago, unless lag_ms is COPY_SINK_LAG_UNKNOWN.
 */
int copy_sink_report(struct copy_sink *sink, uint64_t lag_ms, struct ms_err *err);

/* Returns true if the changes can share one write with the pending changes. */
bool copy_sink_fits(const struct copy_sink *sink, const struct record *changes, size_t count);

/*
 * Appends a copy of `change` to the pending changes. Unless no changes are pending, the caller must
 * first check with copy_sink_fits() that this change and any others to be written with it fit.
 */
int copy_sink_add(struct copy_sink *sink, const struct record *change, struct ms_err *err);

/*
 * Writes the last pending change of each key. No changes are pending afterwards, even on error. In
 * a standby, the write is always atomic. In another target, it is atomic only if it fits in one
 * request. If the target cannot store a key, the error names that key.
 *
 *   MS_ENOENT  The target lacks the lease of a key.
 *   MS_ERANGE  The target is a standby, and the changes exceed MS_STANDBY_STAGED_BYTES_MAX.
 */
int copy_sink_flush(struct copy_sink *sink, struct ms_err *err);

/* Discards the pending changes. The sink can be reused. */
void copy_sink_fini(struct copy_sink *sink);

/*
 * Grants, renews or removes any number of leases with distinct ids. Sorts the array. Returns
 * MS_ENOENT if a lease that should be renewed does not exist.
 */
int copy_sink_write_leases(struct copy_sink *sink, struct v3_import_lease *leases, size_t count,
                           struct ms_err *err);

/*
 * Changes a user or a role. Returns MS_EEXIST if the change adds a user or role that already
 * exists, and MS_ENOENT if it refers to a user or role that does not exist.
 */
int copy_sink_write_auth(struct copy_sink *sink, const struct ms_auth_change *change,
                         struct ms_err *err);

/* Returns MS_EINVAL, and names the key, if a key is too long for the target. */
int copy_sink_check_key(struct bytes key, struct ms_err *err);

#endif
