/*
 * pieces: see pieces.h.
 */
#include "apid/http/pieces.h"

#include <string.h>

#include "apid/http/private.h"

struct http_piece *http_piece_create(size_t capacity_bytes)
{
    struct http_piece *piece = h2o_mem_alloc(sizeof(*piece) + capacity_bytes);

    *piece = (struct http_piece){.bytes = piece->buf, .counted_bytes = capacity_bytes};
    return piece;
}

void http_pieces_append(struct http_pieces *pieces, struct http_piece *piece, size_t len_bytes)
{
    piece->len_bytes = len_bytes;
    if (pieces->first == NULL) {
        pieces->first = piece;
    } else {
        pieces->last->next = piece;
    }
    pieces->last = piece;
    pieces->len_bytes += len_bytes;
    *pieces->total_bytes += piece->counted_bytes;
    *pieces->connection_bytes += len_bytes;
}

void http_pieces_add(struct http_pieces *pieces, const void *bytes, size_t len_bytes, bool stay)
{
    struct http_piece *piece = http_piece_create(stay ? 0 : len_bytes);

    if (stay) {
        piece->bytes = bytes;
        piece->counted_bytes = len_bytes;
    } else {
        memcpy(piece->buf, bytes, len_bytes);
    }
    http_pieces_append(pieces, piece, len_bytes);
}

void http_pieces_drop(struct http_pieces *pieces)
{
    struct http_piece *piece = pieces->first;

    pieces->first = piece->next;
    pieces->len_bytes -= piece->len_bytes;
    *pieces->total_bytes -= piece->counted_bytes;
    *pieces->connection_bytes -= piece->len_bytes;
    free(piece);
}

size_t http_pieces_take(struct http_pieces *pieces, void *buf, size_t capacity_bytes)
{
    size_t taken_bytes = 0;

    while (pieces->first != NULL && taken_bytes < capacity_bytes) {
        struct http_piece *piece = pieces->first;
        size_t left_bytes = capacity_bytes - taken_bytes;
        size_t part_bytes = piece->len_bytes < left_bytes ? piece->len_bytes : left_bytes;

        memcpy((char *)buf + taken_bytes, piece->bytes, part_bytes);
        taken_bytes += part_bytes;
        piece->bytes += part_bytes;
        piece->len_bytes -= part_bytes;
        pieces->len_bytes -= part_bytes;
        *pieces->connection_bytes -= part_bytes;
        if (piece->len_bytes == 0) {
            http_pieces_drop(pieces);
        }
    }
    return taken_bytes;
}

void http_pieces_cut(struct http_pieces *pieces)
{
    struct http_piece *first = pieces->first;

    pieces->first = first->next;
    http_pieces_clear(pieces);
    first->next = NULL;
    pieces->first = first;
    pieces->last = first;
}

void http_pieces_clear(struct http_pieces *pieces)
{
    while (pieces->first != NULL) {
        http_pieces_drop(pieces);
    }
}
