/*
 * Sends large responses in pages, and handles errors that occur after the response has begun.
 * Reading a page can fail, for example, because of a compaction.
 *
 * For gRPC, apid completes the message with padding (protobuf fields that clients ignore), and then
 * sends the error as the call's status. If the message were left incomplete, gRPC libraries would
 * report "unexpected EOF" and discard that status.
 *
 * A JSON response has no status at its end. apid leaves the JSON incomplete, so that it cannot be
 * parsed, and sends the error on a separate line.
 */
#include "apid/v3/services/large_response.h"

#include <string.h>
#include <sys/param.h>

#include "apid/v3/rpc/requests.h"
#include "apid/v3/services/skeleton.h"
#include "common/read/read_txn.h"

/*
 * Largest read result whose response is built in one piece instead of being sent in pages. A larger
 * limit would block the event loop for too long. A smaller limit would page more reads, and a paged
 * read scans its range twice.
 */
#define RESULT_BYTES_MAX ((size_t)8 << 20)

/* A result up to this size is never sent in pages, because paging would need more memory. */
#define RESULT_BYTES_MIN ((size_t)4 << 10)

/*
 * If an error interrupts a gRPC response, the rest of the message is filled with padding fields.
 * Each starts with this tag and a 3-byte length. Clients ignore these fields, because RangeResponse
 * has no field number 15.
 */
#define PADDING_TAG          (15 << 3 | 2)
#define PADDING_HEADER_BYTES 4

struct large_response {
    struct pager pager;
    struct skeleton skeleton;
    size_t text_sent_bytes; /* Number of bytes of the skeleton's text that have been sent. */
    size_t next_gap;
    bool is_in_gap;
    bool is_gap_empty;       /* True until the first page of the current gap has been sent. */
    uint64_t gap_left_bytes; /* gRPC only: bytes left to send for the current range's keys. */
    /*
     * Error that occurred while the response was being sent, or V3_ERROR_NONE. After an error, the
     * rest of the gRPC message is filled with padding instead of keys, and the call ends with this
     * status.
     */
    enum v3_error error;
};

/* Queues a buffer from http_chunk_alloc(). */
static void send_chunk(struct rpc *rpc, void *chunk, size_t len_bytes)
{
    const struct response headers = reply_headers(&rpc->reply);

    rpc->has_sent = true;
    ms_metrics_add_unshared(rpc->v3->metrics, MS_METRIC_GRPC_BYTES_SENT, len_bytes);
    http_send_chunk(rpc->reply.exchange, &headers, chunk, len_bytes);
}

static void send_copy(struct rpc *rpc, const void *data, size_t len_bytes)
{
    send_chunk(rpc, memcpy(http_chunk_alloc(len_bytes), data, len_bytes), len_bytes);
}

/* Sends the skeleton's text up to `offset`. */
static void send_text(struct rpc *rpc, size_t offset)
{
    struct large_response *response = rpc->state;

    if (offset > response->text_sent_bytes) {
        send_copy(rpc, response->skeleton.text.data + response->text_sent_bytes,
                  offset - response->text_sent_bytes);
        response->text_sent_bytes = offset;
    }
}

/*
 * Sends the unsent part of the skeleton, up to the position (gap) at which the keys of the current
 * range are inserted.
 */
static void send_text_before_gap(struct rpc *rpc)
{
    const struct large_response *response = rpc->state;

    send_text(rpc, response->skeleton.gaps[response->next_gap - 1].offset);
}

/* Sends the part of the response that follows the last key, and ends the call. */
static void finish(struct rpc *rpc)
{
    const struct large_response *response = rpc->state;

    send_text(rpc, response->skeleton.text.len_bytes);
    if (response->error != V3_ERROR_NONE) {
        rpc_reject(rpc, response->error);
    } else {
        rpc_end(rpc, V3_OK, "");
    }
}

static void end_gap(struct rpc *rpc)
{
    struct large_response *response = rpc->state;

    response->is_in_gap = false;
    if (response->next_gap == response->skeleton.gap_count) {
        finish(rpc);
    }
}

/* ---- errors ---- */

static void send_padding(struct rpc *rpc)
{
    struct large_response *response = rpc->state;
    const size_t page_bytes = pager_page_bytes(rpc->v3);
    const size_t len_bytes = response->gap_left_bytes < page_bytes + PADDING_HEADER_BYTES
                                 ? (size_t)response->gap_left_bytes
                                 : page_bytes;
    const size_t content_bytes = len_bytes - PADDING_HEADER_BYTES;
    uint8_t *chunk = memset(http_chunk_alloc(len_bytes), 0, len_bytes);

    chunk[0] = PADDING_TAG;
    chunk[1] = (uint8_t)(content_bytes | 0x80);
    chunk[2] = (uint8_t)(content_bytes >> 7 | 0x80);
    chunk[3] = (uint8_t)(content_bytes >> 14);
    send_text_before_gap(rpc);
    send_chunk(rpc, chunk, len_bytes);
    response->gap_left_bytes -= len_bytes;
    if (response->gap_left_bytes == 0) {
        end_gap(rpc);
    }
}

static void on_error(struct rpc *rpc, enum v3_error error)
{
    struct large_response *response = rpc->state;

    if (rpc->has_sent && reply_is_grpc(&rpc->reply)) {
        response->error = error;
        store_cursor_close(&response->pager.cursor);
        send_padding(rpc);
        return;
    }
    if (rpc->has_sent) {
        send_copy(rpc, "\n", 1);
    }
    rpc_reject(rpc, error);
}

/* ---- pages ---- */

/*
 * Sends a page of keys in protobuf. Returns false if the page does not match the size that the
 * outline (the initial read of the range) announced.
 */
static bool send_proto_page(struct rpc *rpc, const struct v3_range_response *page, bool is_last)
{
    struct large_response *response = rpc->state;
    const struct v3_codec *codec = rpc->reply.codec;
    const size_t len_bytes = codec->max_encoded_bytes(&v3_range_response_type, page);
    uint8_t *chunk;

    if (is_last ? len_bytes != response->gap_left_bytes
                : len_bytes + PADDING_HEADER_BYTES > response->gap_left_bytes) {
        return false;
    }
    chunk = http_chunk_alloc(len_bytes);
    send_text_before_gap(rpc);
    send_chunk(rpc, chunk, codec->encode(&v3_range_response_type, page, chunk, len_bytes));
    response->gap_left_bytes -= len_bytes;
    return true;
}

/* Sends a page as elements of a JSON array. */
static void send_json_page(struct rpc *rpc, const struct v3_range_response *page)
{
    struct large_response *response = rpc->state;
    const struct v3_codec *codec = rpc->reply.codec;
    uint8_t *chunk = http_chunk_alloc(codec->max_encoded_bytes(&v3_range_response_type, page));
    size_t len_bytes = 0;

    for (size_t i = 0; i < page->kvs.count; i++) {
        const struct v3_key_value *kv = &page->kvs.items[i];

        if (!response->is_gap_empty) {
            chunk[len_bytes++] = ',';
        }
        response->is_gap_empty = false;
        len_bytes += codec->encode(&v3_key_value_type, kv, chunk + len_bytes,
                                   codec->max_encoded_bytes(&v3_key_value_type, kv));
    }
    send_text_before_gap(rpc);
    send_chunk(rpc, chunk, len_bytes);
}

static void on_page(struct rpc *rpc, const struct v3_range_response *page, bool is_last)
{
    if (!reply_is_grpc(&rpc->reply)) {
        send_json_page(rpc, page);
    } else if (!send_proto_page(rpc, page, is_last)) {
        on_error(rpc, V3_ERROR_FAILED);
        return;
    }
    if (is_last) {
        end_gap(rpc);
    }
}

static void on_turn(struct rpc *rpc)
{
    struct large_response *response = rpc->state;

    if (!response->is_in_gap) {
        const struct skeleton_gap *gap = &response->skeleton.gaps[response->next_gap++];

        response->is_in_gap = true;
        response->is_gap_empty = true;
        response->gap_left_bytes = gap->outline.message_bytes;
        store_cursor_seek(&response->pager.cursor, gap->range, &gap->outline);
    }
    if (response->error != V3_ERROR_NONE) {
        send_padding(rpc);
    } else {
        pager_read(&response->pager);
    }
}

static void on_outline(struct rpc *rpc, const struct store_result *result)
{
    static const struct pager_events events = {
        .on_turn = on_turn, .on_page = on_page, .on_error = on_error};
    struct large_response *response =
        pager_begin(rpc, sizeof(*response), &events, result->revision);
    enum v3_error error;

    if (response == NULL) {
        return;
    }
    error = skeleton_build(rpc, result->op, &response->skeleton);
    if (error != V3_ERROR_NONE) {
        rpc_reject(rpc, error);
    } else if (!rpc_hold_memory(rpc)) {
        rpc_reject(rpc, V3_ERROR_BUSY);
    } else if (response->skeleton.gap_count == 0) {
        finish(rpc);
    }
}

/* ---- choosing between one response and pages ---- */

/*
 * Returns how much of the response memory is available to range reads whose whole response is built
 * in memory. The rest is reserved for streamed responses, watches and small responses.
 */
static size_t lists_share_bytes(const struct v3 *v3)
{
    return v3->responses_max / 4;
}

void large_response_prepare(struct rpc *rpc)
{
    if (rpc->op.kind == MS_OP_TXN || !ms_key_range_is_single(&rpc->op.range)) {
        rpc->op.read.bytes_max = (uint32_t)MIN(lists_share_bytes(rpc->v3), RESULT_BYTES_MAX);
        rpc->tolerated_code = MS_RESULT_RESULT_TOO_LARGE;
    }
}

/* Returns true if there is enough memory to build the whole response for `result`. */
static bool has_space(const struct rpc *rpc, const struct ms_op_result *result)
{
    const size_t result_bytes = result->kvs.left_bytes + result->list.left_bytes;
    const size_t used_bytes = http_unsent_total(rpc->v3->http);

    if (result_bytes > PAGER_PAGE_BYTES && used_bytes + result_bytes > lists_share_bytes(rpc->v3)) {
        return false;
    }
    return result_bytes <= RESULT_BYTES_MIN ||
           used_bytes + reply_bytes_max(&rpc->reply, result_bytes) <= rpc->v3->responses_max;
}

bool large_response_begin(struct rpc *rpc, const struct store_result *result)
{
    if (result->op != NULL &&
        (rpc->op.read.bytes_max == 0 || has_space(rpc, result->op) || !ms_op_is_read(&rpc->op))) {
        return false;
    }
    if (ms_op_is_read(&rpc->op)) {
        rpc_stream_response(rpc);
        rpc_read_outline(rpc, on_outline);
    } else {
        /* Reject the call, because paging would execute the write a second time. */
        rpc_reject(rpc, V3_ERROR_RESPONSE_TOO_LARGE);
    }
    return true;
}
