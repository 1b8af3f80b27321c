/*
 * The file `members` in the data directory of a node that was started with --initial-cluster
 * instead of --id.
 *
 * The file records what the node knew about the cluster at its first start, and replaces
 * --initial-cluster, --join and --cluster-token at later starts. raftd needs these facts until the
 * Raft log holds the complete membership. The file has exactly four lines:
 *
 *     members = 1=http://10.0.0.1:2380 4=http://10.0.0.4:2380
 *     join = 1
 *     join-index = 17
 *     token = etcd-cluster
 *
 * The file has a checksummed copy (common/os/file_copy.h), which takes precedence while it is
 * valid.
 */
#ifndef METASTORE_SUPERVISOR_DATADIR_MEMBERS_FILE_H
#define METASTORE_SUPERVISOR_DATADIR_MEMBERS_FILE_H

#include "common/base/err.h"
#include "common/config/config.h"

/*
 * Sets the fields `members`, `join`, `join_index` and `cluster_token` from the file in
 * config->node_dir. Returns MS_ENOENT if the file is missing, MS_ECORRUPT if it is malformed, and
 * MS_EIO if it cannot be read.
 */
int members_file_read(struct ms_config *config, struct ms_err *err);

/* Like members_file_read(), but returns MS_ECORRUPT even if the copy is valid. */
int members_file_check(const char *node_dir, struct ms_err *err);

/*
 * Restores a corrupt file from its copy, or a corrupt copy from the file. The caller must hold the
 * lock of the data directory. A failure is logged and is harmless.
 */
void members_file_repair(const char *node_dir);

/* Durably writes the file and its copy in config->node_dir. Returns MS_EIO on failure. */
int members_file_write(const struct ms_config *config, struct ms_err *err);

#endif
