/*
 * budget: how the disk is shared between the log, snapshots and history.
 *
 * All of them are in proportion to the state, and none is longer than the others have room for: a
 * snapshot must always find room, as it is what lets the log, and so everything else, go. It
 * decides nothing by itself; the checkpointer asks.
 */
#ifndef METASTORE_STORAGED_BUDGET_H
#define METASTORE_STORAGED_BUDGET_H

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
#define BUDGET_LOG_FACTOR    2
#define BUDGET_LOG_BYTES     (UINT64_C(32) << 20)
#define BUDGET_LOG_BYTES_MIN (UINT64_C(16) << 20)
/* What stays in the log for slow followers: one part in so many of the state, or this. */
#define BUDGET_CATCH_UP_SHARE 4
#define BUDGET_CATCH_UP_BYTES (UINT64_C(16) << 20)
/* The same for history; what is longer is cut to half of it, so that it does not happen always. */
#define BUDGET_HISTORY_SHARE 4
#define BUDGET_HISTORY_BYTES (UINT64_C(16) << 20)
/*
 * What a log that is short of room still takes: what is on its way, and on a follower whatever the
 * leader sends. All of that comes to the next snapshot.
 */
#define BUDGET_AHEAD_BYTES (UINT64_C(16) << 20)
/*
 * A state that has shrunk is written anew, by a snapshot or a sweep, when the disk holds so many
 * times what is left of it, and this.
 */
#define BUDGET_SHRUNK_FACTOR 3
#define BUDGET_SHRUNK_BYTES  (UINT64_C(64) << 20)
/* Where room gets short a sweep is sooner, but until it is full for no less than such a part. */
#define BUDGET_SWEEP_SHARE 16
/* A sweep is due, too, when dead history takes as much as the state, and at least this. */
#define BUDGET_WASTE_BYTES (UINT64_C(48) << 20)
/* Writers wait at so many times what makes a snapshot, a flush or a sweep due. */
#define BUDGET_OVERDUE_FACTOR 2
/* A sweep that has left a disk full is repeated so often: it does not tell when it fails. */
#define BUDGET_SWEEP_TRIES 3

/* All borrowed. */
struct budget_options {
    const struct ms_config *config; /* may change at run time */
    const struct snapshot_files *files;
    const struct engine *engine;
    const struct applier *applier;
    struct log_store *store;
};

/* By how much the log has become longer since a state that is safe, or on its way there. */
struct budget_growth {
    raft_index since;
    uint64_t before; /* what log_store_disk_bytes said then: a part of a file */
    uint64_t bytes;  /* as of the last look, which was ... */
    raft_index looked_applied;
    uint64_t looked_bytes; /* ... when so much was applied; applier_bytes */
};

/* A snapshot that is written, up to when the one before it has gone. */
struct budget_making {
    struct snapshot_file file; /* index 0: there is none */
    uint64_t bytes;            /* it will take, at most */
    uint64_t freed_bytes;      /* beyond these, once it is there */
    uint64_t gained;
    uint64_t applied_bytes; /* applier_bytes when it was begun */
    uint64_t log_bytes;     /* by which the log had grown then */
    uint64_t live;          /* what keys and values had gained then */
    uint64_t excess_bytes;  /* of history in it, beyond the share that history has */
};

struct budget {
    struct budget_options options;
    struct snapshot_file newest; /* index 0: there is none */
    bool newest_is_much_smaller;         /* the newest, than the one before it */
    bool knows_content;          /* of the newest: it was written since the start */
    uint64_t gained_at_newest;   /* what the state had gained when it was begun */
    uint64_t applied_at_newest;  /* applier_bytes then, or at the start */
    uint64_t live_at_newest;     /* these two as in struct budget_making */
    uint64_t excess_in_newest;
    struct budget_growth growth;
    uint64_t growth_max;
    struct budget_making making;
    uint64_t reserve_bytes;    /* what the log was told last */
    bool swept;                /* since the start: what was dead before it is not known */
    uint64_t dropped_at_sweep; /* of history, when the last one was begun */
    uint64_t used_at_sweep;    /* by the engine then */
    uint64_t swept_bytes;      /* what it was to free of that */
    unsigned sweep_tries;      /* that are left */
    uint64_t gained_most;      /* by the state at any time since */
    bool sweeping;             /* the last one is not over */
    uint64_t dropped_at_swept; /* dropped_at_sweep of the last one that is over */
    uint64_t needed_bytes;     /* by an engine on disk: the most since then, without dead history */
};

/*
 * At the start, and when the state was replaced: newest (index 0: none) is what there is, and safe
 * the entry that the log may go back to.
 */
void budget_begin(struct budget *budget, const struct budget_options *options,
                  const struct snapshot_file *newest, raft_index safe);

/* After each batch: cheap as a rule. Tells the log what it must leave to others. */
void budget_run(struct budget *budget);

/* Whether the log is so long that a snapshot, or a flush, is due. */
bool budget_log_is_long(const struct budget *budget);

/* Whether the log, or dead history in an engine on disk, must not grow any further. */
bool budget_log_is_overdue(const struct budget *budget);
bool budget_sweep_is_overdue(const struct budget *budget);

/* Whether so much was deleted that a snapshot would free most of what the disk holds. */
bool budget_has_shrunk(const struct budget *budget);

/*
 * Whether there may be a snapshot that is far larger than the state is now. It stays, and is sent
 * to followers, for as long as the log leads on from it.
 */
bool budget_has_stale_snapshot(const struct budget *budget, const struct snapshot_file *newest);

/* History that has gone from an engine on disk since its last sweep, and may still take room. */
uint64_t budget_dead_bytes(const struct budget *budget);

/* Whether that is worth a sweep; anything is if the disk is full. One has been begun. */
bool budget_wants_sweep(const struct budget *budget, bool is_full);
void budget_sweep_begun(struct budget *budget);

/* What the last sweep was to free and has not, for one more try; 0: none is due. */
uint64_t budget_take_unswept(struct budget *budget);

/* A snapshot has been begun; was written; could not be written. */
void budget_snapshot_begun(struct budget *budget);
void budget_snapshot_made(struct budget *budget, const struct snapshot_file *file);
void budget_snapshot_failed(struct budget *budget);

/* An engine on disk has flushed what was applied up to index. */
void budget_flushed(struct budget *budget, raft_index index);

/* The log has been compacted, and old snapshots have gone; busy: another one is written already. */
void budget_settled(struct budget *budget, bool busy);

/*
 * Up to where the log may go, with a safe state at an index, for slow followers to find what they
 * need: bounded in entries and in bytes.
 */
raft_index budget_log_end(const struct budget *budget, raft_index index);

/* The revision to which history that takes too much is to be compacted; 0: it does not. */
uint64_t budget_history_end(const struct budget *budget);

#endif
