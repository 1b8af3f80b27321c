/*
 * Computes a past state from a backup and the archive segments that follow it.
 *
 * The regular state machine applies the entries to a memory engine in a temporary file. The result
 * is an ordinary backup, and the same input always gives the same bytes.
 */
#ifndef METASTORE_STORAGED_OFFLINE_REPLAY_H
#define METASTORE_STORAGED_OFFLINE_REPLAY_H

#include "common/ipc/offline.h"
#include "storaged/offline/check.h"
#include "storaged/state_machine/apply.h"

/* Zero-initialize this struct, and set `events`. */
struct replay {
    struct check_events events;
    struct ms_offline_target target;
    struct ms_offline_replay position;
    struct engine *engine; /* NULL unless a backup is loaded. */
    struct apply *apply;
};

/*
 * Discards any earlier state, and loads the backup in the borrowed descriptor fd. Returns MS_ERANGE
 * if it has writes after the target time, or the errors of snapshot_verify() and of the engine.
 */
int replay_begin(struct replay *replay, const struct ms_offline_request *request, int fd,
                 struct ms_err *err);

/*
 * Applies the new entries of a segment, up to the target. Returns MS_ECORRUPT if the segment is
 * invalid or does not continue the state, and MS_ERANGE if the revision skips the target. After an
 * error, the state is either unchanged or discarded.
 */
int replay_segment(struct replay *replay, int fd, const char *name, struct ms_err *err);

/* Writes the state to the borrowed descriptor fd, and discards it. Can return MS_ENOSPC or MS_EIO.
 */
int replay_end(struct replay *replay, int fd, struct ms_err *err);

/* Discards the state, if there is one. */
void replay_fini(struct replay *replay);

#endif
