/*
 * Copies users, roles and permissions. The functions return the same errors as client_invoke().
 *
 * No call of etcd's API returns a password hash. This module therefore saves a snapshot of the
 * source in a temporary file, and has the offline helper read the users and roles from it.
 */
#ifndef METASTORE_SUPERVISOR_CTL_COPY_USERS_H
#define METASTORE_SUPERVISOR_CTL_COPY_USERS_H

#include "supervisor/ctl/copy/sink.h"
#include "supervisor/ctl/copy/source.h"

/* To initialize this struct, set the fields from `source` to `ctx`, and zero the others. */
struct copy_users {
    const struct copy_source *source;
    struct copy_sink *sink;
    bool may_replace;              /* If true, the target's own users and roles are replaced. */
    copy_progress_fn *on_download; /* Receives the progress of the snapshot, in bytes. */
    copy_progress_fn *on_write;    /* Receives the number of changes that have been written. */
    void (*warn)(void *ctx, const char *text);
    void *ctx;

    /* True if this command lacks permission to read the source's users and roles. */
    bool is_denied;
    bool source_has_auth; /* True if authentication is enabled in the source. */
    bool target_has_auth;
    bool is_written;          /* True once the target has everything in `changes`. */
    uint64_t auth_revision;   /* The source's auth revision at the last copy, or 0 if unknown. */
    uint64_t target_revision; /* The target's auth revision after the last copy. */
    /* Encoded changes that recreate the source's users and roles, as last read. */
    struct buffer changes;
    /*
     * The copied users and roles, as JSON objects keyed by name. Each value is true, except for a
     * user whose password was not copied.
     */
    json_t *user_names;
    json_t *role_names;
};

/*
 * Copies the source's users and roles to the target, unless they are unchanged since the last call.
 * Warns about every difference that remains afterwards.
 *
 * Users and roles that this module did not create are changed only if may_replace is set. Neither
 * root nor the user that this command logs in as ever loses access.
 */
int copy_users_sync(struct copy_users *users, struct ms_err *err);

/* Warns that users and roles are not copied, if the source has any. */
int copy_users_skip(const struct copy_users *users, struct ms_err *err);

/* Enables authentication in the target if the source had it enabled at the last copy. */
int copy_users_enable(struct copy_users *users, struct ms_err *err);

/* Frees the struct's memory. */
void copy_users_fini(struct copy_users *users);

#endif
