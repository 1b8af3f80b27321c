/*
 * Receives a RocksDB checkpoint in place: its files are written once, into the state directory.
 * Renames then take their directory through three stages (storaged/engine/state_epochs.h):
 *
 *   partial    gone-N, which every startup deletes
 *   complete   another gone-N, which survives a restart of storaged alone, because raftd may be
 *              about to reset the log to it
 *   claimed    the newest epoch-N, from just before the log is reset
 *
 * So the log never depends on anything but an ordinary state. A crash between the claim and the
 * reset leaves a state that is ahead of the log. An empty file in the directory, the label, lets
 * the next startup undo that claim.
 *
 * Any thread may call these functions, unless noted. They fail with MS_EIO, MS_ENOSPC or MS_ENOMEM.
 * `state` is NULL for an engine without checkpoints, and then accepts and holds nothing.
 */
#ifndef METASTORE_STORAGED_SNAPSHOT_RECEIVED_STATE_H
#define METASTORE_STORAGED_SNAPSHOT_RECEIVED_STATE_H

#include "storaged/engine/rocks/checkpoint.h"
#include "storaged/engine/state_dir.h"
#include "storaged/log/store.h"
#include "storaged/snapshot/files.h"

struct received_state;

/* All pointers are borrowed. */
struct received_state_options {
    struct state_dir *dir;
    struct log_store *log;
    uint64_t run_id; /* id of this run of the supervisor */
};

/* Cleans up after a crash, before a state is opened. The caller closes *out even after an error. */
int received_state_open(const struct received_state_options *options, struct received_state **out,
                        struct ms_err *err);

/* Frees the object, and leaves the files. */
void received_state_close(struct received_state *state);

/* Stops accepting checkpoints, because a repair needs a file. Only for the main thread. */
void received_state_forbid(struct received_state *state);

/* Returns true if this snapshot may be received in place. Only for the main thread. */
bool received_state_accepts(const struct received_state *state, const struct snapshot_file *file);

/* Returns MS_ENOSPC unless the files of a checkpoint fit on the disk of `fd`. */
int received_state_check_space(int fd, uint64_t size_bytes, struct ms_err *err);

/* Creates the partial directory for an accepted checkpoint. The caller owns *out. */
int received_state_begin(const struct received_state *state, uint64_t size_bytes,
                         struct rocks_checkpoint_writer **out, struct ms_err *err);

/* Removes the partial directory, if any. A failure only wastes space. */
void received_state_remove_partial(const struct received_state *state);

/* Makes the partial directory the complete one. Discard the previous one first. */
int received_state_complete(struct received_state *state, struct rocks_checkpoint_writer *writer,
                            const struct snapshot_file *file, struct ms_err *err);

/* Removes the complete directory, if any. */
int received_state_discard(struct received_state *state, struct ms_err *err);

/* Returns true if this accepted checkpoint is complete or claimed. */
bool received_state_has(struct received_state *state, const struct snapshot_file *file);

/*
 * Durably makes a complete checkpoint the newest state, after which the log must be reset to it.
 * The call may be repeated. Returns MS_ENOENT, without setting *err, if there is no such
 * checkpoint.
 */
int received_state_claim(struct received_state *state, const struct snapshot_file *file,
                         struct ms_err *err);

/*
 * Chooses the directory in which to install the log's snapshot. Sets *is_in_place to true for a
 * claimed checkpoint. Other snapshots get an empty directory. Returns MS_EAGAIN if a later
 * checkpoint is claimed, which must remain the newest state. Only for the main thread, and `state`
 * must not be NULL.
 */
int received_state_place(struct received_state *state, const struct snapshot_file *file,
                         struct state_location *out, bool *is_in_place, struct ms_err *err);

/* Returns true if the state in `path` has a label. */
bool received_state_has_label(const char *path);

/* Durably removes the label in `path`. Call it before a claimed state is used. */
int received_state_unlabel(const char *path, struct ms_err *err);

#endif
