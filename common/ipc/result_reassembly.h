/*
 * result_parts: puts the body of a result together that came in several messages (RESULT_PART and
 * APPLY_RESULT in common/ipc/catalogue.h). The body is a private copy: the far side could change
 * what is in the ring while it is being decoded.
 */
#ifndef METASTORE_COMMON_IPC_RESULT_REASSEMBLY_H
#define METASTORE_COMMON_IPC_RESULT_REASSEMBLY_H

#include <stddef.h>
#include <stdint.h>

#include "common/err.h"
#include "common/ipc/catalog.h"
#include "common/kv/result.h"

/* Parts of one result at most: those of another one take their place. All zero is empty. */
struct ms_result_reassembly {
    size_t body_max; /* longer bodies are none; 0: MS_RESULT_BODY_MAX */
    struct ms_op_id id;
    struct ms_result_writer buffer;
};

void ms_result_reassembly_fini(struct ms_result_reassembly *reassembly);

/*
 * Takes a part, which begins a body or goes on where the one before ended. MS_EPROTO: neither, or
 * too long; MS_ENOMEM.
 */
int ms_result_reassembly_add(struct ms_result_reassembly *reassembly, const struct ms_result_part *part,
                        const uint8_t *payload, size_t payload_bytes);

/*
 * The whole body of a result that has come; its tail is the last part. *body is valid until the
 * next call. MS_EPROTO: parts are missing; MS_ENOMEM.
 */
int ms_result_reassembly_end(struct ms_result_reassembly *reassembly, const struct ms_apply_result *result,
                        const uint8_t *payload, size_t payload_bytes, const uint8_t **body);

#endif
