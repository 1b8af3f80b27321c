/*
 * restore: a new cluster's data dir out of a backup.
 *
 * A backup is a snapshot (snapshot/format.h). What becomes of it is the state of a node whose log
 * begins right behind that snapshot: the same data, history, revision and answers to operations,
 * under another cluster's membership. All nodes that are restored from the same file for the same
 * membership come to the same cluster, and no node of the old one to theirs.
 */
#ifndef METASTORE_STORAGED_OFFLINE_RESTORE_H
#define METASTORE_STORAGED_OFFLINE_RESTORE_H

#include <stdbool.h>
#include <stdint.h>

#include "common/conf_state.h"
#include "common/config/config.h"
#include "common/err.h"
#include "storaged/snapshot/verify.h"

struct restore_options {
    int fd;           /* of the backup, seekable; borrowed */
    const char *name; /* of it, for errors */
    uint64_t digest;  /* as snapshot_verify told it: the file must not have changed since */
    /* node_dir is there and has nothing of storaged in it; raft_log, max_request_bytes. */
    const struct ms_config *config;
    const struct ms_conf_state *conf; /* of the new cluster; its cluster id is not looked at */
    const char *token;                /* tells apart clusters of the same origin; may be "" */
    /* Called with the bytes of the backup that were read so far; false: MS_EAGAIN. May be NULL. */
    bool (*on_progress)(void *ctx, uint64_t read_bytes);
    void *ctx;
};

/*
 * The id of the cluster that a backup with this digest becomes: a hash of that, of the membership
 * and of the token; never 0, and none that a list of founders has.
 */
uint64_t restore_cluster_id(const struct ms_conf_state *conf, uint64_t digest, const char *token);

/*
 * Writes snapshot and log, durably. The caller makes the directory, and removes it after an error.
 * *facts is of the backup, with the revision and keys that its tail leads to (replay.h);
 * *cluster_id is the new cluster.
 *
 *   MS_ECORRUPT  the backup is damaged, or not the one that has this digest
 *   MS_EINVAL    it holds nothing: no entry was ever applied
 *   MS_EUNAVAILABLE  --raft-log rocksdb, and there is no RocksDB
 *   MS_ENOSPC, MS_EIO, MS_ENOMEM, MS_EAGAIN
 */
int restore_run(const struct restore_options *options, struct snapshot_summary *summary,
                uint64_t *cluster_id, struct ms_err *err);

#endif
