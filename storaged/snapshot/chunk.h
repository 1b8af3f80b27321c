/*
 * A chunk of a snapshot is a header, followed by the stored bytes. Those are either the payload of
 * up to SNAPSHOT_CHUNK_BYTES itself, or one zstd frame if that is smaller.
 */
#ifndef METASTORE_STORAGED_SNAPSHOT_CHUNK_H
#define METASTORE_STORAGED_SNAPSHOT_CHUNK_H

#include <stddef.h>
#include <stdint.h>

#include <xxhash.h>

#include "storaged/snapshot/format.h"

struct snapshot_chunk {
    uint32_t stored_bytes;
    bool is_compressed;
    uint32_t number; /* starts at 0 */
    uint64_t checksum;
};

/* The header of a chunk. */
static inline void snapshot_wire_chunk(struct ms_wire *wire, struct snapshot_chunk *chunk)
{
    snapshot_wire_flagged(wire, &chunk->stored_bytes, &chunk->is_compressed);
    MS_WIRE_U32(wire, &chunk->number);
    MS_WIRE_U64(wire, &chunk->checksum);
    ms_wire_require(wire, chunk->stored_bytes > 0 && chunk->stored_bytes <= SNAPSHOT_CHUNK_BYTES);
}

/* Computes the checksum that a chunk with these stored bytes must have. */
static inline uint64_t snapshot_chunk_checksum(const struct snapshot_chunk *chunk,
                                               const uint8_t *stored)
{
    return XXH3_64bits_withSeed(stored, chunk->stored_bytes,
                                chunk->number + ((uint64_t)chunk->is_compressed << 32));
}

/* Fills in the chunk header (length, number and checksum) for the given stored bytes. */
static inline void snapshot_chunk_encode_header(uint8_t header[SNAPSHOT_CHUNK_HEADER_BYTES],
                                                uint32_t number, bool compressed,
                                                const uint8_t *stored, size_t length)
{
    struct snapshot_chunk chunk = {
        .stored_bytes = (uint32_t)length, .is_compressed = compressed, .number = number};
    struct ms_wire wire = ms_wire_writer(header, SNAPSHOT_CHUNK_HEADER_BYTES);

    chunk.checksum = snapshot_chunk_checksum(&chunk, stored);
    snapshot_wire_chunk(&wire, &chunk);
}

#endif
