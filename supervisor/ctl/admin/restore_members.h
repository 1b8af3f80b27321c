/*
 * Compares the members of a restored cluster with the members that etcd's data lists.
 *
 * etcd ignores --initial-cluster after the first start, so the flag is often out of date. Members
 * that are restored with short lists could form several clusters, each of which accepts writes.
 */
#ifndef METASTORE_SUPERVISOR_CTL_ADMIN_RESTORE_MEMBERS_H
#define METASTORE_SUPERVISOR_CTL_ADMIN_RESTORE_MEMBERS_H

#include <stddef.h>

#include "common/err.h"
#include "supervisor/ctl/admin/restore_source.h"
#include "supervisor/ctl/cli/arguments.h"

/*
 * Checks a new cluster of `count` members against a source that holds etcd's data. Prints warnings
 * and etcd's members to standard error. Returns MS_EINVAL if the source is the database of a member
 * of a larger cluster, unless --shrink-cluster was given.
 */
int restore_members_check(const struct arguments *arguments, const struct source *source,
                          size_t count, struct ms_err *err);

#endif
