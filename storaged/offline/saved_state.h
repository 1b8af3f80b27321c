/*
 * Reads a saved state in any of the forms in which a stopped node or a backup can hold it.
 */
#ifndef METASTORE_STORAGED_OFFLINE_SAVED_STATE_H
#define METASTORE_STORAGED_OFFLINE_SAVED_STATE_H

#include "common/base/err.h"
#include "common/config/config.h"
#include "storaged/snapshot/verify.h"

enum saved_state_kind {
    SAVED_STATE_NONE,
    SAVED_STATE_SNAPSHOT, /* A snapshot file or a backup. */
    SAVED_STATE_ROCKS,
    SAVED_STATE_SHUTDOWN_COPY,
};

struct saved_state {
    enum saved_state_kind kind;
    char path[MS_CONFIG_PATH_BYTES];
    int fd;                    /* A borrowed descriptor of a snapshot, or -1 to open `path`. */
    const atomic_bool *cancel; /* Optional flag that cancels the reading with MS_EAGAIN. */
    /* Only for a shutdown copy: */
    uint64_t data_id;        /* Id of its data directory, or 0 if that is unknown. */
    const char *scratch_dir; /* Borrowed. It needs space for the whole state. */
};

/*
 * Describes the snapshot, database or shutdown copy whose path is `name`, relative to the node's
 * directory. Returns MS_EINVAL if the path is too long.
 */
int saved_state_locate(const struct ms_config *config, const char *name, struct saved_state *out,
                       struct ms_err *err);

/*
 * Reads and verifies the whole state like snapshot_verify(), and returns its errors.
 * options->input is not used. Returns MS_ENOENT if a database or a shutdown copy does not exist.
 */
int saved_state_read(const struct saved_state *state, const struct snapshot_verify_options *options,
                     struct snapshot_summary *summary, struct ms_err *err);

/* Creates a temporary directory in scratch_dir. Can return MS_ENOSPC, MS_EIO or MS_EINVAL. */
int saved_state_make_scratch(const char *scratch_dir, char path[static MS_CONFIG_PATH_BYTES],
                             struct ms_err *err);

/* Deletes a temporary directory and its files, as far as possible. */
void saved_state_remove_scratch(const char *path);

#endif
