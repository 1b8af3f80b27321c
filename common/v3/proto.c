/*
 * Protobuf codec that implements https://protobuf.dev/programming-guides/encoding/.
 *
 * Messages are encoded backward, from the end of the buffer. A nested message is therefore written
 * before its length prefix, so its length never has to be computed in advance.
 */
#include "common/v3/proto.h"

#include <assert.h>
#include <string.h>

#include "common/utf8.h"
#include "common/v3/field.h"

#define FIELD_NUMBER_MAX ((1U << 29) - 1)
#define VARINT_BYTES_MAX 10

enum wire_type {
    WIRE_VARINT = 0,
    WIRE_FIXED64 = 1,
    WIRE_BYTES = 2,
    WIRE_GROUP_START = 3,
    WIRE_GROUP_END = 4,
    WIRE_FIXED32 = 5,
};

static unsigned wire_type_of(const struct v3_field *field)
{
    return v3_is_number(field) ? WIRE_VARINT : WIRE_BYTES;
}

/* ---- reading -------------------------------------------------------------------------------- */

struct reader {
    const uint8_t *at;
    const uint8_t *end;
    struct v3_arena *arena;
    struct ms_err *err;
    unsigned depth;
};

static int reject(const struct reader *reader, const struct v3_type *type, const char *reason)
{
    return ms_err_set(reader->err, MS_EINVAL, 0, "%s: %s", type->name, reason);
}

static int reject_size(const struct reader *reader, const struct v3_type *type)
{
    return ms_err_set(reader->err, MS_EFULL, 0, "%s: message is too large or too deeply nested",
                      type->name);
}

static bool read_long_varint(struct reader *reader, uint64_t *out)
{
    uint64_t value = 0;

    for (unsigned i = 0; i < VARINT_BYTES_MAX && reader->at < reader->end; i++) {
        uint8_t byte = *reader->at++;

        value |= (uint64_t)(byte & 0x7f) << (7 * i);
        if (byte < 0x80) {
            *out = value;
            return i < VARINT_BYTES_MAX - 1 || byte <= 1;
        }
    }
    return false;
}

static inline bool read_varint(struct reader *reader, uint64_t *out)
{
    if (reader->at < reader->end && *reader->at < 0x80) {
        *out = *reader->at++;
        return true;
    }
    return read_long_varint(reader, out);
}

static bool skip_bytes(struct reader *reader, uint64_t count)
{
    if (count > (uint64_t)(reader->end - reader->at)) {
        return false;
    }
    reader->at += count;
    return true;
}

static bool read_span(struct reader *reader, struct v3_span *out)
{
    uint64_t length;

    if (!read_varint(reader, &length)) {
        return false;
    }
    *out = (struct v3_span){.data = reader->at, .len_bytes = length};
    return skip_bytes(reader, length);
}

static bool read_tag(struct reader *reader, uint64_t *number, unsigned *wire_type)
{
    uint64_t tag;

    if (!read_varint(reader, &tag)) {
        return false;
    }
    *number = tag >> 3;
    *wire_type = tag & 7;
    return *number >= 1 && *number <= FIELD_NUMBER_MAX;
}

/* Skips a value whose tag has been read. A group is skipped with all its contents, at any depth. */
static bool skip_value(struct reader *reader, unsigned wire_type)
{
    size_t groups = 0;

    for (;;) {
        uint64_t number;
        struct v3_span span;
        bool is_valid;

        switch (wire_type) {
        case WIRE_VARINT:
            is_valid = read_varint(reader, &number);
            break;
        case WIRE_FIXED64:
            is_valid = skip_bytes(reader, 8);
            break;
        case WIRE_BYTES:
            is_valid = read_span(reader, &span);
            break;
        case WIRE_FIXED32:
            is_valid = skip_bytes(reader, 4);
            break;
        case WIRE_GROUP_START:
            groups++;
            is_valid = true;
            break;
        case WIRE_GROUP_END:
            is_valid = groups-- > 0;
            break;
        default:
            is_valid = false;
        }
        if (!is_valid || groups == 0) {
            return is_valid;
        }
        if (!read_tag(reader, &number, &wire_type)) {
            return false;
        }
    }
}

/* Reads a packed repeated field of numbers. */
static int read_packed(struct reader *reader, const struct v3_type *type,
                       const struct v3_field *field, struct v3_list *list)
{
    struct reader inner = *reader;
    struct v3_span span;

    if (!read_span(reader, &span)) {
        return reject(reader, type, "truncated packed field");
    }
    inner.at = span.data;
    inner.end = reader->at;
    while (inner.at < inner.end) {
        void *item = v3_list_add(reader->arena, list, field->item_bytes);
        uint64_t number;

        if (item == NULL) {
            return reject_size(reader, type);
        }
        if (!read_varint(&inner, &number)) {
            return reject(reader, type, "truncated packed field");
        }
        v3_number_set(field, item, number);
    }
    return MS_OK;
}

static int read_message(struct reader *reader, const struct v3_type *type, void *message);

/*
 * Reads a nested message. If the field occurred before, the new values are merged into the existing
 * message.
 */
static int read_sub(struct reader *reader, const struct v3_type *type, void *message)
{
    struct reader inner = *reader;
    struct v3_span span;

    if (!read_span(reader, &span)) {
        return reject(reader, type, "message length exceeds the enclosing data");
    }
    inner.at = span.data;
    inner.end = reader->at;
    if (++inner.depth > V3_DEPTH_MAX) {
        return reject_size(reader, type);
    }
    return read_message(&inner, type, message);
}

static int read_text(struct reader *reader, const struct v3_type *type,
                     const struct v3_field *field, struct v3_span *out)
{
    if (!read_span(reader, out)) {
        return reject(reader, type, "field length exceeds the enclosing message");
    }
    if (field->kind == V3_STRING && !ms_utf8_is_valid(out->data, out->len_bytes)) {
        return reject(reader, type, "a string is not valid UTF-8");
    }
    return MS_OK;
}

static int read_field(struct reader *reader, const struct v3_type *type,
                      const struct v3_field *field, unsigned wire_type, void *message)
{
    void *value = v3_field_set(field, message);
    uint64_t number;

    if (field->is_list && wire_type == WIRE_BYTES && wire_type_of(field) == WIRE_VARINT) {
        return read_packed(reader, type, field, value);
    }
    if (wire_type != wire_type_of(field)) {
        return reject(reader, type, "a field has the wrong wire type");
    }
    value = v3_value_add(reader->arena, field, value);
    if (value == NULL) {
        return reject_size(reader, type);
    }
    if (field->kind == V3_SUB) {
        return read_sub(reader, field->type, value);
    }
    if (wire_type == WIRE_BYTES) {
        return read_text(reader, type, field, value);
    }
    if (!read_varint(reader, &number)) {
        return reject(reader, type, "truncated or invalid varint");
    }
    v3_number_set(field, value, number);
    return MS_OK;
}

static int read_message(struct reader *reader, const struct v3_type *type, void *message)
{
    while (reader->at < reader->end) {
        const struct v3_field *field;
        unsigned wire_type;
        uint64_t number;
        int rc;

        if (!read_tag(reader, &number, &wire_type)) {
            return reject(reader, type, "invalid field number");
        }
        field = v3_field_by_number(type, number);
        if (field == NULL) {
            if (!skip_value(reader, wire_type)) {
                return reject(reader, type, "an unknown field is malformed");
            }
            continue;
        }
        rc = read_field(reader, type, field, wire_type, message);
        if (rc != MS_OK) {
            return rc;
        }
    }
    return MS_OK;
}

static int decode(const struct v3_type *type, struct v3_span *text, struct v3_arena *arena,
                  void *message, struct ms_err *err)
{
    struct reader reader = {.at = text->data,
                            .end = text->data + text->len_bytes,
                            .arena = arena,
                            .err = err,
                            .depth = 1};
    int rc;

    memset(message, 0, type->struct_bytes);
    rc = read_message(&reader, type, message);
    if (rc == MS_OK) {
        *text = (struct v3_span){.data = reader.end};
    }
    return rc;
}

/* ---- measuring ------------------------------------------------------------------------------ */

static inline size_t varint_bytes(uint64_t value)
{
    unsigned bits = 64 - (unsigned)__builtin_clzll(value | 1);

    return (bits * 9 + 64) / 64;
}

/*
 * Returns the size of a field's tag. All field numbers are below 2048, so a tag needs at most 2
 * bytes.
 */
static size_t tag_bytes(const struct v3_field *field)
{
    return field->number < 16 ? 1 : 2;
}

static size_t message_bytes(const struct v3_type *type, const void *message);

/* Returns the encoded size of one value, excluding its tag. */
static size_t value_bytes(const struct v3_field *field, const void *value)
{
    size_t length;

    if (wire_type_of(field) == WIRE_VARINT) {
        return varint_bytes(v3_number_get(field, value));
    }
    length = field->kind == V3_SUB ? message_bytes(field->type, v3_sub_get(field, value))
                                   : ((const struct v3_span *)value)->len_bytes;
    return varint_bytes(length) + length;
}

static size_t list_bytes(const struct v3_field *field, const struct v3_list *list)
{
    const uint8_t *item = list->items;
    size_t total = 0;

    for (size_t i = 0; i < list->count; i++, item += field->item_bytes) {
        total += value_bytes(field, item);
    }
    return wire_type_of(field) == WIRE_VARINT ? tag_bytes(field) + varint_bytes(total) + total
                                              : tag_bytes(field) * list->count + total;
}

static size_t message_bytes(const struct v3_type *type, const void *message)
{
    size_t total = 0;

    for (size_t i = 0; i < type->field_count; i++) {
        const struct v3_field *field = &type->fields[i];
        const void *value = v3_field_get(field, message);

        if (value != NULL) {
            total += field->is_list ? list_bytes(field, value)
                                    : tag_bytes(field) + value_bytes(field, value);
        }
    }
    return total;
}

/* ---- writing (each function writes backward from `end` and returns the start) ---- */

static inline uint8_t *write_varint(uint8_t *end, uint64_t value)
{
    uint8_t *start = end - varint_bytes(value);
    uint8_t *at = start;

    for (; value >= 0x80; value >>= 7) {
        *at++ = (uint8_t)(value | 0x80);
    }
    *at = (uint8_t)value;
    return start;
}

static uint8_t *write_tag(uint8_t *end, const struct v3_field *field, unsigned wire_type)
{
    return write_varint(end, (unsigned)field->number << 3 | wire_type);
}

static uint8_t *write_message(uint8_t *end, const struct v3_type *type, const void *message);

static uint8_t *write_value(uint8_t *end, const struct v3_field *field, const void *value)
{
    const struct v3_span *span = value;
    uint8_t *start;

    if (wire_type_of(field) == WIRE_VARINT) {
        return write_varint(end, v3_number_get(field, value));
    }
    if (field->kind == V3_SUB) {
        start = write_message(end, field->type, v3_sub_get(field, value));
    } else {
        start = end - span->len_bytes;
        if (span->len_bytes > 0) {
            memcpy(start, span->data, span->len_bytes);
        }
    }
    return write_varint(start, (uint64_t)(end - start));
}

static uint8_t *write_list(uint8_t *end, const struct v3_field *field, const struct v3_list *list)
{
    bool is_packed = wire_type_of(field) == WIRE_VARINT;
    uint8_t *at = end;

    for (size_t i = list->count; i-- > 0;) {
        at = write_value(at, field, (const uint8_t *)list->items + i * field->item_bytes);
        if (!is_packed) {
            at = write_tag(at, field, WIRE_BYTES);
        }
    }
    return is_packed ? write_tag(write_varint(at, (uint64_t)(end - at)), field, WIRE_BYTES) : at;
}

static uint8_t *write_message(uint8_t *end, const struct v3_type *type, const void *message)
{
    for (size_t i = type->field_count; i-- > 0;) {
        const struct v3_field *field = &type->fields[i];
        const void *value = v3_field_get(field, message);

        if (value == NULL) {
            continue;
        }
        end = field->is_list
                  ? write_list(end, field, value)
                  : write_tag(write_value(end, field, value), field, wire_type_of(field));
    }
    return end;
}

static size_t encode(const struct v3_type *type, const void *message, uint8_t *dst, size_t capacity)
{
    uint8_t *start = write_message(dst + capacity, type, message);

    assert(start == dst);
    return capacity;
}

const struct v3_codec v3_proto = {
    .decode = decode, .max_encoded_bytes = message_bytes, .encode = encode};
