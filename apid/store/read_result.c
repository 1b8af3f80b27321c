/*
 * Delivers the result of a read to its caller, whether apid or storaged performed the read.
 */
#include "apid/store/private.h"

bool read_is_single_key(const struct store_read_request *req)
{
    const struct ms_op *op = req->op;

    return op != NULL && op->kind == MS_OP_RANGE && ms_key_range_is_single(&op->range) &&
           op->flags == 0 && op->read.is_outline == 0 && !ms_range_filter_is_set(&op->get.filter);
}

void read_result_finish(const struct store_read_request *req, enum ms_result_code code,
                        const struct ms_op_result *op)
{
    req->call.done(req->call.ctx, &(struct store_result){.status = STORE_OK,
                                                         .code = code,
                                                         .revision = op != NULL ? op->revision : 0,
                                                         .op = op});
}

void read_result_finish_key(const struct store_read_request *req, int found, const struct ms_kv *kv,
                            uint64_t revision)
{
    const size_t count = found == MS_OK;
    const struct ms_op_result op = {.kind = MS_OP_RANGE,
                                    .revision = revision,
                                    .keys = count,
                                    .kvs = {.one = kv, .count = count}};

    if (found == MS_OK || found == MS_ENOENT) {
        read_result_finish(req, MS_RESULT_OK, &op);
    } else {
        read_result_finish(
            req, found == MS_ECOMPACTED ? MS_RESULT_COMPACTED : MS_RESULT_FUTURE_REVISION, NULL);
    }
}

int read_result_finish_body(const struct store_read_request *req, enum ms_result_code code,
                            const struct ms_result_writer *body)
{
    struct ms_op_result op;

    if (code == MS_RESULT_OK) {
        MS_TRY(ms_op_result_decode(body->data, body->used, &op));
    }
    read_result_finish(req, code, code == MS_RESULT_OK ? &op : NULL);
    return MS_OK;
}

void read_result_finish_history(const struct store_read_request *req, int rc,
                                const struct ms_events_page *page)
{
    req->call.done(req->call.ctx, &(struct store_result){
                                      .status = STORE_OK,
                                      .code = rc == MS_OK ? MS_RESULT_OK : MS_RESULT_COMPACTED,
                                      .revision = page->revision,
                                      .events = page,
                                  });
}
