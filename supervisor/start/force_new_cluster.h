/*
 * Implements --force-new-cluster, which makes this node the only member of a new cluster.
 *
 * The node backs up its own data directory and restores it, as `metastorectl restore` would. It
 * keeps its member id and every entry of its log. It gets a new cluster id, so the old members
 * cannot connect to it. Its revision jumps above every revision of the old cluster.
 *
 * The file `force-new-cluster` in the data directory records that the last start had the option.
 * The option is ignored while that file exists, so an option that was left in a unit file cannot
 * split a cluster that has grown again. A start without the option removes the file.
 */
#ifndef METASTORE_SUPERVISOR_START_FORCE_NEW_CLUSTER_H
#define METASTORE_SUPERVISOR_START_FORCE_NEW_CLUSTER_H

#include "common/base/err.h"
#include "supervisor/start/context.h"

/*
 * Call this function at every start, with the data directory locked and no worker running. Even
 * without the option, it completes a replacement of the data that a crash interrupted. After an
 * error, the directory still holds either the old data or the complete new data.
 */
int force_new_cluster_run(const struct start_context *start, struct ms_err *err);

#endif
