/*
 * memory_image: a copy of the memory engine's file in the data directory, for the next start.
 *
 * An orderly stop leaves it, and the next start reads it instead of replaying the log. It only
 * saves time: snapshots and the log stay the truth, so nothing syncs it. A checksum tells whether
 * all of it got to the disk. Whether the log leads on from it is for the caller to find out, as for
 * any state.
 */
#ifndef METASTORE_STORAGED_MEMORY_SHUTDOWN_CHECKPOINT_H
#define METASTORE_STORAGED_MEMORY_SHUTDOWN_CHECKPOINT_H

#include <stdint.h>

#include "common/err.h"

/* What there is to copy. */
struct shutdown_checkpoint_source {
    int fd; /* of the engine's file, which nobody writes meanwhile */
    uint64_t len_bytes;
    uint64_t data_id;   /* of the data directory whose state it is */
    uint64_t budget_ms; /* the time that it may take */
};

/*
 * Copies the file to path, in place of what was there. MS_ENOSPC: it would take more than half of
 * what is free; MS_EAGAIN: it would take too long; MS_EIO, MS_ENOMEM. Nothing is left of one that
 * failed.
 */
int shutdown_checkpoint_write(const char *path, const struct shutdown_checkpoint_source *source,
                       struct ms_err *err);

/*
 * Makes the files of an engine in the existing, empty directory out of the image. MS_ENOENT: there
 * is none; MS_ECORRUPT: it is damaged, never was whole, or is of another data directory; MS_ENOSPC,
 * MS_EIO, MS_ENOMEM. After a failure the files are of no use.
 */
int shutdown_checkpoint_read(const char *path, uint64_t data_id, const char *directory,
                      struct ms_err *err);

#endif
