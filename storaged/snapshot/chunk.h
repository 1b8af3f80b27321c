/*
 * Encoding and validation of the header that precedes each chunk of a snapshot. format.h documents
 * the layout.
 */
#ifndef METASTORE_STORAGED_SNAPSHOT_CHUNK_H
#define METASTORE_STORAGED_SNAPSHOT_CHUNK_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include <xxhash.h>

#include "common/base/le.h"
#include "storaged/snapshot/format.h"

/*
 * Returns the number of stored bytes that follow the chunk header, or 0 if the length field is
 * invalid.
 */
static inline size_t snapshot_chunk_length(const uint8_t header[SNAPSHOT_CHUNK_HEADER_BYTES])
{
    uint32_t length = ms_le_get_u32(header) & ~SNAPSHOT_COMPRESSED_BIT;

    return length <= SNAPSHOT_CHUNK_BYTES ? length : 0;
}

/* Returns true if the chunk's payload is compressed. */
static inline bool snapshot_chunk_is_compressed(const uint8_t header[SNAPSHOT_CHUNK_HEADER_BYTES])
{
    return (ms_le_get_u32(header) & SNAPSHOT_COMPRESSED_BIT) != 0;
}

/* Returns the chunk's sequence number. The first chunk has number 0. */
static inline uint32_t snapshot_chunk_number(const uint8_t header[SNAPSHOT_CHUNK_HEADER_BYTES])
{
    return ms_le_get_u32(header + 4);
}

/*
 * Computes a chunk's checksum over the bytes as they are stored in the file, that is, after
 * compression.
 */
static inline uint64_t snapshot_chunk_checksum(uint32_t number, bool compressed,
                                               const uint8_t *stored, size_t length)
{
    return XXH3_64bits_withSeed(stored, length, number + ((uint64_t)compressed << 32));
}

/* Returns true if the stored bytes match the checksum in the chunk header. */
static inline bool snapshot_chunk_is_valid(const uint8_t header[SNAPSHOT_CHUNK_HEADER_BYTES],
                                           const uint8_t *stored, size_t length)
{
    return ms_le_get_u64(header + 8) ==
           snapshot_chunk_checksum(snapshot_chunk_number(header),
                                   snapshot_chunk_is_compressed(header), stored, length);
}

/* Fills in the chunk header (length, number and checksum) for the given stored bytes. */
static inline void snapshot_chunk_encode_header(uint8_t header[SNAPSHOT_CHUNK_HEADER_BYTES],
                                                uint32_t number, bool compressed,
                                                const uint8_t *stored, size_t length)
{
    ms_le_put_u32(header, (uint32_t)length | (compressed ? SNAPSHOT_COMPRESSED_BIT : 0));
    ms_le_put_u32(header + 4, number);
    ms_le_put_u64(header + 8, snapshot_chunk_checksum(number, compressed, stored, length));
}

#endif
