#include "apid/v3/rpc/decompress.h"

#include <stdlib.h>

#include "apid/v3/codec/gzip.h"
#include "apid/v3/rpc/access.h"

/*
 * Limit on the bytes decompressed per event loop iteration. Once the limit is reached, further
 * messages wait for a later iteration. Decompressing this amount takes about 20 ms.
 */
#define ITERATION_BYTES_MAX ((size_t)8 << 20)

/* On an untrusted connection, a message that expands beyond this size counts as costly. */
#define UNTRUSTED_BYTES_MAX ((size_t)16 << 10)

/* Like v3_gunzip(), but returns MS_EBUSY if the limit on costly requests has been reached. */
static int gunzip(const struct rpc *rpc, struct ms_bytes message, size_t max_bytes, uint8_t **out,
                  size_t *out_bytes)
{
    if (http_is_limited(rpc->reply.exchange)) {
        const int rc = v3_gunzip(message, UNTRUSTED_BYTES_MAX, out, out_bytes);

        if (rc != MS_EFULL) {
            return rc;
        }
        if (!access_admit_costly(rpc->v3)) {
            return MS_EBUSY;
        }
    }
    return v3_gunzip(message, max_bytes, out, out_bytes);
}

bool decompress_may_begin(struct rpc *rpc)
{
    struct v3 *v3 = rpc->v3;

    if (v3->decompressed_in_iteration < ITERATION_BYTES_MAX) {
        return true;
    }
    if (!ms_queue_is_linked(&rpc->decompress_wait)) {
        ms_queue_append(&v3->decompress_waiters, &rpc->decompress_wait);
    }
    return false;
}

enum v3_error decompress_message(struct rpc *rpc, size_t max_bytes, struct ms_bytes *message)
{
    const struct ms_bytes encoding = http_header(rpc->reply.exchange, "grpc-encoding");
    struct v3 *v3 = rpc->v3;
    size_t len_bytes;
    uint8_t *data;
    int rc;

    if (encoding.data == NULL || ms_bytes_equal_text(encoding, "identity")) {
        return V3_ERROR_NOT_COMPRESSED;
    }
    if (!ms_bytes_equal_text(encoding, "gzip")) {
        rpc->reply.send_accept_encoding = true;
        return V3_ERROR_COMPRESSED;
    }
    rc = gunzip(rpc, *message, max_bytes, &data, &len_bytes);
    if (rc != MS_OK) {
        v3->decompressed_in_iteration += rc == MS_EFULL ? max_bytes : 0;
        return rc == MS_EFULL      ? V3_ERROR_MESSAGE_TOO_LARGE
               : rc == MS_ECORRUPT ? V3_ERROR_DECOMPRESS_FAILED
                                   : V3_ERROR_BUSY;
    }
    v3->decompressed_in_iteration += len_bytes;
    if (len_bytes > v3->decompressed_max - v3->decompressed_bytes) {
        free(data);
        return V3_ERROR_BUSY;
    }
    v3->decompressed_bytes += len_bytes;
    rpc->decompressed_bytes = len_bytes;
    rpc->request_buffer = data;
    *message = (struct ms_bytes){.data = data, .len_bytes = len_bytes};
    return V3_ERROR_NONE;
}

void decompress_begin_iteration(struct v3 *v3)
{
    v3->decompressed_in_iteration = 0;
}

struct rpc *decompress_next_waiter(struct v3 *v3)
{
    struct ms_queue_node *node = ms_queue_first(&v3->decompress_waiters);

    if (node == NULL || v3->decompressed_in_iteration >= ITERATION_BYTES_MAX) {
        return NULL;
    }
    ms_queue_remove(node);
    return MS_CONTAINER_OF(node, struct rpc, decompress_wait);
}
