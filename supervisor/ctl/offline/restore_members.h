/*
 * Compares the members of a restored cluster with the members that etcd's data lists.
 *
 * etcd ignores --initial-cluster after the first start, so the flag is often out of date. If
 * members are restored with an incomplete list, they could form several clusters, each of which
 * accepts writes.
 */
#ifndef METASTORE_SUPERVISOR_CTL_OFFLINE_RESTORE_MEMBERS_H
#define METASTORE_SUPERVISOR_CTL_OFFLINE_RESTORE_MEMBERS_H

#include <stddef.h>

#include "common/base/err.h"
#include "supervisor/ctl/cli/arguments.h"
#include "supervisor/ctl/offline/restore_source.h"

/*
 * Compares the `count` members of the new cluster with the members in the etcd data of `source`.
 * Prints warnings and etcd's members to standard error.
 *
 * Returns MS_EINVAL if the new cluster has fewer members than the etcd cluster. There are two
 * exceptions: the source is an etcd snapshot, or --shrink-cluster was given.
 */
int restore_members_check(const struct arguments *arguments, const struct source *source,
                          size_t count, struct ms_err *err);

#endif
