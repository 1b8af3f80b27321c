/*
 * Read-only overlay: lets RocksDB open a database on a read-only disk for in-memory writes.
 *
 * RocksDB must create a few small files when it opens a database for writing, even if the writes
 * never leave the memtables. The overlay is a writable directory for those new files, with symbolic
 * links to the database's existing files.
 */
#ifndef METASTORE_STORAGED_LIBROCKSDB_READONLY_OVERLAY_H
#define METASTORE_STORAGED_LIBROCKSDB_READONLY_OVERLAY_H

#include <limits.h>

#include "common/base/err.h"
#include "storaged/librocksdb/db.h"

struct rocks_overlay {
    char path[PATH_MAX];
};

/*
 * Creates the overlay, a writable directory of symbolic links to the database files in
 * options->directory. The overlay is placed inside options->overlay_dir. On failure, returns MS_EIO
 * and leaves no files.
 */
int rocks_overlay_init(struct rocks_overlay *overlay, const struct rocks_options *options,
                       struct ms_err *err);

/* Removes the overlay, including all files that RocksDB created in it. */
void rocks_overlay_fini(const struct rocks_overlay *overlay);

#endif
