/*
 * parts: memory grows with what has come, not with what was announced.
 */
#include "common/ipc/parts.h"

#include <stdlib.h>
#include <string.h>

#define INITIAL_CAPACITY_BYTES ((size_t)256 << 10)

void ms_parts_fini(struct ms_parts *parts)
{
    free(parts->data);
    *parts = (struct ms_parts){0};
}

static int reserve(struct ms_parts *parts, size_t needed_bytes)
{
    size_t capacity_bytes = parts->capacity_bytes > 0 ? parts->capacity_bytes : INITIAL_CAPACITY_BYTES;
    uint8_t *grown;

    while (capacity_bytes < needed_bytes) {
        capacity_bytes *= 2;
    }
    if (capacity_bytes == parts->capacity_bytes) {
        return MS_OK;
    }
    grown = realloc(parts->data, capacity_bytes);
    if (grown == NULL) {
        return MS_ENOMEM;
    }
    parts->data = grown;
    parts->capacity_bytes = capacity_bytes;
    return MS_OK;
}

int ms_parts_add(struct ms_parts *parts, size_t offset, const uint8_t *bytes, size_t len_bytes)
{
    int rc;

    if ((offset != 0 && offset != parts->used_bytes) || len_bytes == 0 ||
        offset > MS_PARTS_BYTES_MAX || len_bytes > MS_PARTS_BYTES_MAX - offset) {
        return MS_EPROTO;
    }
    rc = reserve(parts, offset + len_bytes);
    if (rc == MS_OK) {
        memcpy(parts->data + offset, bytes, len_bytes);
        parts->used_bytes = offset + len_bytes;
    }
    return rc;
}
