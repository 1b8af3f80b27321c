/*
 * Reassembles a result body from RESULT_PART and APPLY_RESULT messages (common/ipc/catalog.h). The
 * body is always copied out of the ring, because the sender could modify shared memory while it is
 * being decoded.
 */
#ifndef METASTORE_COMMON_IPC_RESULT_REASSEMBLY_H
#define METASTORE_COMMON_IPC_RESULT_REASSEMBLY_H

#include <stddef.h>
#include <stdint.h>

#include "common/err.h"
#include "common/ipc/catalog.h"
#include "common/kv/result.h"

/* Holds the parts of at most one result. A zeroed struct is empty. */
struct ms_result_reassembly {
    size_t body_max; /* maximum body size; 0 means MS_RESULT_BODY_MAX */
    struct ms_op_id id;
    struct ms_result_writer buffer;
};

/* Frees the reassembly buffer. */
void ms_result_reassembly_fini(struct ms_result_reassembly *reassembly);

/*
 * Adds a part, which must either start a new body or directly follow the previous part. Returns
 * MS_EPROTO if it does neither or if the body is too long. May also return MS_ENOMEM.
 */
int ms_result_reassembly_add(struct ms_result_reassembly *reassembly,
                             const struct ms_result_part *part, const uint8_t *payload,
                             size_t payload_bytes);

/*
 * Adds the payload of an APPLY_RESULT as the last part and sets *body to the complete body. *body
 * is valid until the next call. Returns MS_EPROTO if parts are missing, or MS_ENOMEM.
 */
int ms_result_reassembly_end(struct ms_result_reassembly *reassembly,
                             const struct ms_apply_result *result, const uint8_t *payload,
                             size_t payload_bytes, const uint8_t **body);

#endif
