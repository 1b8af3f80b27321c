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

/* To initialize this struct, set the fields from `source` to `activity`, and zero the others. */
struct copy_users {
    const struct copy_source *source;
    struct copy_sink *sink;
    struct copy_activity *activity;

    bool source_has_auth; /* True if authentication is enabled in the source. */
    bool target_has_auth;
    bool is_written;          /* True once the target has everything in `changes`. */
    uint64_t auth_revision;   /* The source's auth revision at the last copy, or 0 if unknown. */
    uint64_t target_revision; /* The target's auth revision after the last copy. */
    /* Encoded changes that recreate the source's users and roles, as last read. */
    struct buffer changes;
    json_t *copied_users; /* The set of the names of the users whose passwords were copied. */
};

/*
 * Copies the source's users and roles to the target, unless they are unchanged since the last call.
 * Warns about every difference that remains afterwards.
 *
 * Neither root nor the user that this command logs in as ever loses access.
 */
int copy_users_sync(struct copy_users *users, struct ms_err *err);

/* Returns true if the source is known to have changed since the last copy_users_sync(). */
bool copy_users_are_outdated(const struct copy_users *users);

/* Enables authentication in the target if the source had it enabled at the last copy. */
int copy_users_enable(struct copy_users *users, struct ms_err *err);

/* Frees the struct's memory. */
void copy_users_fini(struct copy_users *users);

#endif
