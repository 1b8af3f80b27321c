/*
 * snapshot_chunk: the frame around each piece of a snapshot's stream (drawn in format.h).
 */
#ifndef METASTORE_STORAGED_SNAPSHOT_CHUNK_H
#define METASTORE_STORAGED_SNAPSHOT_CHUNK_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include <xxhash.h>

#include "common/le.h"
#include "storaged/snapshot/format.h"

/* The length of what follows the head, according to it; 0: impossible. */
static inline size_t snapshot_chunk_length(const uint8_t header[SNAPSHOT_CHUNK_HEADER_BYTES])
{
    uint32_t length = ms_le_get_u32(header) & ~SNAPSHOT_COMPRESSED_BIT;

    return length <= SNAPSHOT_CHUNK_BYTES ? length : 0;
}

static inline bool snapshot_chunk_is_compressed(const uint8_t header[SNAPSHOT_CHUNK_HEADER_BYTES])
{
    return (ms_le_get_u32(header) & SNAPSHOT_COMPRESSED_BIT) != 0;
}

static inline uint32_t snapshot_chunk_number(const uint8_t header[SNAPSHOT_CHUNK_HEADER_BYTES])
{
    return ms_le_get_u32(header + 4);
}

/* Of the stored bytes, as they stand in the file. */
static inline uint64_t snapshot_chunk_checksum(uint32_t number, bool compressed, const uint8_t *stored,
                                               size_t length)
{
    return XXH3_64bits_withSeed(stored, length, number + ((uint64_t)compressed << 32));
}

/* Whether the stored bytes are those that the head was made for. */
static inline bool snapshot_chunk_is_valid(const uint8_t header[SNAPSHOT_CHUNK_HEADER_BYTES],
                                           const uint8_t *stored, size_t length)
{
    return ms_le_get_u64(header + 8) == snapshot_chunk_checksum(snapshot_chunk_number(header),
                                                              snapshot_chunk_is_compressed(header),
                                                              stored, length);
}

static inline void snapshot_chunk_encode_header(uint8_t header[SNAPSHOT_CHUNK_HEADER_BYTES], uint32_t number,
                                        bool compressed, const uint8_t *stored, size_t length)
{
    ms_le_put_u32(header, (uint32_t)length | (compressed ? SNAPSHOT_COMPRESSED_BIT : 0));
    ms_le_put_u32(header + 4, number);
    ms_le_put_u64(header + 8, snapshot_chunk_checksum(number, compressed, stored, length));
}

#endif
