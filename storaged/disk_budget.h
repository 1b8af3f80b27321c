/*
 * budget: how the disk is shared between the log, snapshots and history.
 *
 * All of them are in proportion to the state, and none is longer than the others have room for: a
 * snapshot must always find room, as it is what lets the log, and so everything else, go. It
 * decides nothing by itself; the checkpointer asks.
 */
#ifndef METASTORE_STORAGED_DISK_BUDGET_H
#define METASTORE_STORAGED_DISK_BUDGET_H

#include <stdbool.h>
#include <stdint.h>

#include "common/config/config.h"
#include "common/types.h"
#include "storaged/applier.h"
#include "storaged/engine/engine.h"
#include "storaged/log/store.h"
#include "storaged/snapshot/files.h"

/*
 * The log may grow by so many times the size of the last snapshot before the next one or a flush,
 * and by this: small batches are mostly padding. Where the disk has not that much room, by half of
 * what there is, but not less than the least.
 */
#define DISK_BUDGET_LOG_FACTOR    2
#define DISK_BUDGET_LOG_BYTES     (UINT64_C(32) << 20)
#define DISK_BUDGET_LOG_BYTES_MIN (UINT64_C(16) << 20)
/* What stays in the log for slow followers: one part in so many of the state, or this. */
#define DISK_BUDGET_CATCH_UP_SHARE 4
#define DISK_BUDGET_CATCH_UP_BYTES (UINT64_C(16) << 20)
/* The same for history; what is longer is cut to half of it, so that it does not happen always. */
#define DISK_BUDGET_HISTORY_SHARE 4
#define DISK_BUDGET_HISTORY_BYTES (UINT64_C(16) << 20)
/*
 * What a log that is short of room still takes: what is on its way, and on a follower whatever the
 * leader sends. All of that comes to the next snapshot.
 */
#define DISK_BUDGET_IN_FLIGHT_BYTES (UINT64_C(16) << 20)
/*
 * A state that has shrunk is written anew, by a snapshot or a sweep, when the disk holds so many
 * times what is left of it, and this.
 */
#define DISK_BUDGET_SHRUNK_FACTOR 3
#define DISK_BUDGET_SHRUNK_BYTES  (UINT64_C(64) << 20)
/* Where room gets short a sweep is sooner, but until it is full for no less than such a part. */
#define DISK_BUDGET_COMPACTION_SHARE 16
/* A sweep is due, too, when dead history takes as much as the state, and at least this. */
#define DISK_BUDGET_WASTE_BYTES (UINT64_C(48) << 20)
/* Writers wait at so many times what makes a snapshot, a flush or a sweep due. */
#define DISK_BUDGET_OVERDUE_FACTOR 2
/* A sweep that has left a disk full is repeated so often: it does not tell when it fails. */
#define DISK_BUDGET_COMPACTION_RETRIES 3

/* All borrowed. */
struct disk_budget_options {
    const struct ms_config *config; /* may change at run time */
    const struct snapshot_files *files;
    const struct engine *engine;
    const struct applier *applier;
    struct log_store *store;
};

/* By how much the log has become longer since a state that is safe, or on its way there. */
struct disk_budget_log_growth {
    raft_index since;
    uint64_t baseline_bytes; /* what log_store_disk_bytes said then: a part of a file */
    uint64_t bytes;  /* as of the last look, which was ... */
    raft_index measured_at_index;
    uint64_t measured_at_bytes; /* ... when so much was applied; applier_bytes */
};

/* A snapshot that is written, up to when the one before it has gone. */
struct disk_budget_pending_snapshot {
    struct snapshot_file file; /* index 0: there is none */
    uint64_t bytes;            /* it will take, at most */
    uint64_t freed_bytes;      /* beyond these, once it is there */
    uint64_t net_growth;
    uint64_t applied_bytes; /* applier_bytes when it was begun */
    uint64_t log_bytes;     /* by which the log had grown then */
    uint64_t live_bytes;          /* what keys and values had gained then */
    uint64_t excess_bytes;  /* of history in it, beyond the share that history has */
};

struct disk_budget {
    struct disk_budget_options options;
    struct snapshot_file newest; /* index 0: there is none */
    bool newest_is_much_smaller;         /* the newest, than the one before it */
    bool newest_content_known;          /* of the newest: it was written since the start */
    uint64_t net_growth_at_newest;   /* what the state had gained when it was begun */
    uint64_t applied_at_newest;  /* applier_bytes then, or at the start */
    uint64_t live_at_newest;     /* these two as in struct budget_making */
    uint64_t excess_in_newest;
    struct disk_budget_log_growth growth;
    uint64_t growth_max;
    struct disk_budget_pending_snapshot pending;
    uint64_t reserve_bytes;    /* what the log was told last */
    bool has_compacted;                /* since the start: what was dead before it is not known */
    uint64_t dropped_at_compaction; /* of history, when the last one was begun */
    uint64_t used_at_compaction;    /* by the engine then */
    uint64_t expected_reclaim_bytes;      /* what it was to free of that */
    unsigned compaction_retries;      /* that are left */
    uint64_t net_growth_peak;      /* by the state at any time since */
    bool compacting;             /* the last one is not over */
    uint64_t dropped_at_finished_compaction; /* dropped_at_sweep of the last one that is over */
    uint64_t needed_bytes;     /* by an engine on disk: the most since then, without dead history */
};

/*
 * At the start, and when the state was replaced: newest (index 0: none) is what there is, and safe
 * the entry that the log may go back to.
 */
void disk_budget_init(struct disk_budget *budget, const struct disk_budget_options *options,
                  const struct snapshot_file *newest, raft_index durable_index);

/* After each batch: cheap as a rule. Tells the log what it must leave to others. */
void disk_budget_update(struct disk_budget *budget);

/* Whether the log is so long that a snapshot, or a flush, is due. */
bool disk_budget_log_is_long(const struct disk_budget *budget);

/* Whether the log, or dead history in an engine on disk, must not grow any further. */
bool disk_budget_log_is_overdue(const struct disk_budget *budget);
bool disk_budget_compaction_is_overdue(const struct disk_budget *budget);

/* Whether so much was deleted that a snapshot would free most of what the disk holds. */
bool disk_budget_has_shrunk(const struct disk_budget *budget);

/*
 * Whether there may be a snapshot that is far larger than the state is now. It stays, and is sent
 * to followers, for as long as the log leads on from it.
 */
bool disk_budget_has_stale_snapshot(const struct disk_budget *budget, const struct snapshot_file *newest);

/* History that has gone from an engine on disk since its last sweep, and may still take room. */
uint64_t disk_budget_dead_bytes(const struct disk_budget *budget);

/* Whether that is worth a sweep; anything is if the disk is full. One has been begun. */
bool disk_budget_compaction_is_due(const struct disk_budget *budget, bool is_full);
void disk_budget_compaction_started(struct disk_budget *budget);

/* What the last sweep was to free and has not, for one more try; 0: none is due. */
uint64_t disk_budget_take_compaction_retry(struct disk_budget *budget);

/* A snapshot has been begun; was written; could not be written. */
void disk_budget_snapshot_started(struct disk_budget *budget);
void disk_budget_snapshot_written(struct disk_budget *budget, const struct snapshot_file *file);
void disk_budget_snapshot_failed(struct disk_budget *budget);

/* An engine on disk has flushed what was applied up to index. */
void disk_budget_flushed(struct disk_budget *budget, raft_index index);

/* The log has been compacted, and old snapshots have gone; busy: another one is written already. */
void disk_budget_log_compacted(struct disk_budget *budget, bool busy);

/*
 * Up to where the log may go, with a safe state at an index, for slow followers to find what they
 * need: bounded in entries and in bytes.
 */
raft_index disk_budget_log_compact_index(const struct disk_budget *budget, raft_index index);

/* The revision to which history that takes too much is to be compacted; 0: it does not. */
uint64_t disk_budget_history_compact_revision(const struct disk_budget *budget);

#endif
