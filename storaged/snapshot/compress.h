/*
 * Compression and decompression of snapshot chunks. Only this module uses zstd directly.
 *
 * Each chunk is compressed independently, so reading can start at any chunk and corruption affects
 * only one chunk. Decompression uses only the caller's buffer and zstd's fixed-size context,
 * whatever size the input claims to have.
 */
#ifndef METASTORE_STORAGED_SNAPSHOT_COMPRESS_H
#define METASTORE_STORAGED_SNAPSHOT_COMPRESS_H

#include <stddef.h>
#include <stdint.h>

#include "common/base/err.h"
#include "storaged/snapshot/format.h"

struct snapshot_compressor;
struct snapshot_decompressor;

/* Output buffer size needed to compress one chunk in the worst case. */
#define SNAPSHOT_COMPRESS_BOUND (SNAPSHOT_CHUNK_BYTES + SNAPSHOT_CHUNK_BYTES / 64)

/* Creates a compression context. Fails with MS_ENOMEM. */
int snapshot_compressor_create(struct snapshot_compressor **out, struct ms_err *err);

/* Frees a compression context. Accepts NULL. */
void snapshot_compressor_destroy(struct snapshot_compressor *compressor);

/*
 * Compresses a payload of at most SNAPSHOT_CHUNK_BYTES into dst, which must hold
 * SNAPSHOT_COMPRESS_BOUND bytes. Sets *compressed to the output length, which may exceed the
 * payload's length. Fails with MS_ENOMEM.
 */
int snapshot_compress(struct snapshot_compressor *compressor, const uint8_t *payload,
                      size_t payload_bytes, uint8_t *dst, size_t *compressed, struct ms_err *err);

/* Creates a decompression context. Fails with MS_ENOMEM. */
int snapshot_decompressor_create(struct snapshot_decompressor **out, struct ms_err *err);

/* Frees a decompression context. Accepts NULL. */
void snapshot_decompressor_destroy(struct snapshot_decompressor *decompressor);

/*
 * Decompresses a chunk into dst, which must hold SNAPSHOT_CHUNK_BYTES. Returns MS_ECORRUPT if the
 * input is not valid zstd data, or if the output would be empty or too large for dst.
 */
int snapshot_decompress(struct snapshot_decompressor *decompressor, const uint8_t *compressed,
                        size_t compressed_bytes, uint8_t *dst, size_t *payload_bytes);

#endif
