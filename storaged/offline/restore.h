/*
 * Creates the data directory of a new cluster's node from a backup.
 *
 * A backup is a snapshot (snapshot/format.h), which can include later log entries
 * (snapshot/log_suffix.h). The restored node gets that snapshot with a new cluster membership, and
 * a log with those entries. It applies them when it starts, and its revision then jumps
 * (storaged/state_machine/revision_bump.h). The node also gets a new cluster ID. All nodes that are
 * restored from the same file with the same membership get the same new ID.
 */
#ifndef METASTORE_STORAGED_OFFLINE_RESTORE_H
#define METASTORE_STORAGED_OFFLINE_RESTORE_H

#include <stdint.h>

#include "common/base/err.h"
#include "common/config/config.h"
#include "common/node/conf_state.h"
#include "storaged/snapshot/verify.h"

struct restore_options {
    int fd;           /* The backup file. Borrowed, and must be seekable. */
    const char *name; /* Name of the backup, used in error messages. */
    uint64_t digest;  /* Expected digest, from an earlier snapshot_verify() of the file. */
    /*
     * Node configuration. Only its node_dir, raft_log and max_request_bytes fields are used. The
     * directory node_dir must exist and must contain no storaged files.
     */
    const struct ms_config *config;
    /* Membership of the new cluster. If its cluster ID is 0, the restore derives one. */
    const struct ms_conf_state *conf;
    /*
     * A string that is hashed into the new cluster ID. Clusters restored from the same backup get
     * different IDs if their tokens differ, or if they have only one member. May be "".
     */
    const char *token;
    /* All revisions that the new cluster assigns are higher than this value. May be 0. */
    uint64_t min_revision;
    /* Like min_revision, but it may differ between the nodes, because it only raises the term. */
    uint64_t used_revision;
    /*
     * If true, the new cluster continues at the backup's revision and keeps its history, instead of
     * raising the revision (storaged/state_machine/revision_bump.h). min_revision must then be 0.
     */
    bool keep_revision;
    /* An entry that another member knows to be committed, or 0. The backup need not contain it. */
    raft_index commit_index;
    raft_term commit_term;
    /*
     * Optional callback that receives the number of backup bytes read so far. Returning false
     * cancels the restore with MS_EAGAIN.
     */
    bool (*on_progress)(void *ctx, uint64_t read_bytes);
    void *ctx;
};

/*
 * Returns a hash of the backup's digest, the membership and the token, from which
 * ms_cluster_id_after() makes the restored cluster's ID. It is never 0, and differs from the ID
 * that the same members would get if they started a new, empty cluster.
 */
uint64_t restore_cluster_id(const struct ms_conf_state *conf, uint64_t digest, const char *token);

/*
 * Durably writes the restored snapshot and log. The caller creates the node directory and removes
 * that directory after an error. *summary describes the backup. *cluster_id is set to the new
 * cluster's ID. Errors:
 *
 *   MS_ECORRUPT      the backup is corrupt or does not match options->digest
 *   MS_EINVAL        the backup is empty: no entry was ever applied
 *   MS_EUNAVAILABLE  --raft-log rocksdb was requested, but RocksDB is not available
 *   MS_ENOSPC, MS_EIO, MS_ENOMEM, MS_EAGAIN
 */
int restore_run(const struct restore_options *options, struct snapshot_summary *summary,
                uint64_t *cluster_id, struct ms_err *err);

#endif
