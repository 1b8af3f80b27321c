#include "common/ipc/result_reassembly.h"

void ms_result_reassembly_fini(struct ms_result_reassembly *reassembly)
{
    ms_result_writer_fini(&reassembly->buffer);
}

int ms_result_reassembly_add(struct ms_result_reassembly *reassembly,
                             const struct ms_result_part *part, const uint8_t *payload,
                             size_t payload_bytes)
{
    int rc;

    if (part->offset == 0) {
        reassembly->id = part->id;
        reassembly->buffer.used = 0;
        reassembly->buffer.limit =
            reassembly->body_max != 0 ? reassembly->body_max : MS_RESULT_BODY_MAX;
    }
    if (reassembly->id.client_id != part->id.client_id || reassembly->id.seq != part->id.seq ||
        reassembly->buffer.used != part->offset) {
        return MS_EPROTO;
    }
    rc = ms_result_bytes(&reassembly->buffer, payload, payload_bytes);
    return rc == MS_EFULL ? MS_EPROTO : rc;
}

int ms_result_reassembly_end(struct ms_result_reassembly *reassembly,
                             const struct ms_apply_result *result, const uint8_t *payload,
                             size_t payload_bytes, const uint8_t **body)
{
    const struct ms_result_part last = {.id = result->id,
                                        .offset = result->body_bytes - (uint32_t)payload_bytes};
    int rc;

    if (result->body_bytes > MS_RESULT_BODY_MAX || result->body_bytes < payload_bytes) {
        return MS_EPROTO;
    }
    if (result->body_bytes == 0) {
        *body = NULL;
        return MS_OK;
    }
    rc = ms_result_reassembly_add(reassembly, &last, payload, payload_bytes);
    if (rc == MS_OK) {
        *body = reassembly->buffer.data;
    }
    return rc;
}
