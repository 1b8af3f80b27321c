/*
 * chunks: a body in chunks (RFC 9112 7.1), read to the letter.
 *
 * libh2o's own reader takes "0x5" for a chunk of no bytes, and with it a body for an empty one; a
 * proxy in front may take it for something else. libh2o calls its reader by name, through the
 * dynamic linker, which finds the one here first; the struct is libh2o's as well. Pure: no h2o.
 */
#ifndef METASTORE_APID_HTTP_CHUNKED_DECODER_H
#define METASTORE_APID_HTTP_CHUNKED_DECODER_H

#include <stddef.h>
#include <sys/types.h>

enum {
    CHUNKED_DECODER_INVALID = -1,     /* where the body ends is in doubt */
    CHUNKED_DECODER_INCOMPLETE = -2, /* more has to come */
};

/* All zero before the first call. */
struct phr_chunked_decoder {
    size_t bytes_left_in_chunk; /* behind the last one: the bytes since */
    char consume_trailer;       /* libh2o sets it; the lines behind the last chunk always go */
    char _hex_count;            /* bytes of the line with the chunk's size */
    char _state;
};

/*
 * Takes what came next of a body and leaves only its data in buffer; *len_bytes becomes how much
 * that is. The result is how many bytes of what follows the body stand behind the data, or one of
 * the codes above.
 */
ssize_t phr_decode_chunked(struct phr_chunked_decoder *decoder, char *buffer, size_t *len_bytes);

#endif
