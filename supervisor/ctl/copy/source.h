/*
 * The store that is copied: a running etcd or metastore. This module only reads from it. The
 * functions return the same errors as client_invoke().
 */
#ifndef METASTORE_SUPERVISOR_CTL_COPY_SOURCE_H
#define METASTORE_SUPERVISOR_CTL_COPY_SOURCE_H

#include "common/ipc/offline.h"
#include "supervisor/ctl/cli/credentials.h"
#include "supervisor/ctl/client/scan.h"

/* A client of the source, and the credentials that it borrows. */
struct copy_source_login {
    struct credentials credentials;
    struct client client;
};

/*
 * Initializes a zeroed struct from --from, the other --from-* options and --timeout. Returns
 * MS_EUSAGE if an option is invalid. Call client_fini() even after an error.
 */
int copy_source_login_init(struct copy_source_login *login, const struct arguments *arguments,
                           struct ms_err *err);

struct copy_source {
    struct client *client;
    uint64_t bytes_per_s; /* The limit for snapshots and comparisons, or 0 for none. */
    bool is_etcd; /* Set by copy_attach_check(). A metastore below cluster version 3 counts too. */
};

/* Reads the source's current revision and cluster id into *out, without reading any keys. */
int copy_source_probe(const struct copy_source *source, struct page *out, struct ms_err *err);

/* Reads the status of one member. *out has a header, and is valid until the next call. */
int copy_source_status(const struct copy_source *source, const struct v3_status_response **out,
                       struct ms_err *err);

/*
 * Returns MS_EUSAGE if the source and the target are the same cluster. The check may grant a lease
 * in the target, so do not call it on a standby, which is read-only.
 */
int copy_source_check_distinct(const struct copy_source *source, struct client *target,
                               struct ms_err *err);

/* Sets *ids to a new, sorted array with the ids of all leases. The caller must free it. */
int copy_source_list_leases(const struct copy_source *source, uint64_t **ids, size_t *count,
                            struct ms_err *err);

struct copy_lease {
    uint64_t ttl_s; /* As granted, or 0 if the lease does not exist. */
    uint32_t tenant;
};

/* Reads the TTLs and the owners of up to CLIENT_REQUESTS_MAX leases. */
int copy_source_read_ttls(const struct copy_source *source, const uint64_t *ids, size_t count,
                          struct copy_lease *out, struct ms_err *err);

/* Counts the source's users and roles together. Requires the root role. */
int copy_source_count_names(const struct copy_source *source, size_t *count, struct ms_err *err);

/*
 * Reads a number that changes with every change of the users and roles. The number is 0 if the
 * source is too old to report it.
 */
int copy_source_auth_revision(const struct copy_source *source, uint64_t *revision,
                              struct ms_err *err);

/*
 * Like copy_source_auth_revision(), and also finds out whether the source requires authentication.
 * Works without the root role, and with etcd 3.4. In those cases, *revision can be 0.
 */
int copy_source_auth_state(const struct copy_source *source, uint64_t *revision, bool *is_enabled,
                           struct ms_err *err);

/* Returns the time that reading len_bytes takes at the source's rate limit. */
uint64_t copy_source_cost_ms(const struct copy_source *source, uint64_t len_bytes);

/* What a long operation is doing. The ticker of the clients shows it. */
struct copy_activity {
    const char *what; /* NULL between operations. */
    uint64_t done;
    uint64_t total;
};

struct copy_extract {
    int fd; /* The resulting file, or -1. The caller must close it, even after an error. */
    uint64_t revision;
    uint64_t compact_revision;
    bool has_warned; /* True if something could not be converted. */
};

/*
 * Downloads a snapshot of the source, and has the offline helper run `work` on it, which is
 * MS_OFFLINE_EXTRACT_USERS or MS_OFFLINE_EXTRACT_SEED for `revision`. Returns MS_EBUSY if the
 * download would fill the quota of an etcd.
 */
int copy_source_extract(const struct copy_source *source, enum ms_offline_work work,
                        uint64_t revision, struct copy_activity *activity, struct copy_extract *out,
                        struct ms_err *err);

#endif
