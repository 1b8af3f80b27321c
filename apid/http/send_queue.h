/*
 * pieces: what is to be sent of an answer and has not left yet.
 *
 * A piece is freed as soon as it is sent. Its bytes count against what all answers together may
 * hold.
 */
#ifndef METASTORE_APID_HTTP_SEND_QUEUE_H
#define METASTORE_APID_HTTP_SEND_QUEUE_H

#include <stdbool.h>
#include <stddef.h>

struct http_chunk {
    struct http_chunk *next;
    const char *bytes; /* what is left of it */
    size_t len_bytes;
    size_t counted_bytes;
    char buf[];
};

/* Zeroed but for the two pointers: empty. */
struct http_send_queue {
    struct http_chunk *first;
    struct http_chunk *last;
    size_t len_bytes;
    size_t *total_bytes;      /* of all answers */
    size_t *connection_bytes; /* of the connection's */
};

/* A piece whose room the caller fills, and hands to http_pieces_append. */
struct http_chunk *http_chunk_create(size_t capacity_bytes);

/* Takes the piece over, of whose room len_bytes bytes are used. */
void http_send_queue_append(struct http_send_queue *queue, struct http_chunk *chunk, size_t len_bytes);

/* Appends len_bytes bytes: copies them, unless bytes stay where they are until they are sent. */
void http_send_queue_add(struct http_send_queue *queue, const void *bytes, size_t len_bytes, bool is_stable);

/* Moves up to room_bytes bytes off the front into room; returns how many. */
size_t http_send_queue_read(struct http_send_queue *queue, void *buf, size_t capacity_bytes);

/* Frees the first piece. */
void http_send_queue_drop_first(struct http_send_queue *queue);

/* Frees all but the first, which may have begun to leave. */
void http_send_queue_keep_first(struct http_send_queue *queue);

void http_send_queue_clear(struct http_send_queue *queue);

#endif
