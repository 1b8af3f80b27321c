/*
 * parts: a message's tail that is longer than a ring takes, put together from its parts.
 */
#ifndef METASTORE_COMMON_IPC_REASSEMBLY_H
#define METASTORE_COMMON_IPC_REASSEMBLY_H

#include <stddef.h>
#include <stdint.h>

#include "common/err.h"

/*
 * No tail is longer than this, and no receiver holds more for one: more than a request, or a
 * message between members, can be.
 */
#define MS_REASSEMBLY_BYTES_MAX ((size_t)80 << 20)

/* The beginning of a tail. All zero is empty. */
struct ms_reassembly {
    uint8_t *data; /* owned */
    size_t used_bytes;
    size_t capacity_bytes;
};

void ms_reassembly_fini(struct ms_reassembly *reassembly);

/*
 * Adds what belongs at offset. One at offset 0 begins a tail anew: what there was of another is of
 * no use then. MS_EPROTO: a gap, nothing, or beyond MS_PARTS_BYTES_MAX; MS_ENOMEM. Nothing is
 * changed then.
 */
int ms_reassembly_add(struct ms_reassembly *reassembly, size_t offset, const uint8_t *bytes, size_t len_bytes);

#endif
