/*
 * Reaches each member of an etcd cluster by itself, and compares the members with each other.
 * Several releases of etcd could leave them with different data, and raised no alarm.
 */
#ifndef METASTORE_SUPERVISOR_CTL_COPY_MEMBERS_H
#define METASTORE_SUPERVISOR_CTL_COPY_MEMBERS_H

#include "supervisor/ctl/copy/findings.h"
#include "supervisor/ctl/copy/source.h"

struct copy_member {
    char name[64];
    char peer_url[MS_CLIENT_URLS_BYTES];
    uint64_t id;
    uint64_t size_bytes;
    bool is_learner;
    bool is_reached;
    struct client client; /* If is_reached. It accepts responses only from this member. */
};

/* Starts zeroed. */
struct copy_members {
    struct copy_member *at;
    size_t count;
};

/*
 * Replaces *members, and looks for each one at the endpoints of `source`. With is_thorough, its
 * own client URLs come first; otherwise it must serve a read at once. Reports each voter that is
 * not found. Returns the errors of client_invoke().
 */
int copy_members_find(struct copy_members *members, struct client *source, bool is_thorough,
                      struct copy_findings *findings, struct ms_err *err);

/* Returns MS_EBUSY if the source has other members by now, or the errors of client_invoke(). */
int copy_members_check_unchanged(const struct copy_members *members, struct client *source,
                                 struct ms_err *err);

/*
 * Reports whether the voters differ in their revisions, keys, history, leases or users. Of a large
 * database, only the current keys are compared, at up to bytes_per_s (0 for no limit) and with
 * progress in *activity. That, and reading many users, happens only if is_thorough. Returns
 * MS_EINTR if it is interrupted.
 */
int copy_members_compare(struct copy_members *members, bool is_thorough, uint64_t bytes_per_s,
                         struct copy_activity *activity, struct copy_findings *findings,
                         struct ms_err *err);

/* Closes the connections, and zeroes the struct. */
void copy_members_fini(struct copy_members *members);

#endif
