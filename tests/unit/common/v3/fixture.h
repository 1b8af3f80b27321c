/*
 * Helpers that decode messages from literals and compare their encodings, for either codec.
 */
#ifndef METASTORE_TESTS_UNIT_COMMON_V3_FIXTURE_H
#define METASTORE_TESTS_UNIT_COMMON_V3_FIXTURE_H

#include <criterion/criterion.h>
#include <stdlib.h>
#include <string.h>

#include "common/v3/codec.h"

/* The arena never needs to be reset, because each test runs in its own process. */
static struct v3_arena arena = {.limit_bytes = 1 << 20};

/* Decodes a copy of `text`, so that a sanitizer can detect reads past its end. */
static inline int decode_span(const struct v3_codec *codec, const struct v3_type *type,
                              struct ms_bytes text, void *message)
{
    uint8_t *copy = v3_arena_alloc(&arena, text.len_bytes);

    memcpy(copy, text.data, text.len_bytes);
    text.data = copy;
    return codec->decode(type, &text, &arena, message, NULL);
}

#define READ(codec, type, literal, message) \
    decode_span((codec), (type), MS_BYTES_LITERAL(literal), (message))

/* Returns true if `message` encodes to exactly `expected`. */
static inline bool encodes_as(const struct v3_codec *codec, const struct v3_type *type,
                              const void *message, struct ms_bytes expected)
{
    size_t capacity = codec->max_encoded_bytes(type, message);
    uint8_t *text = v3_arena_alloc(&arena, capacity);
    size_t length = codec->encode(type, message, text, capacity);
    bool is_same =
        length == expected.len_bytes && memcmp(text, expected.data, expected.len_bytes) == 0;

    if (!is_same) {
        cr_log_error("%.*s", (int)length, text);
    }
    return is_same;
}

/* Returns true if `span` equals the string `text`. */
static inline bool span_is(struct ms_bytes span, const char *text)
{
    return span.len_bytes == strlen(text) && memcmp(span.data, text, span.len_bytes) == 0;
}

#endif
