/*
 * The trailer of a snapshot that was saved through the etcd API of an earlier build. Those builds
 * sent metastore's own format, with the padding and checksum that etcd's tools expect.
 *
 *   0  .  the snapshot (format.h)
 *   .  .  at least 512 zeros, up to a multiple of 512 bytes; no chunk header starts with zeros
 *   .  32 SHA-256 of all preceding bytes; a saved copy may omit it
 */
#ifndef METASTORE_STORAGED_SNAPSHOT_SHA256_TRAILER_H
#define METASTORE_STORAGED_SNAPSHOT_SHA256_TRAILER_H

#include <stdint.h>

#include "common/err.h"
#include "storaged/snapshot/verify.h"

#define SNAPSHOT_SHA256_BYTES 32

/* Returns the length of a snapshot of size_bytes after zero padding, excluding the SHA-256. */
uint64_t snapshot_padded_bytes(uint64_t size_bytes);

/*
 * If the file has a trailer, makes `source` stop reading where the trailer begins. A file without a
 * trailer is read to its end. `source` must be positioned at the start of the file.
 */
void snapshot_sha256_trailer_skip(struct snapshot_source *source);

/*
 * Like snapshot_sha256_trailer_skip(), but also verifies the SHA-256 if present and rewinds source.
 * Returns MS_ECORRUPT on a checksum mismatch. Errors from snapshot_source_read() are passed on.
 */
int snapshot_sha256_trailer_check(struct snapshot_source *source, const char *name,
                                  struct ms_err *err);

#endif
