/*
 * The commit hint: a small file that names the last entry that the node has applied.
 *
 * Raft needs no commit index on disk, so the log records it only together with later entries. A
 * restore, however, keeps the revisions only of entries that it knows to be committed. storaged
 * therefore writes the hint while it applies a batch, and sends the results only afterwards.
 * Startup applies the log up to the hint. The hint is never synced, and losing it loses no write.
 *
 * The file holds three 8-byte little-endian numbers: term, index, and the XXH3-64 of both, with the
 * data id as its seed.
 */
#ifndef METASTORE_STORAGED_LOG_COMMIT_HINT_H
#define METASTORE_STORAGED_LOG_COMMIT_HINT_H

#include <pthread.h>

#include "common/base/types.h"
#include "storaged/log/store.h"

/* A write that takes longer counts as a stalled disk. This is far below the liveness deadline. */
#define COMMIT_HINT_WAIT_MS 250

/* A writer. Initialize it with node_dir and data_id, and zero the other fields. */
struct commit_hint {
    const char *node_dir; /* Borrowed. */
    uint64_t data_id;
    bool is_started;
    pthread_t thread;       /* Writes the file, so that a stalled disk does not hang the caller. */
    pthread_mutex_t lock;   /* Protects the fields after `changed`. */
    pthread_cond_t changed; /* The thread and the caller each wake the other with it. */
    struct ms_log_position position;
    raft_index written_index; /* The last position that the thread has written, or failed to. */
    bool is_stalled;          /* A wait has timed out, and the thread has not caught up since. */
    bool is_stopping;
};

/* Starts to record that the entry at `position` is committed. Failures are only logged. */
void commit_hint_write(struct commit_hint *hint, struct ms_log_position position);

/*
 * Waits until the last position is in the file, where it outlasts the process. Gives up after
 * COMMIT_HINT_WAIT_MS, and then does not wait again until the disk has caught up.
 */
void commit_hint_wait(struct commit_hint *hint);

/* Records `applied` and waits, if the previous storaged was killed before it could. */
void commit_hint_resume(struct commit_hint *hint, struct ms_log_position applied);

/* Waits until the last position is written, and stops the thread, if there is one. */
void commit_hint_close(struct commit_hint *hint);

/* Returns the position in the hint of node_dir, or zeros if there is no valid hint for data_id. */
struct ms_log_position commit_hint_read(const char *node_dir, uint64_t data_id);

/* Returns the index up to which `hint` shows that the log is committed, or 0. */
raft_index commit_hint_index(struct ms_log_position hint, struct log_store *log);

#endif
