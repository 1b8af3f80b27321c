/*
 * Creates a backup from whatever is readable in corrupt data directories of one cluster.
 *
 * Every valid state holds only committed entries, so the salvage starts from the newest one of any
 * source, whether or not that source has a log. The readable records of all logs then continue it
 * as far as they can (storaged/log/salvage.h). No source is modified.
 */
#ifndef METASTORE_STORAGED_OFFLINE_SALVAGE_H
#define METASTORE_STORAGED_OFFLINE_SALVAGE_H

#include "common/base/err.h"
#include "common/ipc/offline.h"
#include "storaged/offline/check.h"
#include "storaged/offline/saved_state.h"
#include "storaged/startup/corrupt_log.h"

/* Zero-initialize this struct. Only `result` is for the caller. */
struct salvage {
    struct saved_state state;    /* The newest valid state. This struct owns its descriptor. */
    struct ms_log_position base; /* The last entry in that state. */
    struct corrupt_log_sources logs;
    struct corrupt_log_sources all_logs; /* The same, and the kept files of repaired logs. */
    size_t directory_count;
    node_id member;      /* The member of the last directory, or 0 if it is unknown. */
    uint64_t cluster_id; /* 0 until a source has revealed it. */
    bool has_other_cluster;
    raft_index seen_index;       /* The highest index of any state, even of a corrupt snapshot. */
    struct ms_log_position hint; /* The newest commit hint of any directory. */
    struct ms_offline_salvage result;
};

/*
 * Adds the data directory of a stopped node, and reports its corrupt files as findings.
 * options->config->id and options->data_id may be 0. Returns MS_EINVAL if the directory belongs to
 * another cluster than an earlier source. Can also return MS_EVERSION, MS_ENOSPC, MS_EIO or
 * MS_ENOMEM, but corruption is not an error.
 */
int salvage_add_directory(struct salvage *salvage, const struct check_options *options,
                          const char *scratch_dir, struct ms_err *err);

/*
 * Adds the state in a backup, but not its log suffix. fd is borrowed. Returns MS_EINVAL like
 * salvage_add_directory(), or the errors of snapshot_verify().
 */
int salvage_add_backup(struct salvage *salvage, int fd, const char *name, struct ms_err *err);

/*
 * Writes the backup to the borrowed descriptor fd, and sets salvage->result. Needs space in
 * scratch_dir for the log and for a shutdown copy. Returns MS_ECORRUPT if nothing is usable,
 * or the errors of extract_write().
 */
int salvage_write(struct salvage *salvage, const char *scratch_dir,
                  const struct check_events *events, int fd, struct ms_err *err);

/* Frees what the struct holds. */
void salvage_fini(struct salvage *salvage);

#endif
