/*
 * Creates a backup from the data directory of a stopped node.
 */
#ifndef METASTORE_STORAGED_OFFLINE_EXTRACT_H
#define METASTORE_STORAGED_OFFLINE_EXTRACT_H

#include "common/base/err.h"
#include "storaged/log/store.h"
#include "storaged/offline/check.h"
#include "storaged/offline/saved_state.h"

/*
 * Checks the data directory like check_node(), then writes a backup to the borrowed descriptor fd.
 * The backup holds the newest valid state and all later log entries (see snapshot/log_suffix.h).
 * The result is the same kind of backup that a running node without a leader produces. The data
 * directory is not modified. Unless it is NULL, *quorum is set to the number of voters that commit
 * an entry, or to 0 if the member is no voter or the membership is joint. Errors:
 *
 *   MS_ECORRUPT      the log is corrupt or has lost entries, or no valid state is contiguous with
 *                    it; the corrupt files are reported as findings (see salvage.h)
 *   MS_EUNAVAILABLE  the node has no data
 *   MS_ENOSPC, MS_EIO, MS_ENOMEM
 */
int extract_run(const struct check_options *options, int fd, uint64_t *quorum, struct ms_err *err);

/* A valid state and a log that continues from it. All fields are borrowed. */
struct extract_source {
    const struct saved_state *state; /* Without a state, the log must begin at index 1. */
    struct log_store *log;
    raft_index committed;        /* An index up to which the log is known to be committed, or 0. */
    struct ms_log_position hint; /* An entry that is committed, if the log has it. */
    node_id member;              /* The member whose own log this is, or 0. */
    uint64_t *quorum;            /* See extract_run(). May be NULL. */
    const struct check_events *events;
};

/* Writes a backup of *source to the borrowed descriptor fd. Fails like extract_run(). */
int extract_write(const struct extract_source *source, int fd, struct ms_err *err);

#endif
