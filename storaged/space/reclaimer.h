/*
 * Reclaimer: schedules snapshots, log compaction and history compaction.
 *
 * With the memory engine, the log is compacted after each snapshot. With an on-disk engine, the log
 * is compacted after each flush instead, so snapshots are written only on demand. A follower or an
 * administrator can request a snapshot with either engine.
 *
 * The engine's disk policy (storaged/space/policy.h) decides what is due, and the reclaimer only
 * starts the work. The snapshot job's thread writes snapshots, the log thread compacts the log, and
 * raftd proposes history compactions.
 */
#ifndef METASTORE_STORAGED_SPACE_RECLAIMER_H
#define METASTORE_STORAGED_SPACE_RECLAIMER_H

#include <stdint.h>

#include "common/base/clock.h"
#include "common/config/config.h"
#include "common/status/metrics.h"
#include "common/status/status_page.h"
#include "storaged/log/thread.h"
#include "storaged/raft_link/applier.h"
#include "storaged/snapshot/files.h"
#include "storaged/snapshot/job.h"
#include "storaged/snapshot/outgoing.h"
#include "storaged/snapshot/requests.h"

/* Delay before a failed snapshot is retried. */
#define RECLAIMER_RETRY_MS 5000

struct reclaimer_options {
    /* all pointers in this struct are borrowed; *config may change at run time */
    const struct ms_config *config;
    struct ms_status_page *page;
    struct snapshot_files *files;
    struct engine *engine;
    struct applier *applier;
    struct snapshot_outgoing *out; /* snapshots being sent to followers */
    struct log_store *store;       /* used only for reading */
    struct log_thread *log;
    struct snapshot_requests *requests; /* backup requests; may be NULL */
    struct ms_metrics *metrics;         /* may be NULL */
};

struct reclaimer;

/*
 * Creates a reclaimer and the background job that writes its snapshots. If the newest snapshot
 * is not yet recorded in the Raft log, also asks the log thread to record it and to compact the
 * log.
 */
int reclaimer_create(const struct reclaimer_options *options, struct reclaimer **out,
                     struct ms_err *err);

/* Cancels any snapshot in progress and frees the reclaimer. Accepts NULL. */
void reclaimer_destroy(struct reclaimer *reclaimer);

/* Returns a borrowed descriptor that becomes readable when a snapshot job finishes. */
int reclaimer_fd(const struct reclaimer *reclaimer);

/*
 * Starts any snapshot, flush or compaction that is due. Call this function after each applied batch
 * of entries and on each tick. The call is cheap when nothing is due.
 */
void reclaimer_run(struct reclaimer *reclaimer, struct ms_instant now);

/*
 * Returns true if writes must be paused until a snapshot, a flush or a manual compaction has freed
 * disk space. The pause cannot block these tasks, because they need neither new log entries nor
 * other members.
 */
bool reclaimer_needs_write_stall(struct reclaimer *reclaimer, struct ms_instant now);

/* Processes the outcome of a finished snapshot job, if any. */
void reclaimer_collect(struct reclaimer *reclaimer, struct ms_instant now);

/*
 * Returns true if a snapshot has failed since the last call because the state is corrupt. *out then
 * describes the corruption.
 */
bool reclaimer_take_corruption(struct reclaimer *reclaimer, struct ms_err *out);

/*
 * Cancels any snapshot that is being written, and prevents new snapshots while a received snapshot
 * is being installed. Returns true once no snapshot is being written.
 */
bool reclaimer_pause(struct reclaimer *reclaimer);

/*
 * Switches to the engine that was built from the snapshot `file`, and allows snapshots again after
 * reclaimer_pause(). The engine is borrowed. `file` is NULL if it was not kept.
 */
void reclaimer_switch(struct reclaimer *reclaimer, struct engine *engine,
                      const struct snapshot_file *file);

/* Records whether the log is out of disk space. */
void reclaimer_log_full(struct reclaimer *reclaimer, bool full);

/*
 * Deletes obsolete snapshots and tells raftd that the log was compacted. Call this function when
 * the log thread has completed a log compaction request.
 */
void reclaimer_log_compacted(struct reclaimer *reclaimer);

#endif
