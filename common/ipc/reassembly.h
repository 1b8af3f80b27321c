/*
 * Reassembles a message payload that was sent in parts because it exceeds one ring record.
 */
#ifndef METASTORE_COMMON_IPC_REASSEMBLY_H
#define METASTORE_COMMON_IPC_REASSEMBLY_H

#include <stddef.h>
#include <stdint.h>

#include "common/err.h"

/*
 * Maximum size of a reassembled payload. It exceeds the largest possible client request or peer
 * message.
 */
#define MS_REASSEMBLY_BYTES_MAX ((size_t)80 << 20)

/* A partly received payload. A zeroed struct is empty. */
struct ms_reassembly {
    uint8_t *data; /* owned */
    size_t used_bytes;
    size_t capacity_bytes;
};

/* Frees the buffer and resets the struct to empty. */
void ms_reassembly_fini(struct ms_reassembly *reassembly);

/*
 * Appends a part at offset. A part at offset 0 starts a new payload and discards any incomplete
 * one.
 *
 * Returns MS_EPROTO if the part is empty, is not contiguous, or exceeds MS_REASSEMBLY_BYTES_MAX.
 * May also return MS_ENOMEM. The state is unchanged on error.
 */
int ms_reassembly_add(struct ms_reassembly *reassembly, size_t offset, const uint8_t *bytes,
                      size_t len_bytes);

#endif
