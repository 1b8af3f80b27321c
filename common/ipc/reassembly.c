/*
 * Reassembles multi-part payloads. The buffer grows only as data actually arrives, and its size
 * never depends on a length that the sender claims.
 */
#include "common/ipc/reassembly.h"

#include <stdlib.h>
#include <string.h>

#include "common/base/array.h"

void ms_reassembly_fini(struct ms_reassembly *reassembly)
{
    free(reassembly->data);
    *reassembly = (struct ms_reassembly){0};
}

int ms_reassembly_add(struct ms_reassembly *reassembly, size_t offset, const uint8_t *bytes,
                      size_t len_bytes)
{
    int rc;

    if ((offset != 0 && offset != reassembly->used_bytes) || len_bytes == 0 ||
        offset > MS_REASSEMBLY_BYTES_MAX || len_bytes > MS_REASSEMBLY_BYTES_MAX - offset) {
        return MS_EPROTO;
    }
    rc = offset > 0 && reassembly->data == NULL
             ? MS_ENOMEM
             : MS_ARRAY_RESERVE(&reassembly->data, &reassembly->capacity_bytes, offset + len_bytes);
    if (rc == MS_OK) {
        memcpy(reassembly->data + offset, bytes, len_bytes);
    } else {
        ms_reassembly_fini(reassembly);
    }
    reassembly->used_bytes = offset + len_bytes;
    return rc;
}
