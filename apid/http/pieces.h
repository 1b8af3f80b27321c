/*
 * pieces: what is to be sent of an answer and has not left yet.
 *
 * A piece is freed as soon as it is sent. Its bytes count against what all answers together may
 * hold.
 */
#ifndef METASTORE_APID_HTTP_PIECES_H
#define METASTORE_APID_HTTP_PIECES_H

#include <stdbool.h>
#include <stddef.h>

struct http_piece {
    struct http_piece *next;
    const char *bytes; /* what is left of it */
    size_t len_bytes;
    size_t counted_bytes;
    char buf[];
};

/* Zeroed but for the two pointers: empty. */
struct http_pieces {
    struct http_piece *first;
    struct http_piece *last;
    size_t len_bytes;
    size_t *total_bytes;      /* of all answers */
    size_t *connection_bytes; /* of the connection's */
};

/* A piece whose room the caller fills, and hands to http_pieces_append. */
struct http_piece *http_piece_create(size_t capacity_bytes);

/* Takes the piece over, of whose room len_bytes bytes are used. */
void http_pieces_append(struct http_pieces *pieces, struct http_piece *piece, size_t len_bytes);

/* Appends len_bytes bytes: copies them, unless bytes stay where they are until they are sent. */
void http_pieces_add(struct http_pieces *pieces, const void *bytes, size_t len_bytes, bool stay);

/* Moves up to room_bytes bytes off the front into room; returns how many. */
size_t http_pieces_take(struct http_pieces *pieces, void *buf, size_t capacity_bytes);

/* Frees the first piece. */
void http_pieces_drop(struct http_pieces *pieces);

/* Frees all but the first, which may have begun to leave. */
void http_pieces_cut(struct http_pieces *pieces);

void http_pieces_clear(struct http_pieces *pieces);

#endif
