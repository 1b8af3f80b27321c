/*
 * The checksum that ends a small stored record.
 */
#ifndef METASTORE_STORAGED_DISK_CHECKSUM_H
#define METASTORE_STORAGED_DISK_CHECKSUM_H

#include <xxhash.h>

#include "common/base/wire.h"

/* The XXH3-64 of all bytes before the cursor, which must not be a sizer. A seed of 0 means none. */
static MS_WIRE_INLINE void disk_wire_checksum(struct ms_wire *wire, uint64_t seed)
{
    const uint8_t *start = wire->is_reader ? wire->input : wire->output;

    ms_wire_constant(wire, XXH3_64bits_withSeed(start, wire->used_bytes, seed), 8);
}

#endif
