/*
 * Creates a backup from the data directory of a stopped node.
 */
#ifndef METASTORE_STORAGED_OFFLINE_EXTRACT_H
#define METASTORE_STORAGED_OFFLINE_EXTRACT_H

#include "common/err.h"
#include "storaged/offline/check.h"

/*
 * Checks the data directory like check_node(), then writes a backup to the borrowed descriptor fd.
 * The backup holds the newest valid state and all later log entries (see snapshot/log_suffix.h).
 * The result is the same kind of backup that a running node without a leader produces. The data
 * directory is not modified. Errors:
 *
 *   MS_ECORRUPT      the log is corrupt, or no valid state is contiguous with it; the
 *                    corrupt files are reported as findings
 *   MS_EUNAVAILABLE  the node has no data
 *   MS_ENOSPC, MS_EIO, MS_ENOMEM
 */
int extract_run(const struct check_options *options, int fd, struct ms_err *err);

#endif
