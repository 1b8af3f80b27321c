/*
 * The store that receives a copy. This module writes keys and leases to it with the Import call,
 * which common/kv/import.h describes, or with the Mirror call if the store is a standby. The
 * functions return the same errors as client_invoke().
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

    /* is_mirror is true if the target is a standby. Only then are `epoch` and `position` set. */
    bool is_mirror;
    uint64_t epoch;
    /* How far the copy has progressed, including the pending changes. Stored in the standby. */
    struct ms_standby_position position;
    /*
     * If keeps_complete is set, a new copy of the keys has not changed the standby yet. Requests
     * without keys then carry `complete` instead of `position`, so that the standby stays
     * promotable if it cannot accept keys, for example because it is full.
     */
    bool keeps_complete;
    struct ms_standby_position complete;
};

#define COPY_SINK_LAG_UNKNOWN UINT64_MAX

/*
 * Keeps a copy that is resumed from raising the target's revision again, which would end the
 * target's watches. Call this function before the first copy_sink_stay_above().
 */
void copy_sink_resume(struct copy_sink *sink, uint64_t source_revision, uint64_t target_revision);

/*
 * Makes the next write raise the target's revision above source_revision, the source's current
 * revision, if that is necessary (common/kv/revision_jump.h).
 */
void copy_sink_stay_above(struct copy_sink *sink, uint64_t source_revision);

/*
 * Raises the target's revision to at least sink->floor. If the target is a standby, also stores
 * sink->position there. sink->pending must be empty.
 */
int copy_sink_raise(struct copy_sink *sink, struct ms_err *err);

/*
 * Does what copy_sink_raise() does, and also records that the standby is at most lag_ms behind the
 * source. Pass COPY_SINK_LAG_UNKNOWN to record no lag. The target must be a standby.
 */
int copy_sink_report(struct copy_sink *sink, uint64_t lag_ms, struct ms_err *err);

/* Returns true if `changes` and the sink's pending changes can be sent in a single write. */
bool copy_sink_fits(const struct copy_sink *sink, const struct record *changes, size_t count);

/*
 * Appends a copy of `change` to the pending changes. If changes are already pending, first call
 * copy_sink_fits() with `change` and all other changes that must be in the same write.
 */
int copy_sink_add(struct copy_sink *sink, const struct record *change, struct ms_err *err);

/*
 * Writes the pending changes to the target. If a key has changed several times, only its last
 * change is written. The pending changes are cleared even on error. The write is atomic if the
 * target is a standby, or if the changes fit in one request. If the target cannot store a key, the
 * error names that key.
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
