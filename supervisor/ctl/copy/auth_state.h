/*
 * Reads the users and roles of a cluster, and computes the difference between two such states. The
 * functions return the errors of client_invoke(). The caller initializes and frees each state.
 */
#ifndef METASTORE_SUPERVISOR_CTL_COPY_AUTH_STATE_H
#define METASTORE_SUPERVISOR_CTL_COPY_AUTH_STATE_H

#include "common/auth/state.h"
#include "supervisor/ctl/copy/source.h"

/* Replaces *out with what the API shows. Each user gets a password hash that no real user has. */
int copy_auth_list(struct client *client, struct ms_auth *out, struct ms_err *err);

/*
 * Replaces *out with the whole state. No call returns a password hash, so this downloads a
 * snapshot. Sets *is_exact to false, and prints a warning, if something cannot be converted.
 */
int copy_auth_download(const struct copy_source *source, struct copy_activity *activity,
                       struct ms_auth *out, bool *is_exact, struct ms_err *err);

/*
 * Sets *out to the revision to which the import of a tenant has raised a cluster from `revision`,
 * or to 0 if none has.
 */
int copy_auth_find_jump(struct client *client, uint64_t revision, uint64_t *out,
                        struct ms_err *err);

/* Receives a change. An error ends the iteration. */
typedef int copy_auth_fn(void *ctx, const struct ms_auth_change *change, struct ms_err *err);

/* Visits the changes that turn `from` into `to`, in a valid order. Revocations come first. */
int copy_auth_diff(const struct ms_auth *from, const struct ms_auth *to, copy_auth_fn *visit,
                   void *ctx, struct ms_err *err);

/* Prints a change to the standard error, as the arguments of etcdctl in the syntax of Bash. */
void copy_auth_print(const struct ms_auth_change *change);

#endif
