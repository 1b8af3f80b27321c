/*
 * History compactor: proposes compactions of the MVCC history, following the policy in
 * storaged/space/retention.h. It reports each compaction that happens early because space is low,
 * and publishes the history's extent on the status page.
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
#include "storaged/space/tenant_history.h"

/* Time after which a proposed compaction is considered lost if it has not been applied. */
#define HISTORY_COMPACTOR_RETRY_MS 500
/*
 * Minimum interval between two compactions that remove history because its retention period has
 * passed. An idle node also checks at this interval whether a compaction is due.
 */
#define HISTORY_COMPACTOR_INTERVAL_MS 50
/*
 * Minimum interval between log messages and events about compactions that happen early because
 * space is low. The metric still counts every such compaction.
 */
#define HISTORY_COMPACTOR_LOG_MS 60000

/*
 * State of the history compactor. The code that creates this struct sets the first five fields,
 * which are borrowed pointers, and zeroes the others.
 */
struct history_compactor {
    const struct ms_config *config;
    struct ms_status_page *page;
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
    bool lacks_inodes; /* true if that is why the disk is full */
    /* When the history's start was last looked up, and the first revision that it dates, or 0. */
    struct ms_instant dated_at;
    uint64_t dated_revision;
    struct tenant_history tenants;
};

/*
 * Proposes a history compaction if one is due. Call this function after each applied batch of
 * entries and on each tick.
 */
void history_compactor_run(struct history_compactor *compactor, struct ms_instant now);

/* Forgets what is known about the previous state, after a snapshot was installed. */
void history_compactor_forget(struct history_compactor *compactor);

#endif
