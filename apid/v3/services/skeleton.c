/*
 * Builds the skeleton of a large response, which is the encoded response without its keys. This
 * file encodes the lists `responses` and `kvs`, and leaves all other fields to the codec.
 *
 * The skeleton is written from back to front, so that the length of each protobuf message is known
 * when its length prefix is written.
 */
#include "apid/v3/services/skeleton.h"

#include <assert.h>
#include <string.h>

/* The largest message that gRPC libraries accept. */
#define MESSAGE_BYTES_MAX ((uint64_t)INT32_MAX)

/* Upper bound on the text for one operation, in either encoding, without its keys. */
#define OPERATION_BYTES_MAX 320

/* Protobuf tags of TxnResponse.responses, and of two fields of ResponseOp. */
#define TAG_RESPONSES (3 << 3 | 2)
#define TAG_RANGE     (V3_RESPONSE_RANGE << 3 | 2)
#define TAG_TXN       (V3_RESPONSE_TXN << 3 | 2)

struct builder {
    struct rpc *rpc;
    bool is_json;
    uint8_t *buffer;
    size_t at; /* Offset in `buffer` at which the text written so far starts. */
    /* Size of the text written so far, plus the size of the keys to be inserted into it later. */
    uint64_t total_bytes;
    /* Positions at which keys will be inserted. This array is filled from back to front. */
    struct skeleton_gap *gaps;
    size_t gap_count;
};

static void prepend(struct builder *builder, const void *data, size_t len_bytes)
{
    assert(len_bytes <= builder->at);
    builder->at -= len_bytes;
    builder->total_bytes += len_bytes;
    memcpy(builder->buffer + builder->at, data, len_bytes);
}

/* Prepends punctuation to a JSON response. Does nothing for protobuf. */
static void prepend_json(struct builder *builder, const char *text)
{
    if (builder->is_json) {
        prepend(builder, text, strlen(text));
    }
}

/*
 * Prepends the tag and length of a protobuf field whose content has just been written. *end is the
 * value that builder->total_bytes had before the content was written. Does nothing for JSON.
 */
static void prepend_field_start(struct builder *builder, uint8_t tag, const uint64_t *end)
{
    uint64_t length = builder->total_bytes - *end;
    uint8_t start[11] = {tag};
    size_t used = 1;

    for (; length >= 0x80; length >>= 7) {
        start[used++] = (uint8_t)(length | 0x80);
    }
    start[used++] = (uint8_t)length;
    prepend(builder, start, builder->is_json ? 0 : used);
}

/* Prepends the fields of a message, without the braces that enclose them in JSON. */
static void prepend_fields(struct builder *builder, const struct v3_type *type, const void *message)
{
    const struct v3_codec *codec = builder->rpc->reply.codec;
    const size_t capacity = codec->max_encoded_bytes(type, message);
    const size_t brace_bytes = builder->is_json;
    uint8_t text[OPERATION_BYTES_MAX];
    size_t len_bytes;

    assert(capacity <= sizeof(text));
    len_bytes = codec->encode(type, message, text, capacity);
    prepend(builder, text + brace_bytes, len_bytes - 2 * brace_bytes);
}

/* Prepends the fields of a RangeResponse that follow its header. */
static enum v3_error prepend_range(struct builder *builder, const struct ms_op *op,
                                   const struct ms_op_result *result)
{
    const struct v3_range_response tail = {.more = (result->flags & MS_OP_RESULT_MORE) != 0,
                                           .count = (int64_t)result->keys};
    struct skeleton_gap gap = {.range = op};
    const enum v3_error error = pager_add_range(builder->rpc->state, op, result, &gap.outline);

    if (tail.more || tail.count != 0) {
        prepend_fields(builder, &v3_range_response_type, &tail);
        prepend_json(builder, ",");
    }
    if (error == V3_ERROR_NONE && gap.outline.keys > 0) {
        prepend_json(builder, "]");
        gap.offset = builder->at;
        *--builder->gaps = gap;
        builder->gap_count++;
        builder->total_bytes += gap.outline.message_bytes;
        prepend_json(builder, ",\"kvs\":[");
    }
    return error;
}

static enum v3_error prepend_response(struct builder *builder, const struct ms_op *op,
                                      const struct ms_op_result *result,
                                      struct v3_response_header *header);

/* Prepends one element of TxnResponse.responses. */
static enum v3_error prepend_nested(struct builder *builder, const struct ms_op *op,
                                    const struct ms_op_result *result)
{
    const bool is_range = op->kind == MS_OP_RANGE;
    /* As in etcd, a nested transaction reports no revision. */
    struct v3_response_header header = {.revision = is_range ? (int64_t)result->revision : 0};
    const uint64_t end = builder->total_bytes;
    enum v3_error error;

    prepend_json(builder, "}");
    error = prepend_response(builder, op, result, &header);
    prepend_json(builder, is_range ? "{\"response_range\":" : "{\"response_txn\":");
    prepend_field_start(builder, is_range ? TAG_RANGE : TAG_TXN, &end);
    prepend_field_start(builder, TAG_RESPONSES, &end);
    return error;
}

/* Prepends the field TxnResponse.responses. */
static enum v3_error prepend_branch(struct builder *builder, const struct ms_op_list *branch,
                                    struct ms_result_list list)
{
    struct ms_op_result *results;
    enum v3_error error = V3_ERROR_NONE;

    if (list.count != branch->count) {
        return V3_ERROR_FAILED;
    }
    if (branch->count == 0) {
        return V3_ERROR_NONE;
    }
    results = v3_arena_alloc(&builder->rpc->arena, branch->count * sizeof(*results));
    if (results == NULL) {
        return V3_ERROR_BUSY;
    }
    for (size_t i = 0; i < branch->count; i++) {
        (void)ms_result_list_next(&list, &results[i]);
    }
    prepend_json(builder, "]");
    for (size_t i = branch->count; i-- > 0 && error == V3_ERROR_NONE;) {
        error = prepend_nested(builder, &branch->ops[i], &results[i]);
        prepend_json(builder, i > 0 ? "," : ",\"responses\":[");
    }
    return error;
}

/* Prepends a RangeResponse or a TxnResponse. MS_TXN_DEPTH_MAX bounds the recursion. */
static enum v3_error prepend_response(struct builder *builder, const struct ms_op *op,
                                      const struct ms_op_result *result,
                                      struct v3_response_header *header)
{
    const bool succeeded = (result->flags & MS_OP_RESULT_SUCCEEDED) != 0;
    enum v3_error error;

    prepend_json(builder, "}");
    if (op->kind == MS_OP_RANGE) {
        error = prepend_range(builder, op, result);
        prepend_fields(builder, &v3_range_response_type,
                       &(struct v3_range_response){.header = header});
    } else {
        error =
            prepend_branch(builder, succeeded ? &op->txn.success : &op->txn.failure, result->list);
        prepend_fields(builder, &v3_txn_response_type,
                       &(struct v3_txn_response){.header = header, .succeeded = succeeded});
    }
    prepend_json(builder, "{");
    return error;
}

/* Returns the number of results in a tree of results. */
static size_t count_results(const struct ms_op_result *result)
{
    struct ms_result_list list = result->list;
    struct ms_op_result nested;
    size_t count = 1;

    while (ms_result_list_next(&list, &nested)) {
        count += count_results(&nested);
    }
    return count;
}

enum v3_error skeleton_build(struct rpc *rpc, const struct ms_op_result *outline,
                             struct skeleton *out)
{
    const size_t count = count_results(outline);
    const size_t capacity = count * OPERATION_BYTES_MAX;
    struct builder builder = {.rpc = rpc,
                              .is_json = !reply_is_grpc(&rpc->reply),
                              .buffer = v3_arena_alloc(&rpc->arena, capacity),
                              .at = capacity,
                              .gaps = v3_arena_alloc(&rpc->arena, count * sizeof(*out->gaps))};
    uint8_t prefix[REPLY_FRAME_BYTES];
    enum v3_error error;

    if (builder.buffer == NULL || builder.gaps == NULL) {
        return V3_ERROR_BUSY;
    }
    builder.gaps += count;
    error = prepend_response(&builder, &rpc->op, outline, rpc_header(rpc, outline->revision));
    if (error != V3_ERROR_NONE) {
        return error;
    }
    if (!builder.is_json) {
        if (builder.total_bytes > MESSAGE_BYTES_MAX) {
            return V3_ERROR_GRPC_RESPONSE_TOO_LARGE;
        }
        reply_write_frame(prefix, builder.total_bytes);
        prepend(&builder, prefix, sizeof(prefix));
    }
    for (size_t i = 0; i < builder.gap_count; i++) {
        builder.gaps[i].offset -= builder.at;
    }
    *out = (struct skeleton){
        .text = {.data = builder.buffer + builder.at, .len_bytes = capacity - builder.at},
        .gaps = builder.gaps,
        .gap_count = builder.gap_count};
    return V3_ERROR_NONE;
}
