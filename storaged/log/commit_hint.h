/*
 * The commit hint: a small file that names the last entry that the node has applied.
 *
 * Raft needs no commit index on disk, so the log records it only together with later entries. A
 * restore, however, keeps the revisions only of entries that it knows to be committed. storaged
 * therefore updates the hint when it applies a batch. Startup applies the log up to the hint.
 * The hint is never synced, and losing it loses no write.
 *
 * While batches are frequent, the log's own commit index follows closely, so the hint is written
 * only on each tick and at exit.
 *
 * The file holds three 8-byte little-endian numbers: term, index, and the XXH3-64 of both, with the
 * data id as its seed.
 */
#ifndef METASTORE_STORAGED_LOG_COMMIT_HINT_H
#define METASTORE_STORAGED_LOG_COMMIT_HINT_H

#include <pthread.h>

#include "common/base/types.h"
#include "storaged/log/store.h"

/* Batches count as frequent if this tick or the previous one has more than this number. */
#define COMMIT_HINT_BATCHES_PER_TICK 16u

/* A writer. Initialize it with node_dir and data_id, and zero the other fields. */
struct commit_hint {
    const char *node_dir; /* Borrowed. */
    uint64_t data_id;
    struct ms_log_position pending; /* Not yet passed to the thread. Its index is 0 if none. */
    uint64_t batches;               /* Calls of commit_hint_write() since the last tick. */
    bool was_busy;                  /* The previous tick had too many batches. */
    bool is_started;
    pthread_t thread; /* Writes the file, so that a stalled disk does not block the caller. */
    pthread_mutex_t lock;
    pthread_cond_t changed;
    struct ms_log_position position; /* Protected by `lock`, like is_stopping. */
    bool is_stopping;
};

/* Records that the entry at `position` is committed, by the next tick. Failures are only logged. */
void commit_hint_write(struct commit_hint *hint, struct ms_log_position position);

/* Records `applied` on the next tick, if the previous storaged was killed before it could. */
void commit_hint_resume(struct commit_hint *hint, struct ms_log_position applied);

/* Has the thread write the last position now, unless it already has. Does not wait. */
void commit_hint_flush(struct commit_hint *hint);

/* Flushes the hint, and restarts the count of batches. Call it on every tick. */
void commit_hint_tick(struct commit_hint *hint);

/* Waits until the last position is written, and stops the thread, if there is one. */
void commit_hint_close(struct commit_hint *hint);

/* Returns the position in the hint of node_dir, or zeros if there is no valid hint for data_id. */
struct ms_log_position commit_hint_read(const char *node_dir, uint64_t data_id);

/* Returns the index up to which `hint` shows that the log is committed, or 0. */
raft_index commit_hint_index(struct ms_log_position hint, struct log_store *log);

#endif
