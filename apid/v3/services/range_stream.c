/*
 * The RangeStream method, which returns the result of a range read as a stream of messages.
 *
 * Merging the messages gives the response of Range. Only the last message has a header, `more` and
 * `count`. A result that fits in one page is read at once and sent as one message.
 */
#include "apid/v3/services/operation.h"
#include "apid/v3/services/pager.h"
#include "apid/v3/services/services.h"
#include "common/read/range.h"

struct range_stream {
    struct pager pager;
    /*
     * True if the request has no limit and returns keys in key order. The stream then counts the
     * keys as it sends them, so it need not scan the range in advance.
     */
    bool is_whole_range;
    bool more;
    uint64_t count;
};

static bool is_whole_range(const struct ms_op *op)
{
    return op->get.limit == 0 && !ms_range_is_sorted(op);
}

static void send_last(struct rpc *rpc, struct v3_range_response *last, uint64_t revision)
{
    last->header = rpc_header(rpc, revision);
    rpc_respond(rpc, &(struct v3_range_stream_response){.range_response = last});
}

static void on_turn(struct rpc *rpc)
{
    pager_read(rpc->state);
}

static void on_page(struct rpc *rpc, const struct v3_range_response *page, bool is_last)
{
    struct range_stream *stream = rpc->state;
    struct v3_range_response part = *page;

    if (stream->is_whole_range) {
        stream->count += page->kvs.count;
    }
    if (is_last) {
        part.more = stream->more;
        part.count = (int64_t)stream->count;
        send_last(rpc, &part, stream->pager.cursor.revision);
    } else {
        rpc_send(rpc, &(struct v3_range_stream_response){.range_response = &part});
    }
}

static void on_outline(struct rpc *rpc, const struct store_result *result)
{
    static const struct pager_events events = {
        .on_turn = on_turn, .on_page = on_page, .on_error = rpc_reject};
    struct range_stream *stream = pager_begin(rpc, sizeof(*stream), &events, result->revision);
    struct ms_outline outline;
    enum v3_error error;

    if (stream == NULL) {
        return;
    }
    error = pager_add_range(&stream->pager, &rpc->op, result->op, &outline);
    if (error != V3_ERROR_NONE) {
        rpc_reject(rpc, error);
    } else if (outline.keys == 0) {
        send_last(rpc, &(struct v3_range_response){.count = (int64_t)result->op->keys},
                  result->revision);
    } else if (is_whole_range(&rpc->op)) {
        stream->is_whole_range = true;
        store_cursor_seek(&stream->pager.cursor, &rpc->op, NULL);
    } else {
        stream->more = (result->op->flags & MS_OP_RESULT_MORE) != 0;
        stream->count = result->op->keys;
        store_cursor_seek(&stream->pager.cursor, &rpc->op, &outline);
    }
}

static void on_first_try(struct rpc *rpc, const struct store_result *result)
{
    struct v3_range_response response;

    if (result->op == NULL ||
        (result->op->kvs.count > 0 && !http_streams_have_space(rpc->v3->http, 0))) {
        if (is_whole_range(&rpc->op)) {
            /*
             * To stream the whole range, only the revision is needed in advance. Make the
             * preliminary read (the outline) stop at the first key.
             */
            rpc->op.get.page_bytes = 1;
        }
        rpc_read_outline(rpc, on_outline);
    } else if (v3_range_build_response(result->op, &rpc->arena, &response)) {
        send_last(rpc, &response, result->revision);
    } else {
        rpc_reject(rpc, V3_ERROR_BUSY);
    }
}

/* Rejects the options that etcd's RangeStream does not support. */
static enum v3_error check_options(const struct v3_range_request *request)
{
    if (request->sort_order == V3_SORT_DESCEND ||
        (request->sort_order == V3_SORT_ASCEND && request->sort_target != V3_SORT_BY_KEY)) {
        return V3_ERROR_STREAM_SORT;
    }
    if (request->min_mod_revision != 0 || request->max_mod_revision != 0 ||
        request->min_create_revision != 0 || request->max_create_revision != 0) {
        return V3_ERROR_STREAM_FILTER;
    }
    return V3_ERROR_NONE;
}

void v3_kv_range_stream(struct rpc *rpc)
{
    const struct v3_range_request *request = rpc->request;
    enum v3_error error = v3_range_operation(request, &rpc->op);

    /* As in etcd, a missing key is reported before an unsupported option. */
    if (error == V3_ERROR_NONE && request->key.len_bytes > 0) {
        error = check_options(request);
    }
    if (error != V3_ERROR_NONE) {
        rpc_reject(rpc, error);
        return;
    }
    rpc->op.read.bytes_max = PAGER_PAGE_BYTES;
    rpc->tolerated_code = MS_RESULT_RESULT_TOO_LARGE;
    rpc_operate(rpc, request->serializable, on_first_try);
}
