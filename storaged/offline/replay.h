/*
 * replay: the state that a backup's tail (snapshot/tail.h) leads to.
 *
 * Conditions in these entries name revisions that earlier ones gave, so they are applied exactly as
 * the old cluster applied them, in an engine of their own. But some may never have been committed,
 * and the old cluster may have given their revisions to other values. So the state comes out with
 * the tail's revisions moved, in their order, to where none was given (apply/restored.h).
 *
 * The calls go in the order in which they stand here. The result depends on the backup alone.
 */
#ifndef METASTORE_STORAGED_OFFLINE_REPLAY_H
#define METASTORE_STORAGED_OFFLINE_REPLAY_H

#include "common/err.h"
#include "storaged/engine/engine.h"

struct replay;

/*
 * Makes the directory, which needs room for the whole state. *state takes the backup's content, and
 * is valid until the next call. MS_ENOSPC, MS_EIO, MS_ENOMEM, here and below.
 */
int replay_create(const char *directory, struct replay **out, struct engine_sink *state,
                  struct ms_err *err);

/*
 * info is the backup's header. *tail takes the backup's records once more, and applies the entries
 * among them; it has no use for keys and changes.
 */
int replay_begin_suffix(struct replay *replay, const struct engine_snapshot_info *info,
                      struct engine_sink *suffix, struct ms_err *err);

/* Ends the tail; *out is the header of the state that it has led to. */
int replay_finish(struct replay *replay, struct engine_snapshot_info *out, struct ms_err *err);

/* Feeds that state to the sink. Errors are also the sink's. */
int replay_export(struct replay *replay, const struct engine_sink *sink, struct ms_err *err);

/* Removes the directory too. At any point; NULL is allowed. */
void replay_destroy(struct replay *replay);

#endif
