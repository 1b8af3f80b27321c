/*
 * Takes back the loss of log entries if the fault that caused it has passed.
 *
 * A disk that fails for a while looks like one with bad sectors, so the log is rebuilt either way.
 * If that happens to a majority, no leader can send the lost entries. But the old files are kept
 * aside (corrupt_log.h), and they become the log again once they verify.
 */
#ifndef METASTORE_STORAGED_STARTUP_LOG_REREAD_H
#define METASTORE_STORAGED_STARTUP_LOG_REREAD_H

#include "common/base/clock.h"
#include "common/base/err.h"
#include "common/config/config.h"
#include "common/os/work_thread.h"
#include "common/status/status_page.h"
#include "storaged/log/mark.h"

/*
 * Puts the kept files back and clears the loss in the mark, if they hold everything that the member
 * may have acknowledged. Otherwise does nothing. The log must not be open. Can be repeated after a
 * crash. Returns MS_ENOSPC, MS_EIO or MS_ENOMEM on failure.
 */
int log_reread_restore(const struct ms_config *config, struct log_mark *mark, struct ms_err *err);

/* Reads the kept files in the background while storaged runs. */
struct log_reread {
    const struct ms_status_page *page; /* Borrowed. NULL if no entries are lost. */
    struct ms_work_thread thread;      /* While it is busy, it owns the following fields. */
    struct ms_config config;
    struct ms_instant due;
    bool can_restore;
};

/*
 * Initializes a zeroed struct, and starts its thread if the mark records a loss. Returns MS_ENOMEM
 * or MS_EIO on failure.
 */
int log_reread_init(struct log_reread *reread, const struct ms_config *config,
                    const struct log_mark *mark, const struct ms_status_page *page,
                    struct ms_err *err);

/*
 * Starts an attempt if one is due and there is no leader to repair the log. Returns true once
 * storaged should restart, so that log_reread_restore() runs.
 */
bool log_reread_tick(struct log_reread *reread, struct ms_instant now);

/* Waits for a running attempt, and stops the thread. Accepts a zeroed struct. */
void log_reread_fini(struct log_reread *reread);

#endif
