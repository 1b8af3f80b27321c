/*
 * Applies a backup's log suffix to the state in that backup. The log suffix consists of the log
 * entries after the backup's applied index (see snapshot/log_suffix.h).
 *
 * First, the entries are applied in a temporary engine. Each entry must get the same revision as in
 * the old cluster, because a transaction condition can refer to the revision of an earlier entry.
 *
 * The old cluster may never have committed some of these entries, and may have given their
 * revisions to other writes. To avoid reusing a revision, the second step, replay_export(), moves
 * the replayed revisions, in order, into an unused range (storaged/apply/revision_bump.h).
 *
 * Call the functions in the order in which they are declared. The result depends only on the
 * backup and on struct replay_numbering, unless that struct asks for the current time.
 */
#ifndef METASTORE_STORAGED_OFFLINE_REPLAY_H
#define METASTORE_STORAGED_OFFLINE_REPLAY_H

#include "common/err.h"
#include "storaged/engine/engine.h"

/*
 * An arbitrary number that becomes part of the restored cluster's ID. Change it whenever the
 * replayed revisions are renumbered differently.
 */
#define REPLAY_NUMBERING_ID UINT64_C(0x9e3779b97f4a7c15)

struct replay;

/*
 * Creates a temporary engine in `directory`, which must have space for the whole state. Sets *state
 * to a sink that loads the backup's state into that engine. The sink is valid until the next call
 * to a replay_*() function.
 *
 * This function and those below can fail with MS_ENOSPC, MS_EIO or MS_ENOMEM.
 */
int replay_create(const char *directory, struct replay **out, struct engine_sink *state,
                  struct ms_err *err);

/*
 * Finishes loading the state, and prepares to apply the log suffix (the log entries stored in the
 * backup). `info` is the backup's header. Sets *suffix to the sink to use for a second pass over
 * the backup. That sink applies the log entries and ignores everything else in the backup.
 */
int replay_begin_suffix(struct replay *replay, const struct engine_snapshot_info *info,
                        struct engine_sink *suffix, struct ms_err *err);

/* Chooses how replay_finish() numbers the replayed revisions. */
struct replay_numbering {
    bool keep_revisions;   /* True to keep the old cluster's numbers and its history. */
    uint64_t min_revision; /* Otherwise, the new numbers are higher than this one. May be 0. */
    /*
     * True to derive the new numbers from the current time instead of the backup's creation time.
     * They then also exceed the revisions that the old cluster assigned after the backup. Members
     * that are restored separately cannot use this, because they would get different numbers.
     */
    bool uses_current_time;
};

/* Ends the replay and sets *out to the snapshot header of the resulting state. */
int replay_finish(struct replay *replay, struct replay_numbering numbering,
                  struct engine_snapshot_info *out, struct ms_err *err);

/*
 * Writes the state that results from the replay to `sink`. If the sink returns an error, this
 * function returns that error.
 */
int replay_export(struct replay *replay, const struct engine_sink *sink, struct ms_err *err);

/*
 * Blocks until the revision clock (common/kv/revision_clock.h) has passed the replayed revisions,
 * so that the restored cluster can derive its first revision from the clock. The wait is at most
 * one millisecond for every REVISION_BUMP_PER_TERM of those revisions.
 */
void replay_wait_for_clock(const struct replay *replay);

/* Frees the replay and removes its directory. May be called at any stage. Accepts NULL. */
void replay_destroy(struct replay *replay);

#endif
