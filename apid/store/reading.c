/*
 * reading: hands the result of a read to its caller, whichever process carried it out.
 */
#include "apid/store/private.h"

bool reading_is_of_key(const struct store_reading *reading)
{
    const struct ms_op *op = reading->op;

    return op != NULL && op->kind == MS_OP_RANGE && ms_key_range_is_single(&op->range) &&
           op->flags == 0 && reading->visitor == NULL && !ms_range_filter_is_set(&op->get.filter);
}

void reading_finish(const struct store_reading *reading, enum ms_result_code code,
                    const struct ms_op_result *op)
{
    reading->call.done(
        reading->call.ctx,
        &(struct store_result){
            .status = STORE_OK, .code = code, .revision = op != NULL ? op->revision : 0, .op = op});
}

void reading_finish_key(const struct store_reading *reading, int found, const struct ms_kv *kv,
                        uint64_t revision)
{
    const size_t count = found == MS_OK;
    const struct ms_op_result op = {.kind = MS_OP_RANGE,
                                    .revision = revision,
                                    .keys = count,
                                    .kvs = {.one = kv, .count = count}};

    if (found == MS_OK || found == MS_ENOENT) {
        reading_finish(reading, MS_RESULT_OK, &op);
    } else {
        reading_finish(reading,
                       found == MS_ECOMPACTED ? MS_RESULT_COMPACTED : MS_RESULT_FUTURE_REVISION,
                       NULL);
    }
}

int reading_finish_body(const struct store_reading *reading, enum ms_result_code code,
                        const struct ms_result_writer *body)
{
    struct ms_op_result op;
    int rc = code == MS_RESULT_OK ? ms_op_result_decode(body->data, body->used, &op) : MS_OK;

    if (rc == MS_OK) {
        reading_finish(reading, code, code == MS_RESULT_OK ? &op : NULL);
    }
    return rc;
}

void reading_finish_history(const struct store_reading *reading, int rc,
                            const struct ms_events_page *page)
{
    reading->call.done(reading->call.ctx,
                       &(struct store_result){
                           .status = STORE_OK,
                           .code = rc == MS_OK ? MS_RESULT_OK : MS_RESULT_COMPACTED,
                           .revision = page->revision,
                           .events = page,
                       });
}
