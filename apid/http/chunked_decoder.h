/*
 * Strict decoder for the chunked transfer coding (RFC 9112 7.1).
 *
 * libh2o's own decoder is too lenient: it reads the invalid chunk size "0x5" as zero. A proxy might
 * read that size differently, which would allow request smuggling.
 *
 * This module replaces libh2o's decoder by defining a function with the same name,
 * phr_decode_chunked(). With a shared libh2o, the dynamic linker prefers the executable's
 * definition. In a static libh2o, the Makefile renames the original. deploy/check-libh2o.sh fails
 * the build if the replacement is not in effect.
 *
 * The layout of struct phr_chunked_decoder must match libh2o's. Nothing else here depends on
 * libh2o.
 */
#ifndef METASTORE_APID_HTTP_CHUNKED_DECODER_H
#define METASTORE_APID_HTTP_CHUNKED_DECODER_H

#include <stddef.h>
#include <sys/types.h>

enum {
    /* The input is malformed, so the end of the body cannot be determined. */
    CHUNKED_DECODER_INVALID = -1,
    CHUNKED_DECODER_INCOMPLETE = -2, /* More input is needed. */
};

/* Decoder state. Zero it before the first call. */
struct phr_chunked_decoder {
    /*
     * Data bytes remaining in the current chunk. After the last chunk, this field counts trailer
     * bytes instead.
     */
    size_t bytes_left_in_chunk;
    /*
     * Unused, because this decoder always consumes trailers. The field exists because libh2o sets
     * it.
     */
    char consume_trailer;
    char _hex_count; /* Number of bytes read so far from the chunk-size line. */
    char _state;
};

/*
 * Decodes the next *len_bytes bytes of a chunked body in place, and sets *len_bytes to the number
 * of data bytes that are now at the start of `buffer`.
 *
 * If the body is complete, returns the number of input bytes that follow the body. Those bytes are
 * moved to just after the data. Otherwise returns CHUNKED_DECODER_INCOMPLETE or
 * CHUNKED_DECODER_INVALID.
 */
ssize_t phr_decode_chunked(struct phr_chunked_decoder *decoder, char *buffer, size_t *len_bytes);

#endif
