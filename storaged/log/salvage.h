/*
 * Salvage: builds a valid Raft log from the readable records of corrupt logs.
 *
 * The new log starts after a committed entry, the *base*, whose effects the caller has in a state.
 * A reader passes the records of one log directory to this module, in the order in which they were
 * written, and reports a *gap* wherever records may be missing.
 *
 * A gap can hide entries that overwrote earlier ones. Records after a gap are therefore used only
 * once the Log Matching property (Raft 5.3) shows that they continue the new log. That is the case
 * if both logs have an entry with the same index and term, or if two neighboring entries have the
 * same term, because one leader then created both.
 */
#ifndef METASTORE_STORAGED_LOG_SALVAGE_H
#define METASTORE_STORAGED_LOG_SALVAGE_H

#include <stddef.h>
#include <stdint.h>

#include "common/base/err.h"
#include "common/base/types.h"
#include "storaged/log/store.h"

struct log_salvage;

/*
 * Passes all readable records in `directory` to the log_salvage_*() functions below, and modifies
 * nothing. Corrupt, unreadable and missing files are gaps, not errors. Returns the errors of those
 * functions, MS_ENOMEM, or MS_EIO for a failure that is not corruption, such as a missing
 * permission.
 */
typedef int log_salvage_reader(const char *directory, struct log_salvage *salvage,
                               struct ms_err *err);

struct log_salvage_source {
    log_salvage_reader *read;
    const char *directory;
};

struct log_salvage_result {
    struct ms_log_position end; /* Last entry of the new log, or the base. */
    /*
     * The term and vote of the newest readable hard state. `commit` is the highest index of the new
     * log that is known to be committed.
     */
    struct ms_hard_state hard_state;
    /* The most up-to-date position at which the readable records of a source end. */
    struct ms_log_position source_end;
    raft_index source_commit; /* The highest commit index in any readable hard state. */
    bool ends_with_gap;       /* True if records may be missing after the last one of a source. */
    struct ms_err corruption; /* Cause of the first gap. Its status is MS_OK if there is no gap. */
};

struct log_salvage_options {
    /* Logs of one cluster. Each may fill the gaps of the others. */
    const struct log_salvage_source *sources;
    size_t source_count;
    struct ms_log_position base;
    /*
     * A log that ends at `base`, or NULL to compute only the result. The entries and their
     * configurations are appended to it and synced. No hard state is written.
     */
    struct log_store *target;
    raft_index target_index_max; /* Later entries are not written to the target. */
};

/*
 * Builds the most up-to-date log after the base that the sources allow. Returns the errors of the
 * readers and of the target, with MS_ENOSPC for a full disk.
 */
int log_salvage_run(const struct log_salvage_options *options, struct log_salvage_result *out,
                    struct ms_err *err);

/* Syncs a log that is being rebuilt, and waits while it prepares space. Can return MS_ENOSPC. */
int log_salvage_sync(struct log_store *target, struct ms_err *err);

/* ---- for readers ---- */

/* Handles an entry record. Returns MS_ENOMEM or an error of the target log. */
int log_salvage_entry(struct log_salvage *salvage, const struct log_entry *entry,
                      struct ms_err *err);

/* Handles a configuration record. Returns an error of the target log. */
int log_salvage_conf(struct log_salvage *salvage, raft_index index, const uint8_t *conf,
                     size_t conf_bytes, struct ms_err *err);

/* Handles a hard state record. */
void log_salvage_hard_state(struct log_salvage *salvage, const struct ms_hard_state *hard_state);

/* Handles a record which states that the source ends at `end` at this point. */
void log_salvage_position(struct log_salvage *salvage, struct ms_log_position end);

/* Reports that records may be missing at this point. `cause` names the file and the offset. */
void log_salvage_gap(struct log_salvage *salvage, const struct ms_err *cause);

#endif
