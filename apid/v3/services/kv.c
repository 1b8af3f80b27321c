/*
 * The KV service: Range, Put, DeleteRange, Txn and Compact.
 */
#include "apid/v3/services/large_response.h"
#include "apid/v3/services/operation.h"
#include "apid/v3/services/services.h"

/*
 * Builds and sends the response for a store result. The top-level response gets a full header,
 * whereas nested responses carry only the revision.
 */
#define RESPOND_WITH_RESULT(rpc, result, kind)                                     \
    do {                                                                           \
        struct v3_##kind##_response response;                                      \
                                                                                   \
        if (!v3_##kind##_build_response((result)->op, &(rpc)->arena, &response)) { \
            rpc_reject((rpc), V3_ERROR_RESPONSE_TOO_LARGE);                        \
            return;                                                                \
        }                                                                          \
        response.header = rpc_header((rpc), (result)->op->revision);               \
        rpc_respond((rpc), &response);                                             \
    } while (0)

static void operate(struct rpc *rpc, enum v3_error error, bool serializable, rpc_next *next)
{
    if (error != V3_ERROR_NONE) {
        rpc_reject(rpc, error);
    } else {
        large_response_prepare(rpc);
        rpc_operate(rpc, serializable, next);
    }
}

static void on_range(struct rpc *rpc, const struct store_result *result)
{
    if (!large_response_begin(rpc, result)) {
        RESPOND_WITH_RESULT(rpc, result, range);
    }
}

void v3_kv_range(struct rpc *rpc)
{
    const struct v3_range_request *request = rpc->request;

    operate(rpc, v3_range_operation(request, &rpc->op), request->serializable, on_range);
}

static void on_put(struct rpc *rpc, const struct store_result *result)
{
    RESPOND_WITH_RESULT(rpc, result, put);
}

static void on_plain_put(struct rpc *rpc, const struct store_result *result)
{
    const struct v3_put_response response = {.header = rpc_header(rpc, result->revision)};

    rpc_respond(rpc, &response);
}

/*
 * Returns true if the put only sets a value and uses no other options. Such a put is proposed as
 * MS_COMMAND_PUT, whose log entry and result are smaller than those of a general operation.
 */
static bool is_plain(const struct ms_op *put)
{
    return put->flags == 0 && put->put.lease == 0 && ms_op_check(put) == MS_RESULT_OK;
}

void v3_kv_put(struct rpc *rpc)
{
    const struct ms_op *op = &rpc->op;

    v3_put_operation(rpc->request, &rpc->op);
    if (is_plain(op)) {
        const struct ms_command command = {
            .kind = MS_COMMAND_PUT,
            .key = op->range.key,
            .key_bytes = op->range.key_bytes,
            .value = op->put.value,
            .value_bytes = op->put.value_bytes,
        };

        rpc_propose(rpc, &command, on_plain_put);
    } else {
        rpc_operate(rpc, false, on_put);
    }
}

static void on_deleted(struct rpc *rpc, const struct store_result *result)
{
    RESPOND_WITH_RESULT(rpc, result, delete_range);
}

void v3_kv_delete_range(struct rpc *rpc)
{
    v3_delete_operation(rpc->request, &rpc->op);
    rpc_operate(rpc, false, on_deleted);
}

static void on_txn(struct rpc *rpc, const struct store_result *result)
{
    if (!large_response_begin(rpc, result)) {
        RESPOND_WITH_RESULT(rpc, result, txn);
    }
}

void v3_kv_txn(struct rpc *rpc)
{
    operate(rpc, v3_txn_operation(rpc->request, &rpc->arena, &rpc->op), false, on_txn);
}

static void on_compacted(struct rpc *rpc, const struct store_result *result)
{
    const struct v3_compaction_response response = {.header = rpc_header(rpc, result->revision)};

    rpc_respond(rpc, &response);
}

void v3_kv_compact(struct rpc *rpc)
{
    const struct v3_compaction_request *request = rpc->request;
    const struct ms_command command = {
        .kind = MS_COMMAND_COMPACT,
        .revision = request->revision > 0 ? (uint64_t)request->revision : 0,
    };

    rpc_propose(rpc, &command, on_compacted);
}
