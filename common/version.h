/*
 * The version of this build, and the cluster versions that it supports.
 *
 * The cluster version is part of the replicated state. It determines which commands may enter the
 * log and what they do. It is raised once every member supports a later version, and is never
 * lowered. deploy/docs/upgrading.md lists the versions and states the compatibility policy.
 */
#ifndef METASTORE_COMMON_VERSION_H
#define METASTORE_COMMON_VERSION_H

#include <stdint.h>

#include "common/err.h"

/* The version of a cluster whose version has never been raised. */
#define MS_CLUSTER_VERSION_1 1u
#define MS_CLUSTER_VERSION_2 2u

/*
 * Returns the highest cluster version that this build supports. This is a function, so that the
 * upgrade tests can build an older version by replacing one object.
 */
uint32_t ms_version_cluster_max(void);

/*
 * Returns MS_OK if this build supports a cluster version. Otherwise returns MS_EVERSION, with a
 * message that begins with `subject`, which names the data that has the version.
 */
int ms_version_check_cluster(uint64_t version, const char *subject, struct ms_err *err);

#endif
