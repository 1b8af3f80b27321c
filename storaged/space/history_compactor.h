/*
 * History compactor: proposes compactions of the MVCC history, following the policy in
 * storaged/space/retention.h. It logs and counts each compaction that happens early because space
 * is low.
 *
 * Only the leader proposes to compact history that is older than the retention period. Members can
 * have different disk and memory limits, so any member is allowed to propose a compaction when it
 * is short of space.
 */
#ifndef METASTORE_STORAGED_SPACE_HISTORY_COMPACTOR_H
#define METASTORE_STORAGED_SPACE_HISTORY_COMPACTOR_H

#include "common/status/status_page.h"
#include "storaged/space/disk_budget.h"
#include "storaged/space/retention.h"

/*
 * Limit on the size of the MVCC history while a follower is out of disk space. Less history makes
 * snapshots smaller, so a snapshot is more likely to fit on the follower's disk. The other members
 * enforce this limit, because the follower cannot apply entries while its disk is full.
 */
#define HISTORY_COMPACTOR_FOLLOWER_FULL_BYTES (UINT64_C(16) << 20)
/* Time after which a proposed compaction is considered lost if it has not been applied. */
#define HISTORY_COMPACTOR_RETRY_MS 500
/*
 * Minimum interval between two compactions that remove history because its retention period has
 * passed. An idle node also checks at this interval whether a compaction is due.
 */
#define HISTORY_COMPACTOR_INTERVAL_MS 50
/*
 * Minimum interval between log messages about compactions that happen early because space is low.
 * The metric still counts every such compaction.
 */
#define HISTORY_COMPACTOR_LOG_MS 60000

/*
 * State of the history compactor. The code that creates this struct sets the first five fields,
 * which are borrowed pointers, and zeroes the others.
 */
struct history_compactor {
    const struct ms_config *config;
    const struct ms_status_page *page;
    struct disk_budget *budget;
    struct applier *applier;
    struct ms_metrics *metrics; /* may be NULL */
    struct retention retention;
    uint64_t proposed_revision; /* revision of the last proposed compaction */
    struct ms_instant retry_at;
    struct ms_instant decide_at;
    struct ms_instant log_at;
    /* size of the MVCC history when the compactor last checked whether a compaction was due */
    uint64_t bytes_at_decision;
};

/*
 * Proposes a history compaction if one is due. Call this function after each applied batch of
 * entries and on each tick. Pass true for is_full if the engine or the Raft log is out of space.
 */
void history_compactor_run(struct history_compactor *compactor, bool is_full,
                           struct ms_instant now);

#endif
