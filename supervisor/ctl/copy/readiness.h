/*
 * Decides whether a takeover will finish with the source's state. The checks change neither
 * cluster, and do not disturb a running mirror. They add to `findings`, and return the errors of
 * client_invoke() or copy_attach_check().
 */
#ifndef METASTORE_SUPERVISOR_CTL_COPY_READINESS_H
#define METASTORE_SUPERVISOR_CTL_COPY_READINESS_H

#include "supervisor/ctl/copy/fence.h"
#include "supervisor/ctl/copy/follower.h"

/*
 * Makes all checks with a follower that is not attached. Unless is_dry_run, omits those that
 * follower_run() makes anyway.
 */
int readiness_check(struct follower *follower, struct fence *fence, bool is_dry_run,
                    struct copy_findings *findings, struct ms_err *err);

/* Checks that the target has all its voters, and space for added_bytes more. */
int readiness_check_target(struct client *target, uint64_t added_bytes,
                           struct copy_findings *findings, struct ms_err *err);

#endif
