/*
 * An unpacked snapshot is a directory with the files of a RocksDB checkpoint, and one small file
 * with the snapshot's header, end item and chunk checksums. Together they yield every byte of the
 * snapshot (format.h), because its chunks are uncompressed, and chunks and parts are as large as
 * possible. Functions that return a status can fail with MS_EIO, MS_ENOSPC or MS_ENOMEM.
 */
#ifndef METASTORE_STORAGED_SNAPSHOT_UNPACKED_H
#define METASTORE_STORAGED_SNAPSHOT_UNPACKED_H

#include <sys/types.h>

#include "storaged/engine/engine.h"

struct unpacked;

/* Opens a directory, with the flags of open(). Returns MS_ENOENT if it holds no snapshot. */
int unpacked_open(const char *path, int flags, struct unpacked **out, struct ms_err *err);

/* Frees the object, and deletes its directory if `removes` is true. Accepts NULL. */
void unpacked_close(struct unpacked *dir, bool removes);

/* Reads the snapshot like ms_file_read_at(). The checksums reveal a changed or missing file. */
ssize_t unpacked_read(struct unpacked *dir, uint8_t *dst, size_t len_bytes, uint64_t offset);

/* Keeps what the files lack of the next bytes, which are in one chunk. `ctx` is the directory. */
int unpacked_record(void *ctx, const uint8_t *data, size_t len_bytes, struct ms_err *err);

/* Records the snapshot of the files that are already there. Returns MS_EAGAIN after *cancel. */
int unpacked_record_files(struct unpacked *dir, const struct engine_snapshot_info *info,
                          const atomic_bool *cancel, struct ms_err *err);

/* Makes the recording durable and readable. Returns MS_ECORRUPT if it does not fit the files. */
int unpacked_finish(struct unpacked *dir, uint64_t *size_bytes, struct ms_err *err);

#endif
