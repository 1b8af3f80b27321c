/*
 * Protobuf codec that implements https://protobuf.dev/programming-guides/encoding/.
 */
#include "common/v3/proto.h"

#include <assert.h>
#include <string.h>

#include "common/base/utf8.h"
#include "common/v3/field.h"
#include "common/v3/proto_write.h"

#define FIELD_NUMBER_MAX ((1U << 29) - 1)
#define VARINT_BYTES_MAX 10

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

static bool read_delimited(struct reader *reader, struct ms_bytes *out)
{
    uint64_t length;

    if (!read_varint(reader, &length)) {
        return false;
    }
    *out = (struct ms_bytes){.data = reader->at, .len_bytes = length};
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
        struct ms_bytes content;
        bool is_valid;

        switch (wire_type) {
        case WIRE_VARINT:
            is_valid = read_varint(reader, &number);
            break;
        case WIRE_FIXED64:
            is_valid = skip_bytes(reader, 8);
            break;
        case WIRE_BYTES:
            is_valid = read_delimited(reader, &content);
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
    struct ms_bytes content;

    if (!read_delimited(reader, &content)) {
        return reject(reader, type, "truncated packed field");
    }
    inner.at = content.data;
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
    struct ms_bytes content;

    if (!read_delimited(reader, &content)) {
        return reject(reader, type, "message length exceeds the enclosing data");
    }
    inner.at = content.data;
    inner.end = reader->at;
    if (++inner.depth > V3_DEPTH_MAX) {
        return reject_size(reader, type);
    }
    return read_message(&inner, type, message);
}

static int read_text(struct reader *reader, const struct v3_type *type,
                     const struct v3_field *field, struct ms_bytes *out)
{
    if (!read_delimited(reader, out)) {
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
        MS_TRY(read_field(reader, type, field, wire_type, message));
    }
    return MS_OK;
}

static int decode(const struct v3_type *type, struct ms_bytes *text, struct v3_arena *arena,
                  void *message, struct ms_err *err)
{
    struct reader reader = {.at = text->data,
                            .end = text->data + text->len_bytes,
                            .arena = arena,
                            .err = err,
                            .depth = 1};

    memset(message, 0, type->struct_bytes);
    MS_TRY(read_message(&reader, type, message));
    *text = (struct ms_bytes){.data = reader.end};
    return MS_OK;
}

/* ---- reading without a schema --------------------------------------------------------------- */

bool v3_proto_next_field(struct ms_bytes *message, struct v3_proto_field *out)
{
    struct reader reader = {.at = message->data, .end = message->data + message->len_bytes};
    unsigned wire_type;

    *out = (struct v3_proto_field){.bytes = MS_BYTES_LITERAL("")};
    if (!read_tag(&reader, &out->number, &wire_type) ||
        !(wire_type == WIRE_VARINT  ? read_varint(&reader, &out->integer)
          : wire_type == WIRE_BYTES ? read_delimited(&reader, &out->bytes)
                                    : skip_value(&reader, wire_type))) {
        return false;
    }
    out->is_integer = wire_type == WIRE_VARINT;
    *message = (struct ms_bytes){reader.at, (size_t)(reader.end - reader.at)};
    return true;
}

bool v3_proto_read_fields(struct ms_bytes message, struct v3_proto_field *fields, size_t count)
{
    struct v3_proto_field field;

    for (size_t i = 0; i < count; i++) {
        fields[i] = (struct v3_proto_field){.bytes = MS_BYTES_LITERAL("")};
    }
    while (v3_proto_next_field(&message, &field)) {
        if (field.number < count) {
            fields[field.number] = field;
        }
    }
    return message.len_bytes == 0;
}

/* ---- writing -------------------------------------------------------------------------------- */

static size_t encoded_bytes(const struct v3_type *type, const void *message)
{
    return type->proto_bytes(message);
}

static size_t encode(const struct v3_type *type, const void *message, uint8_t *dst, size_t capacity)
{
    uint8_t *start = type->proto_write(dst + capacity, message);

    assert(start == dst);
    return capacity;
}

const struct v3_codec v3_proto = {
    .decode = decode, .max_encoded_bytes = encoded_bytes, .encode = encode};
