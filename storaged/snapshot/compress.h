/*
 * snapshot_pack: chunks of a snapshot made smaller, and back again.
 *
 * The only file that names the compression library. Each chunk is packed for itself, so that
 * reading can begin at any of them and damage ends with one. The memory that unpacking takes is the
 * caller's buffer and the library's fixed state, whatever the bytes claim.
 */
#ifndef METASTORE_STORAGED_SNAPSHOT_COMPRESS_H
#define METASTORE_STORAGED_SNAPSHOT_COMPRESS_H

#include <stddef.h>
#include <stdint.h>

#include "common/err.h"
#include "storaged/snapshot/format.h"

struct snapshot_compressor;
struct snapshot_decompressor;

/* What packing may write before it knows that it was in vain. */
#define SNAPSHOT_COMPRESS_BOUND (SNAPSHOT_CHUNK_BYTES + SNAPSHOT_CHUNK_BYTES / 64)

/* MS_ENOMEM. */
int snapshot_compressor_create(struct snapshot_compressor **out, struct ms_err *err);
void snapshot_compressor_destroy(struct snapshot_compressor *compressor);

/*
 * Packs a payload (at most SNAPSHOT_CHUNK_BYTES) into dst, which has SNAPSHOT_PACK_ROOM. *packed is
 * the length; one that is not below the payload's means that packing was in vain. MS_ENOMEM.
 */
int snapshot_compress(struct snapshot_compressor *compressor, const uint8_t *payload, size_t payload_bytes,
                  uint8_t *dst, size_t *compressed, struct ms_err *err);

/* MS_ENOMEM. */
int snapshot_decompressor_create(struct snapshot_decompressor **out, struct ms_err *err);
void snapshot_decompressor_destroy(struct snapshot_decompressor *decompressor);

/*
 * Unpacks a chunk into dst, which has SNAPSHOT_CHUNK_BYTES. MS_ECORRUPT: not what snapshot_pack
 * makes, empty, or it would become larger than that; err is left alone.
 */
int snapshot_decompress(struct snapshot_decompressor *decompressor, const uint8_t *compressed, size_t compressed_bytes,
                    uint8_t *dst, size_t *payload_bytes);

#endif
