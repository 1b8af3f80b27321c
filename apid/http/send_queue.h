/*
 * Queue of response data that has not been sent yet.
 *
 * Each chunk is freed as soon as it is sent. Queued bytes count toward the server's limit on unsent
 * responses.
 */
#ifndef METASTORE_APID_HTTP_SEND_QUEUE_H
#define METASTORE_APID_HTTP_SEND_QUEUE_H

#include <stddef.h>

#include "apid/http/tally.h"

struct http_chunk {
    struct http_chunk *next;
    const char *bytes; /* Start of the data that has not been sent yet. */
    size_t len_bytes;
    size_t counted_bytes;
    size_t spare_bytes; /* Space after the data that http_send_queue_pack() may fill. */
    char buf[];
};

/* To create an empty queue, zero the struct and set `tally`. */
struct http_send_queue {
    struct http_chunk *first;
    struct http_chunk *last;
    size_t len_bytes;
    struct http_tally *tally; /* Counts the memory of the chunks. */
};

/* Allocates a chunk. The caller fills its buffer and passes it to http_send_queue_append(). */
struct http_chunk *http_chunk_create(size_t capacity_bytes);

/* Appends a chunk whose buffer holds len_bytes of data. The queue takes ownership of the chunk. */
void http_send_queue_append(struct http_send_queue *queue, struct http_chunk *chunk,
                            size_t len_bytes);

/*
 * Like http_send_queue_append(), but may copy a small chunk to the end of the previous one. A burst
 * of small messages then needs few allocations. The data of one call is never split between chunks.
 * Do not use this function if a socket write can refer to a queued chunk.
 */
void http_send_queue_pack(struct http_send_queue *queue, struct http_chunk *chunk,
                          size_t len_bytes);

/*
 * Appends len_bytes of data. The data is copied unless is_stable is true, in which case it must
 * stay valid until it is sent.
 */
void http_send_queue_add(struct http_send_queue *queue, const void *bytes, size_t len_bytes,
                         bool is_stable);

/*
 * Moves up to capacity_bytes from the front of the queue into `buf`. Returns the number of bytes
 * moved.
 */
size_t http_send_queue_read(struct http_send_queue *queue, void *buf, size_t capacity_bytes);

/* Removes and frees the first chunk. The queue must not be empty. */
void http_send_queue_drop_first(struct http_send_queue *queue);

/* Frees all chunks except the first, which may be partly sent. The queue must not be empty. */
void http_send_queue_keep_first(struct http_send_queue *queue);

/* Frees all chunks in the queue. */
void http_send_queue_clear(struct http_send_queue *queue);

#endif
