/*
 * Writes changes, leases and users to a standby with the Mirror call (common/kv/import.h). The
 * functions return the same errors as client_invoke().
 */
#ifndef METASTORE_SUPERVISOR_CTL_COPY_SINK_H
#define METASTORE_SUPERVISOR_CTL_COPY_SINK_H

#include "common/kv/import.h"
#include "supervisor/ctl/client/client.h"
#include "supervisor/ctl/client/record.h"

/* The state of a trial, which finds out whether the standby would accept the writes. */
struct copy_trial {
    uint64_t added_bytes;        /* Estimates how much the standby would grow. */
    uint64_t accepted_bytes;     /* The largest write so far. */
    size_t accepted_value_bytes; /* The largest value so far. */
};

/* To initialize this struct, set the `client` field and zero all other fields. */
struct copy_sink {
    struct client *client;
    struct copy_trial *trial; /* If not NULL, writes have no effect. */
    uint64_t epoch;
    uint64_t compact_revision; /* Every write compacts the standby up to here, as far as it can. */
    /* Stored with every write. Its revision is the last one that has been written. */
    struct ms_standby_position position;
    struct records pending; /* The changes for the next write, oldest first. */
    size_t pending_bytes;
};

#define COPY_SINK_LAG_UNKNOWN UINT64_MAX

/* Stores sink->position in the standby. */
int copy_sink_store(struct copy_sink *sink, struct ms_err *err);

/* Like copy_sink_store(), and records that the standby is at most lag_ms behind the source. */
int copy_sink_report(struct copy_sink *sink, uint64_t lag_ms, struct ms_err *err);

/* Returns the revision of the last change that was added or written. */
uint64_t copy_sink_revision(const struct copy_sink *sink);

/* Returns true if the pending changes should be written before another revision is added. */
bool copy_sink_is_full(const struct copy_sink *sink);

/* Appends a copy of a change. Returns MS_EINVAL, and names the key, if that is too long. */
int copy_sink_add(struct copy_sink *sink, const struct record *change, struct ms_err *err);

/*
 * Writes the pending changes, which must be whole revisions, and clears them even on error. Each
 * revision is atomic. Returns MS_ERANGE for one that exceeds MS_STANDBY_STAGED_BYTES_MAX or changes
 * a key twice, and MS_EINVAL for a value that is too large.
 */
int copy_sink_flush(struct copy_sink *sink, struct ms_err *err);

/* Discards the pending changes. The sink can be reused. */
void copy_sink_fini(struct copy_sink *sink);

/* Grants or removes any number of leases with distinct ids. Sorts the array. */
int copy_sink_write_leases(struct copy_sink *sink, struct v3_import_lease *leases, size_t count,
                           struct ms_err *err);

/*
 * Changes a user or a role. Returns MS_EEXIST if the change adds a user or role that already
 * exists, and MS_ENOENT if it refers to a user or role that does not exist.
 */
int copy_sink_write_auth(struct copy_sink *sink, const struct ms_auth_change *change,
                         struct ms_err *err);

/* Describes a key that differs between the standby and the source, and returns MS_ECORRUPT. */
int copy_sink_differs(struct ms_bytes key, uint64_t revision, struct ms_err *err);

#endif
