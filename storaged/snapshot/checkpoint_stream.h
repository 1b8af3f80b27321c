/*
 * Presents the directory of a RocksDB checkpoint as a snapshot (format.h), without copying it.
 */
#ifndef METASTORE_STORAGED_SNAPSHOT_CHECKPOINT_STREAM_H
#define METASTORE_STORAGED_SNAPSHOT_CHECKPOINT_STREAM_H

#include <sys/types.h>

#include "storaged/engine/engine.h"

struct checkpoint_stream;

/*
 * Reads the files in `path` once to compute the checksums, and sets *size_bytes to the snapshot's
 * size. On success, the stream owns the directory. Returns MS_EAGAIN after *cancel, MS_ECORRUPT if
 * the files do not have their listed sizes, or MS_ENOENT, MS_EIO, MS_ENOSPC or MS_ENOMEM.
 */
int checkpoint_stream_create(const char *path, const struct engine_snapshot_info *info,
                             const atomic_bool *cancel, struct checkpoint_stream **out,
                             uint64_t *size_bytes, struct ms_err *err);

/* Frees the stream and deletes its directory. Accepts NULL. */
void checkpoint_stream_destroy(struct checkpoint_stream *stream);

/* Reads the snapshot like ms_file_read_at(). The checksums reveal a changed or missing file. */
ssize_t checkpoint_stream_read(struct checkpoint_stream *stream, uint8_t *dst, size_t len_bytes,
                               uint64_t offset);

#endif
