/*
 * The version of this build, and the cluster versions that it supports.
 *
 * The cluster version is part of the replicated state. It determines which commands may enter the
 * log and what they do. It is raised once every member supports a later version, and is never
 * lowered. deploy/docs/upgrading.md lists the versions and states the compatibility policy.
 */
#ifndef METASTORE_COMMON_NODE_VERSION_H
#define METASTORE_COMMON_NODE_VERSION_H

#include <stdint.h>

#include "common/base/err.h"

/* The oldest release that this build accepts as a peer, and what to do about an older one. */
#define MS_RELEASE_MIN        "0.5.0"
#define MS_RELEASE_MIN_ADVICE "upgrade all members to " MS_RELEASE_MIN " first"

/* The version at which every log begins. */
#define MS_CLUSTER_VERSION_1 1u
/* Released in 0.2.0. The commands of a released version and their results must not change. */
#define MS_CLUSTER_VERSION_2 2u
/* Released in 0.3.0. Adds zones, standbys, timestamps and separated RocksDB values. */
#define MS_CLUSTER_VERSION_3 3u
/* Released in 0.5.0. Adds tenants. */
#define MS_CLUSTER_VERSION_4 4u
/* Not released yet. The membership keeps the peer URLs that a member had before. */
#define MS_CLUSTER_VERSION_5 5u

/*
 * The lowest version at which this build serves, which MS_RELEASE_MIN must support. Entries of the
 * earlier versions are only replayed.
 */
#define MS_CLUSTER_VERSION_MIN MS_CLUSTER_VERSION_3
/* The latest of these versions. Read it only through ms_version_cluster_max(). */
#define MS_CLUSTER_VERSION_MAX MS_CLUSTER_VERSION_5

/* Returns the highest cluster version that this build supports. */
uint32_t ms_version_cluster_max(void);

/*
 * Returns MS_OK if this build supports the cluster version `version`, and MS_EVERSION otherwise.
 * The error message begins with `subject`, which should name the data that requires the version.
 */
int ms_version_check_cluster(uint64_t version, const char *subject, struct ms_err *err);

/*
 * Identifies this release and its version of RocksDB. Members exchange the files of a RocksDB
 * checkpoint only if their values are equal. Returns 0 in a build without RocksDB.
 */
uint64_t ms_version_checkpoint_format(void);

#endif
