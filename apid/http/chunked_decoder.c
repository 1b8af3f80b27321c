#include "apid/http/chunked_decoder.h"

#include <string.h>

/* Maximum hex digits in a chunk size; far more than any accepted body needs. */
#define SIZE_DIGITS_MAX 8
/* Maximum length of a chunk-size line, including extensions. This number must fit in a char. */
#define SIZE_LINE_MAX     120
#define TRAILER_BYTES_MAX 8192 /* Maximum total size of the trailer section. */

enum state {
    IN_SIZE,
    AFTER_SIZE, /* Skipping whitespace after the chunk size. */
    IN_EXTENSION,
    SIZE_LF, /* Expecting the LF that ends the chunk-size line. */
    IN_DATA,
    DATA_CR, /* Expecting the CR of the CRLF after the chunk data. */
    DATA_LF,
    TRAILER_START, /* At the start of a trailer line. An empty line ends the body. */
    IN_TRAILER,
    TRAILER_LF,
    BODY_LF,
    COMPLETE,
    INVALID,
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
    return byte == expected ? next : INVALID;
}

/*
 * Skips one byte of a line whose content is ignored. Returns the next decoder state: the `end`
 * argument if the byte is a CR, or the `same` argument for any other valid byte.
 */
static enum state skip(char byte, enum state same, enum state end)
{
    if (byte == '\r') {
        return end;
    }
    return byte == '\n' || byte == '\0' ? INVALID : same;
}

/*
 * Parses a byte that follows the hex digits of a chunk size. Whitespace is allowed there (RFC 9112
 * 7.1.1), but must be followed by a chunk extension or CRLF.
 */
static enum state parse_size_end(char byte)
{
    if (byte == ';') {
        return IN_EXTENSION;
    }
    return byte == ' ' || byte == '\t' ? AFTER_SIZE : expect(byte, '\r', SIZE_LF);
}

static enum state parse_size(struct phr_chunked_decoder *decoder, char byte)
{
    const int digit = digit_of(byte);

    if (digit < 0) {
        return decoder->_hex_count > 0 ? parse_size_end(byte) : INVALID;
    }
    decoder->bytes_left_in_chunk = decoder->bytes_left_in_chunk * 16 + (size_t)digit;
    return decoder->_hex_count < SIZE_DIGITS_MAX ? IN_SIZE : INVALID;
}

/* Parses one byte of a chunk-size line. */
static enum state parse_size_line(struct phr_chunked_decoder *decoder, char byte)
{
    enum state next = INVALID;

    switch ((enum state)decoder->_state) {
    case IN_SIZE:
        next = parse_size(decoder, byte);
        break;
    case AFTER_SIZE:
        next = parse_size_end(byte);
        break;
    case IN_EXTENSION:
        next = skip(byte, IN_EXTENSION, SIZE_LF);
        break;
    default: /* SIZE_LF */
        decoder->_hex_count = 0;
        return expect(byte, '\n', decoder->bytes_left_in_chunk > 0 ? IN_DATA : TRAILER_START);
    }
    return ++decoder->_hex_count < SIZE_LINE_MAX ? next : INVALID;
}

/* Parses one byte of the trailer section. */
static enum state parse_trailer(struct phr_chunked_decoder *decoder, char byte)
{
    if (++decoder->bytes_left_in_chunk > TRAILER_BYTES_MAX) {
        return INVALID;
    }
    switch ((enum state)decoder->_state) {
    case TRAILER_START:
        return skip(byte, IN_TRAILER, BODY_LF);
    case IN_TRAILER:
        return skip(byte, IN_TRAILER, TRAILER_LF);
    case TRAILER_LF:
        return expect(byte, '\n', TRAILER_START);
    default: /* BODY_LF */
        return expect(byte, '\n', COMPLETE);
    }
}

static enum state parse_byte(struct phr_chunked_decoder *decoder, char byte)
{
    const enum state state = (enum state)decoder->_state;

    if (state == DATA_CR) {
        return expect(byte, '\r', DATA_LF);
    }
    if (state == DATA_LF) {
        return expect(byte, '\n', IN_SIZE);
    }
    return state < IN_DATA ? parse_size_line(decoder, byte) : parse_trailer(decoder, byte);
}

ssize_t phr_decode_chunked(struct phr_chunked_decoder *decoder, char *buffer, size_t *len_bytes)
{
    const size_t end = *len_bytes;
    size_t data_bytes = 0;
    size_t at = 0;

    while (at < end && decoder->_state != COMPLETE && decoder->_state != INVALID) {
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
        decoder->_state = decoder->bytes_left_in_chunk > 0 ? IN_DATA : DATA_CR;
    }
    if (decoder->_state == INVALID) {
        return CHUNKED_DECODER_INVALID;
    }
    *len_bytes = data_bytes;
    if (decoder->_state != COMPLETE) {
        return CHUNKED_DECODER_INCOMPLETE;
    }
    memmove(buffer + data_bytes, buffer + at, end - at);
    return (ssize_t)(end - at);
}
