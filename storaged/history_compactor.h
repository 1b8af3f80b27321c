/*
 * History compactor: proposes the compactions that storaged/retention.h decides on. It logs and
 * counts each compaction that happens early because space is low.
 *
 * Only the leader compacts expired history. Members can have different disk and memory limits, so
 * any member may propose a compaction when it is short of space.
 */
#ifndef METASTORE_STORAGED_HISTORY_COMPACTOR_H
#define METASTORE_STORAGED_HISTORY_COMPACTOR_H

#include "common/ipc/status_page.h"
#include "storaged/disk_budget.h"
#include "storaged/retention.h"

/*
 * Limit on the history while a follower is out of space. Such a follower has stopped applying, so
 * it cannot ask for a compaction, and it may recover only from a snapshot that is small enough.
 */
#define HISTORY_COMPACTOR_FOLLOWER_FULL_BYTES (UINT64_C(16) << 20)
/* Time after which a proposal that has not been applied is considered lost. */
#define HISTORY_COMPACTOR_RETRY_MS 500
/* Minimum interval between compactions of expired history, and between decisions while idle. */
#define HISTORY_COMPACTOR_INTERVAL_MS 50
/* Minimum interval between log messages about forced compactions. The metric counts them all. */
#define HISTORY_COMPACTOR_LOG_MS 60000

/* The owner sets the first five fields, which are borrowed, and zeroes the others. */
struct history_compactor {
    const struct ms_config *config;
    const struct ms_status_page *page;
    const struct disk_budget *budget;
    struct applier *applier;
    struct ms_metrics *metrics; /* may be NULL */
    struct retention retention;
    uint64_t proposed_revision; /* revision of the last proposed compaction */
    struct ms_instant retry_at;
    struct ms_instant decide_at;
    struct ms_instant log_at;
    uint64_t bytes_at_decision; /* size of the history at the last decision */
};

/*
 * Proposes a history compaction if one is due. Call it after each batch and on each tick. Set
 * is_full if the engine or the log is out of space.
 */
void history_compactor_run(struct history_compactor *compactor, bool is_full,
                           struct ms_instant now);

#endif
