/*
 * Reassembles a message payload that was sent in parts because it exceeds one ring record.
 */
#ifndef METASTORE_COMMON_IPC_REASSEMBLY_H
#define METASTORE_COMMON_IPC_REASSEMBLY_H

#include <stddef.h>
#include <stdint.h>

#include "common/base/err.h"
#include "common/kv/result_code.h"

/* Maximum size of a reassembled payload. The largest payload is the result of a read. */
#define MS_REASSEMBLY_BYTES_MAX ((size_t)MS_READ_BODY_MAX)

/* A partly received payload. A zeroed struct is empty. */
struct ms_reassembly {
    uint8_t *data; /* owned; NULL if the payload was discarded because memory ran out */
    size_t used_bytes;
    size_t capacity_bytes;
};

/* Frees the buffer and resets the struct to empty. */
void ms_reassembly_fini(struct ms_reassembly *reassembly);

/*
 * Appends one part of a payload at `offset`. A part at offset 0 starts a new payload and discards
 * any incomplete payload.
 *
 * Returns MS_EPROTO and changes nothing if the part is empty, does not directly follow the previous
 * part, or makes the payload exceed MS_REASSEMBLY_BYTES_MAX.
 *
 * If memory runs out, the function discards the payload and returns MS_ENOMEM. The caller may still
 * pass the remaining parts of that payload, and each such call also returns MS_ENOMEM.
 */
int ms_reassembly_add(struct ms_reassembly *reassembly, size_t offset, const uint8_t *bytes,
                      size_t len_bytes);

#endif
