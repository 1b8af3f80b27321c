/*
 * Keeps a standby's users and roles equal to the source's. The functions return the same errors as
 * client_invoke().
 */
#ifndef METASTORE_SUPERVISOR_CTL_COPY_USERS_H
#define METASTORE_SUPERVISOR_CTL_COPY_USERS_H

#include "supervisor/ctl/copy/auth_state.h"
#include "supervisor/ctl/copy/findings.h"
#include "supervisor/ctl/copy/sink.h"

/* To initialize this struct, set the fields from `source` to `activity`, and zero the others. */
struct copy_users {
    const struct copy_source *source;
    struct copy_sink *sink;
    struct copy_activity *activity;

    struct ms_instant poll_at; /* When an etcd 3.4 is checked next. The caller may advance this. */
    const char *difference;    /* What the last copy had to leave different, or NULL. */

    struct ms_auth wanted;    /* The source's state, as last read. */
    uint64_t wanted_revision; /* The source's auth revision before that, or 0 if it is unknown. */
    bool is_wanted_exact;
};

/*
 * Copies the users and roles, unless both clusters are unchanged since an exact copy. This command
 * never loses its access to the standby, and never disables authentication there. Fails if the
 * source requires authentication, and the standby cannot be made to.
 */
int copy_users_sync(struct copy_users *users, struct ms_err *err);

/* Reports what a takeover would leave different or could not check. Changes nothing. */
int copy_users_try(struct copy_users *users, struct copy_findings *findings, struct ms_err *err);

/* Returns true if an error means that a cluster rejects this command's login. */
bool copy_users_is_locked_out(int status, const struct ms_err *err);

/* Returns MS_EBUSY if either cluster has changed since the copy that sink->position records. */
int copy_users_check_unchanged(const struct copy_users *users, struct ms_err *err);

/*
 * If the standby requires authentication, prints the commands that would make the source's users
 * and roles equal to the standby's again. Returns MS_EBUSY if there are any.
 */
int copy_users_list_undo(struct copy_users *users, struct ms_err *err);

/* Frees the struct's memory. */
void copy_users_fini(struct copy_users *users);

#endif
