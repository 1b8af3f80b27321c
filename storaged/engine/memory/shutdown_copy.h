/*
 * Shutdown copy: a copy of the memory engine's file, stored in the data directory.
 *
 * A graceful shutdown writes the copy, and the next startup loads it instead of replaying the
 * log. The copy is only an optimization. Snapshots and the log remain authoritative, so the
 * file is never synced. A checksum detects an incomplete file. After loading the copy, the
 * caller must verify that the Raft log continues from the loaded state without a gap.
 */
#ifndef METASTORE_STORAGED_ENGINE_MEMORY_SHUTDOWN_COPY_H
#define METASTORE_STORAGED_ENGINE_MEMORY_SHUTDOWN_COPY_H

#include <stdint.h>

#include "common/base/err.h"

/* The file from which a shutdown copy is written. */
struct shutdown_copy_source {
    int fd; /* The engine's file. It must not be modified during the copy. */
    uint64_t len_bytes;
    uint64_t data_id;   /* Id of the data directory that the state belongs to. */
    uint64_t budget_ms; /* Time limit for the copy. */
};

/*
 * Writes a shutdown copy to `path`, replacing any existing one. Returns MS_ENOSPC if the copy
 * would use more than half of the free disk space, and MS_EAGAIN if it would exceed the time limit.
 * May also return MS_EIO or MS_ENOMEM. No file remains after a failure.
 */
int shutdown_copy_write(const char *path, const struct shutdown_copy_source *source,
                        struct ms_err *err);

/*
 * Restores the engine's files from the copy at `path` into `directory`, which must exist and
 * be empty. Returns MS_ENOENT if there is no copy, and MS_ECORRUPT if the copy is
 * corrupt, incomplete or from another data directory. May also return MS_ENOSPC, MS_EIO or
 * MS_ENOMEM. After a failure, the files in `directory` are unusable. data_id 0 accepts any id.
 */
int shutdown_copy_read(const char *path, uint64_t data_id, const char *directory,
                       struct ms_err *err);

/* Like shutdown_copy_read(), but only verifies the copy. */
int shutdown_copy_verify(const char *path, uint64_t data_id, struct ms_err *err);

#endif
