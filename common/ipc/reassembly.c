/*
 * The buffer grows with the data actually received, never with a length that the sender claims.
 */
#include "common/ipc/reassembly.h"

#include <stdlib.h>
#include <string.h>

#define INITIAL_CAPACITY_BYTES ((size_t)256 << 10)

void ms_reassembly_fini(struct ms_reassembly *reassembly)
{
    free(reassembly->data);
    *reassembly = (struct ms_reassembly){0};
}

static int reserve(struct ms_reassembly *reassembly, size_t needed_bytes)
{
    size_t capacity_bytes =
        reassembly->capacity_bytes > 0 ? reassembly->capacity_bytes : INITIAL_CAPACITY_BYTES;
    uint8_t *grown;

    while (capacity_bytes < needed_bytes) {
        capacity_bytes *= 2;
    }
    if (capacity_bytes == reassembly->capacity_bytes) {
        return MS_OK;
    }
    grown = realloc(reassembly->data, capacity_bytes);
    if (grown == NULL) {
        return MS_ENOMEM;
    }
    reassembly->data = grown;
    reassembly->capacity_bytes = capacity_bytes;
    return MS_OK;
}

int ms_reassembly_add(struct ms_reassembly *reassembly, size_t offset, const uint8_t *bytes,
                      size_t len_bytes)
{
    int rc;

    if ((offset != 0 && offset != reassembly->used_bytes) || len_bytes == 0 ||
        offset > MS_REASSEMBLY_BYTES_MAX || len_bytes > MS_REASSEMBLY_BYTES_MAX - offset) {
        return MS_EPROTO;
    }
    rc = offset > 0 && reassembly->data == NULL ? MS_ENOMEM
                                                : reserve(reassembly, offset + len_bytes);
    if (rc == MS_OK) {
        memcpy(reassembly->data + offset, bytes, len_bytes);
    } else {
        ms_reassembly_fini(reassembly);
    }
    reassembly->used_bytes = offset + len_bytes;
    return rc;
}
