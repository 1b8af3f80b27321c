/*
 * Big-endian integer access at any alignment. Database keys use big-endian integers so that byte
 * order equals numeric order.
 */
#ifndef METASTORE_COMMON_BASE_BE_H
#define METASTORE_COMMON_BASE_BE_H

#include <endian.h>
#include <stdint.h>
#include <string.h>

/* Stores a 32-bit value at dst in big-endian order. */
static inline void ms_be_put_u32(uint8_t *dst, uint32_t value)
{
    value = htobe32(value);
    memcpy(dst, &value, sizeof(value));
}

/* Stores a 64-bit value at dst in big-endian order. */
static inline void ms_be_put_u64(uint8_t *dst, uint64_t value)
{
    value = htobe64(value);
    memcpy(dst, &value, sizeof(value));
}

/* Loads a big-endian 32-bit value from src. */
static inline uint32_t ms_be_get_u32(const uint8_t *src)
{
    uint32_t value;

    memcpy(&value, src, sizeof(value));
    return be32toh(value);
}

/* Loads a big-endian 64-bit value from src. */
static inline uint64_t ms_be_get_u64(const uint8_t *src)
{
    uint64_t value;

    memcpy(&value, src, sizeof(value));
    return be64toh(value);
}

#endif
