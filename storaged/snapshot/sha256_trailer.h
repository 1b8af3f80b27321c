/*
 * snapshot_seal: a snapshot as clients of etcd's API save it, with what their tools look for.
 *
 *   0  .  the snapshot (format.h)
 *   .  .  512 zeros or more, up to a multiple of 512 bytes: no head of a chunk begins with zeros
 *   .  32 SHA-256 of all that stands before it; apid adds it, and a copy may lack it
 */
#ifndef METASTORE_STORAGED_SNAPSHOT_SHA256_TRAILER_H
#define METASTORE_STORAGED_SNAPSHOT_SHA256_TRAILER_H

#include <stdint.h>

#include "common/err.h"
#include "storaged/snapshot/verify.h"

#define SNAPSHOT_SHA256_BYTES 32

/* How long a snapshot of that size is with its zeros. */
uint64_t snapshot_padded_bytes(uint64_t size_bytes);

/*
 * Lets the source, which stands at the beginning of a file, end where the snapshot does, if it is
 * one of these. Any other file is left alone.
 */
void snapshot_sha256_trailer_skip(struct snapshot_source *source);

/*
 * The same, and compares the SHA-256, if it is there; the source stands at the beginning again.
 * MS_ECORRUPT: it is another one. Others as snapshot_source_read.
 */
int snapshot_sha256_trailer_check(struct snapshot_source *source, const char *name, struct ms_err *err);

#endif
