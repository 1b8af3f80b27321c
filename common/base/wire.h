/*
 * A bounded cursor on which a binary format is described once, for both directions.
 *
 * A format is a function that names its fields in order:
 *
 *     static void wire_lease(struct ms_wire *wire, struct lease *lease)
 *     {
 *         MS_WIRE_U64(wire, &lease->id);
 *         MS_WIRE_U32(wire, &lease->ttl_s);
 *         ms_wire_require(wire, lease->id != 0);
 *     }
 *
 * With a reader it decodes, with a writer it encodes, and with a sizer it only counts bytes. Only a
 * reader stores to the fields, so an encoder may cast the const away from its argument.
 *
 * A reader fails if its input is short or invalid. From then on it yields zeros and empty strings,
 * so the caller checks once, at the end. A writer asserts that its buffer is large enough.
 */
#ifndef METASTORE_COMMON_BASE_WIRE_H
#define METASTORE_COMMON_BASE_WIRE_H

#include <assert.h>
#include <endian.h>

#include "common/base/bytes.h"

struct ms_wire {
    const uint8_t *input; /* Only of a reader. */
    uint8_t *output;      /* Only of a writer. */
    size_t len_bytes;
    size_t used_bytes;
    bool is_reader;
    bool has_failed;
};

/* A format that is declared with this compiles to plain loads and stores in each of its callers. */
#define MS_WIRE_INLINE inline __attribute__((always_inline))

/* Returns a cursor that decodes the borrowed bytes at `input`. */
static MS_WIRE_INLINE struct ms_wire ms_wire_reader(const void *input, size_t len_bytes)
{
    return (struct ms_wire){.input = input, .len_bytes = len_bytes, .is_reader = true};
}

/* Returns a cursor that encodes into the borrowed buffer at `output`. */
static MS_WIRE_INLINE struct ms_wire ms_wire_writer(void *output, size_t capacity_bytes)
{
    return (struct ms_wire){.output = output, .len_bytes = capacity_bytes};
}

/* Returns a cursor that only adds up the encoded size, in used_bytes. */
static MS_WIRE_INLINE struct ms_wire ms_wire_sizer(void)
{
    return ms_wire_writer(NULL, SIZE_MAX);
}

/* Returns the number of bytes after the cursor, which is 0 after a failure. */
static MS_WIRE_INLINE size_t ms_wire_left_bytes(const struct ms_wire *wire)
{
    return wire->has_failed ? 0 : wire->len_bytes - wire->used_bytes;
}

/* Returns true if a reader has decoded all of its input, and found it valid. */
static MS_WIRE_INLINE bool ms_wire_is_complete(const struct ms_wire *wire)
{
    return !wire->has_failed && wire->used_bytes == wire->len_bytes;
}

/* Makes a reader fail unless is_valid. Returns false if it has failed, now or earlier. */
static MS_WIRE_INLINE bool ms_wire_require(struct ms_wire *wire, bool is_valid)
{
    if (wire->is_reader && !is_valid) {
        wire->has_failed = true;
    }
    return !wire->has_failed;
}

/* Moves past bytes without touching them. Returns false if a reader has failed. */
static MS_WIRE_INLINE bool ms_wire_skip(struct ms_wire *wire, size_t len_bytes)
{
    if (wire->has_failed || len_bytes > wire->len_bytes - wire->used_bytes) {
        assert(wire->is_reader);
        wire->has_failed = true;
        return false;
    }
    wire->used_bytes += len_bytes;
    return true;
}

/* An array, which is copied. The caller must know that it holds len_bytes bytes. */
static MS_WIRE_INLINE void ms_wire_array(struct ms_wire *wire, void *array, size_t len_bytes)
{
    const size_t at = wire->used_bytes;

    if (len_bytes == 0) {
        return;
    }
    if (!ms_wire_skip(wire, len_bytes)) {
        memset(array, 0, len_bytes);
    } else if (wire->is_reader) {
        memcpy(array, wire->input + at, len_bytes);
    } else if (wire->output != NULL) {
        memcpy(wire->output + at, array, len_bytes);
    }
}

/* Bytes whose length is already known. A reader points *data into its input, or clears both. */
static MS_WIRE_INLINE void ms_wire_borrow(struct ms_wire *wire, const uint8_t **data,
                                          size_t *len_bytes)
{
    const size_t at = wire->used_bytes;

    if (!wire->is_reader) {
        ms_wire_array(wire, (uint8_t *)*data, *len_bytes);
    } else if (ms_wire_skip(wire, *len_bytes)) {
        *data = wire->input + at;
    } else {
        *data = NULL;
        *len_bytes = 0;
    }
}

/* Like ms_wire_borrow(), for the last field of a format. A reader takes all remaining input. */
static MS_WIRE_INLINE void ms_wire_rest(struct ms_wire *wire, const uint8_t **data,
                                        size_t *len_bytes)
{
    if (wire->is_reader) {
        *len_bytes = ms_wire_left_bytes(wire);
    }
    ms_wire_borrow(wire, data, len_bytes);
}

/* A little-endian number of 1 to 8 bytes. A reader ignores `value`, and returns the number. */
static MS_WIRE_INLINE uint64_t ms_wire_le(struct ms_wire *wire, uint64_t value, size_t width_bytes)
{
    uint64_t encoded = wire->is_reader ? 0 : htole64(value);

    ms_wire_array(wire, &encoded, width_bytes);
    return le64toh(encoded);
}

/* Like ms_wire_le(), but big-endian, so that byte order equals numeric order. */
static MS_WIRE_INLINE uint64_t ms_wire_be(struct ms_wire *wire, uint64_t value, size_t width_bytes)
{
    const size_t unused_bits = 8 * (sizeof(value) - width_bytes);
    uint64_t encoded = wire->is_reader ? 0 : htobe64(value << unused_bits);

    ms_wire_array(wire, &encoded, width_bytes);
    return be64toh(encoded) >> unused_bits;
}

#define MS_WIRE_NUMBER(wire, field, order, width_bytes)                                           \
    do {                                                                                          \
        static_assert(_Generic(*(field), bool: true, default: sizeof(*(field)) >= (width_bytes)), \
                      "the field cannot hold every encoded number");                              \
        if ((wire)->is_reader) {                                                                  \
            *(field) = (typeof(*(field)))order(wire, 0, width_bytes);                             \
        } else {                                                                                  \
            (void)order(wire, (uint64_t)(*(field)), width_bytes);                                 \
        }                                                                                         \
    } while (0)

/*
 * Unsigned numbers, little-endian or big-endian. `field` points to an integer or enum of at least
 * that width, or to a bool, for which a reader takes any number but 0 as true.
 */
#define MS_WIRE_U8(wire, field)   MS_WIRE_NUMBER(wire, field, ms_wire_le, 1)
#define MS_WIRE_U16(wire, field)  MS_WIRE_NUMBER(wire, field, ms_wire_le, 2)
#define MS_WIRE_U32(wire, field)  MS_WIRE_NUMBER(wire, field, ms_wire_le, 4)
#define MS_WIRE_U64(wire, field)  MS_WIRE_NUMBER(wire, field, ms_wire_le, 8)
#define MS_WIRE_BE32(wire, field) MS_WIRE_NUMBER(wire, field, ms_wire_be, 4)
#define MS_WIRE_BE64(wire, field) MS_WIRE_NUMBER(wire, field, ms_wire_be, 8)

/* A little-endian number that must have this value, such as a format number or a reserved 0. */
static MS_WIRE_INLINE void ms_wire_constant(struct ms_wire *wire, uint64_t value,
                                            size_t width_bytes)
{
    ms_wire_require(wire, ms_wire_le(wire, value, width_bytes) == value);
}

/* A little-endian number that must be 0 or 1. */
static MS_WIRE_INLINE void ms_wire_bool(struct ms_wire *wire, bool *field, size_t width_bytes)
{
    const uint64_t number = ms_wire_le(wire, !wire->is_reader && *field, width_bytes);

    if (wire->is_reader) {
        *field = ms_wire_require(wire, number <= 1) && number == 1;
    }
}

/* Bytes that a writer sets to zero, and that a reader ignores. */
static MS_WIRE_INLINE void ms_wire_padding(struct ms_wire *wire, size_t len_bytes)
{
    const size_t at = wire->used_bytes;

    if (ms_wire_skip(wire, len_bytes) && wire->output != NULL) {
        memset(wire->output + at, 0, len_bytes);
    }
}

/* Bytes that must have this content. */
static inline void ms_wire_magic(struct ms_wire *wire, const void *magic, size_t len_bytes)
{
    struct ms_bytes found = ms_bytes_of(magic, len_bytes);

    ms_wire_borrow(wire, &found.data, &found.len_bytes);
    ms_wire_require(wire, ms_bytes_equal(found, ms_bytes_of(magic, len_bytes)));
}

/* The length of the C string in an array of capacity_bytes. Returns it, for ms_wire_text(). */
static inline size_t ms_wire_text_length(struct ms_wire *wire, const char *text,
                                         size_t capacity_bytes, size_t width_bytes)
{
    return ms_wire_le(wire, wire->is_reader ? 0 : strnlen(text, capacity_bytes - 1), width_bytes);
}

/*
 * The len_bytes characters of a C string in an array of capacity_bytes. A reader adds the
 * terminator, and fails if the string does not fit or contains a NUL.
 */
static inline void ms_wire_text(struct ms_wire *wire, char *text, size_t capacity_bytes,
                                size_t len_bytes)
{
    if (!ms_wire_require(wire, len_bytes < capacity_bytes)) {
        len_bytes = 0;
    }
    ms_wire_array(wire, text, len_bytes);
    if (wire->is_reader) {
        text[len_bytes] = '\0';
        ms_wire_require(wire, strlen(text) == len_bytes);
    }
}

/* Like ms_wire_text(), for the last field of a format. A reader takes all remaining input. */
static inline void ms_wire_text_rest(struct ms_wire *wire, char *text, size_t capacity_bytes)
{
    ms_wire_text(wire, text, capacity_bytes,
                 wire->is_reader ? ms_wire_left_bytes(wire) : strlen(text));
}

#endif
