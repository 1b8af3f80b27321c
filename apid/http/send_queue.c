#include "apid/http/send_queue.h"

#include <stdlib.h>
#include <string.h>

#include <h2o/memory.h>

/*
 * http_send_queue_pack() copies chunks of up to SMALL_CHUNK_BYTES into larger chunks of up to
 * PACKED_CHUNK_BYTES.
 */
#define SMALL_CHUNK_BYTES  512
#define PACKED_CHUNK_BYTES 8192

struct http_chunk *http_chunk_create(size_t capacity_bytes)
{
    struct http_chunk *chunk = h2o_mem_alloc(sizeof(*chunk) + capacity_bytes);

    /* An initializer would compile to calloc(), which bypasses malloc's per-thread cache. */
    chunk->next = NULL;
    chunk->bytes = chunk->buf;
    chunk->len_bytes = chunk->spare_bytes = 0;
    chunk->counted_bytes = capacity_bytes;
    return chunk;
}

void http_send_queue_append(struct http_send_queue *queue, struct http_chunk *chunk,
                            size_t len_bytes)
{
    chunk->len_bytes = len_bytes;
    if (queue->first == NULL) {
        queue->first = chunk;
    } else {
        queue->last->next = chunk;
    }
    queue->last = chunk;
    queue->len_bytes += len_bytes;
    http_tally_add(queue->tally, chunk->counted_bytes);
}

void http_send_queue_pack(struct http_send_queue *queue, struct http_chunk *chunk, size_t len_bytes)
{
    struct http_chunk *last = queue->last;

    if (queue->first == NULL || len_bytes > SMALL_CHUNK_BYTES) {
        http_send_queue_append(queue, chunk, len_bytes);
        return;
    }
    if (last->spare_bytes < len_bytes) {
        /*
         * Make the new chunk proportional to the amount of queued data, so that a short queue
         * wastes little memory.
         */
        const size_t wanted_bytes = 2 * (queue->len_bytes + len_bytes);

        last = http_chunk_create(wanted_bytes < PACKED_CHUNK_BYTES ? wanted_bytes
                                                                   : PACKED_CHUNK_BYTES);
        last->spare_bytes = last->counted_bytes;
        http_send_queue_append(queue, last, 0);
    }
    memcpy(last->buf + last->counted_bytes - last->spare_bytes, chunk->buf, len_bytes);
    last->spare_bytes -= len_bytes;
    last->len_bytes += len_bytes;
    queue->len_bytes += len_bytes;
    free(chunk);
}

void http_send_queue_add(struct http_send_queue *queue, const void *bytes, size_t len_bytes,
                         bool is_stable)
{
    struct http_chunk *chunk = http_chunk_create(is_stable ? 0 : len_bytes);

    if (is_stable) {
        chunk->bytes = bytes;
        chunk->counted_bytes = len_bytes;
    } else {
        memcpy(chunk->buf, bytes, len_bytes);
    }
    http_send_queue_append(queue, chunk, len_bytes);
}

void http_send_queue_drop_first(struct http_send_queue *queue)
{
    struct http_chunk *chunk = queue->first;

    queue->first = chunk->next;
    queue->len_bytes -= chunk->len_bytes;
    http_tally_remove(queue->tally, chunk->counted_bytes);
    free(chunk);
}

size_t http_send_queue_read(struct http_send_queue *queue, void *buf, size_t capacity_bytes)
{
    size_t moved_bytes = 0;

    while (queue->first != NULL && moved_bytes < capacity_bytes) {
        struct http_chunk *chunk = queue->first;
        size_t left_bytes = capacity_bytes - moved_bytes;
        size_t part_bytes = chunk->len_bytes < left_bytes ? chunk->len_bytes : left_bytes;

        memcpy((char *)buf + moved_bytes, chunk->bytes, part_bytes);
        moved_bytes += part_bytes;
        chunk->bytes += part_bytes;
        chunk->len_bytes -= part_bytes;
        queue->len_bytes -= part_bytes;
        if (chunk->len_bytes == 0) {
            http_send_queue_drop_first(queue);
        }
    }
    return moved_bytes;
}

void http_send_queue_keep_first(struct http_send_queue *queue)
{
    struct http_chunk *first = queue->first;

    queue->first = first->next;
    http_send_queue_clear(queue);
    first->next = NULL;
    queue->first = first;
    queue->last = first;
}

void http_send_queue_clear(struct http_send_queue *queue)
{
    while (queue->first != NULL) {
        http_send_queue_drop_first(queue);
    }
}
