/*
 * chunks: see chunks.h.
 */
#include "apid/http/chunks.h"

#include <string.h>

#define SIZE_DIGITS_MAX   8    /* bodies are far smaller */
#define SIZE_LINE_MAX     120  /* with its extension; fits a char */
#define TRAILER_BYTES_MAX 8192 /* of all lines behind the last chunk */

enum state {
    IN_SIZE,
    AFTER_SIZE, /* spaces */
    IN_EXTENSION,
    SIZE_ENDS, /* a line feed has to come */
    IN_DATA,
    DATA_ENDS, /* a carriage return has to come, then a line feed */
    DATA_ENDED,
    TRAILER_BEGINS, /* the first byte of a line, which is empty at the end of the body */
    IN_TRAILER,
    TRAILER_ENDS,
    BODY_ENDS,
    WHOLE,
    BROKEN,
};

static int digit_of(char byte)
{
    if (byte >= '0' && byte <= '9') {
        return byte - '0';
    }
    byte = (char)(byte | 0x20);
    return byte >= 'a' && byte <= 'f' ? byte - 'a' + 10 : -1;
}

static enum state expect(char byte, char expected, enum state next)
{
    return byte == expected ? next : BROKEN;
}

/* Within a line whose text does not matter. */
static enum state skip(char byte, enum state same, enum state end)
{
    if (byte == '\r') {
        return end;
    }
    return byte == '\n' || byte == '\0' ? BROKEN : same;
}

/* Behind the digits. Spaces are let through, as RFC 9112 7.1.1 asks, and nothing after them. */
static enum state parse_size_end(char byte)
{
    if (byte == ';') {
        return IN_EXTENSION;
    }
    return byte == ' ' || byte == '\t' ? AFTER_SIZE : expect(byte, '\r', SIZE_ENDS);
}

static enum state parse_size(struct phr_chunked_decoder *decoder, char byte)
{
    const int digit = digit_of(byte);

    if (digit < 0) {
        return decoder->_hex_count > 0 ? parse_size_end(byte) : BROKEN;
    }
    decoder->bytes_left_in_chunk = decoder->bytes_left_in_chunk * 16 + (size_t)digit;
    return decoder->_hex_count < SIZE_DIGITS_MAX ? IN_SIZE : BROKEN;
}

/* A byte of the line that begins a chunk. */
static enum state parse_size_line(struct phr_chunked_decoder *decoder, char byte)
{
    enum state next = BROKEN;

    switch ((enum state)decoder->_state) {
    case IN_SIZE:
        next = parse_size(decoder, byte);
        break;
    case AFTER_SIZE:
        next = parse_size_end(byte);
        break;
    case IN_EXTENSION:
        next = skip(byte, IN_EXTENSION, SIZE_ENDS);
        break;
    default: /* SIZE_ENDS */
        decoder->_hex_count = 0;
        return expect(byte, '\n', decoder->bytes_left_in_chunk > 0 ? IN_DATA : TRAILER_BEGINS);
    }
    return ++decoder->_hex_count < SIZE_LINE_MAX ? next : BROKEN;
}

/* A byte of the lines behind the last chunk. */
static enum state parse_trailer(struct phr_chunked_decoder *decoder, char byte)
{
    if (++decoder->bytes_left_in_chunk > TRAILER_BYTES_MAX) {
        return BROKEN;
    }
    switch ((enum state)decoder->_state) {
    case TRAILER_BEGINS:
        return skip(byte, IN_TRAILER, BODY_ENDS);
    case IN_TRAILER:
        return skip(byte, IN_TRAILER, TRAILER_ENDS);
    case TRAILER_ENDS:
        return expect(byte, '\n', TRAILER_BEGINS);
    default: /* BODY_ENDS */
        return expect(byte, '\n', WHOLE);
    }
}

static enum state parse_byte(struct phr_chunked_decoder *decoder, char byte)
{
    const enum state state = (enum state)decoder->_state;

    if (state == DATA_ENDS) {
        return expect(byte, '\r', DATA_ENDED);
    }
    if (state == DATA_ENDED) {
        return expect(byte, '\n', IN_SIZE);
    }
    return state < IN_DATA ? parse_size_line(decoder, byte) : parse_trailer(decoder, byte);
}

ssize_t phr_decode_chunked(struct phr_chunked_decoder *decoder, char *buffer, size_t *len_bytes)
{
    const size_t end = *len_bytes;
    size_t data_bytes = 0;
    size_t at = 0;

    while (at < end && decoder->_state != WHOLE && decoder->_state != BROKEN) {
        size_t copy_bytes = end - at;

        if (decoder->_state != IN_DATA) {
            decoder->_state = (char)parse_byte(decoder, buffer[at++]);
            continue;
        }
        if (copy_bytes > decoder->bytes_left_in_chunk) {
            copy_bytes = decoder->bytes_left_in_chunk;
        }
        memmove(buffer + data_bytes, buffer + at, copy_bytes);
        data_bytes += copy_bytes;
        at += copy_bytes;
        decoder->bytes_left_in_chunk -= copy_bytes;
        decoder->_state = decoder->bytes_left_in_chunk > 0 ? IN_DATA : DATA_ENDS;
    }
    if (decoder->_state == BROKEN) {
        return CHUNKS_BROKEN;
    }
    *len_bytes = data_bytes;
    if (decoder->_state != WHOLE) {
        return CHUNKS_INCOMPLETE;
    }
    memmove(buffer + data_bytes, buffer + at, end - at);
    return (ssize_t)(end - at);
}
