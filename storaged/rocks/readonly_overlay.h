/*
 * Read-only overlay: a writable directory of symbolic links to the files of a database on a
 * read-only disk.
 *
 * RocksDB accepts writes, even to memtables, only if it can create a few small files when the
 * database is opened. The overlay provides a place for those files.
 */
#ifndef METASTORE_STORAGED_ROCKS_READONLY_OVERLAY_H
#define METASTORE_STORAGED_ROCKS_READONLY_OVERLAY_H

#include <limits.h>

#include "common/err.h"
#include "storaged/rocks/db.h"

struct rocks_overlay {
    char path[PATH_MAX];
};

/*
 * Creates an overlay of options->directory inside options->overlay_dir. On failure, returns MS_EIO
 * and leaves no files.
 */
int rocks_overlay_init(struct rocks_overlay *overlay, const struct rocks_options *options,
                       struct ms_err *err);

/* Removes the overlay, including all files that RocksDB created in it. */
void rocks_overlay_fini(const struct rocks_overlay *overlay);

#endif
