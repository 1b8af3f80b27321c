/*
 * The protobuf encoder. Only proto.c and schema.c include this header.
 *
 * schema.c expands these functions once for each message type, with that type's constant field
 * descriptors. The compiler unrolls the loops and removes the tests of the descriptors, which makes
 * encoding several times faster than interpreting them.
 *
 * Messages are encoded backward, from the end of the buffer. A nested message is therefore written
 * before its length prefix, so its length never has to be computed in advance.
 */
#ifndef METASTORE_COMMON_V3_PROTO_WRITE_H
#define METASTORE_COMMON_V3_PROTO_WRITE_H

#include <string.h>

#include "common/v3/field.h"

enum wire_type {
    WIRE_VARINT = 0,
    WIRE_FIXED64 = 1,
    WIRE_BYTES = 2,
    WIRE_GROUP_START = 3,
    WIRE_GROUP_END = 4,
    WIRE_FIXED32 = 5,
};

/* Returns the wire type of one value of the field. */
V3_INLINE unsigned wire_type_of(const struct v3_field *field)
{
    return v3_is_number(field) ? WIRE_VARINT : WIRE_BYTES;
}

/* ---- measuring ------------------------------------------------------------------------------ */

/* Returns the encoded size of a number. */
V3_INLINE size_t varint_bytes(uint64_t value)
{
    unsigned bits = 64 - (unsigned)__builtin_clzll(value | 1);

    return (bits * 9 + 64) / 64;
}

/*
 * Returns the size of a field's tag. All field numbers are below 2048, so a tag needs at most 2
 * bytes.
 */
V3_INLINE size_t tag_bytes(const struct v3_field *field)
{
    return field->number < 16 ? 1 : 2;
}

/* Returns the encoded size of one value, excluding its tag. */
V3_INLINE size_t value_bytes(const struct v3_field *field, const void *value)
{
    size_t length;

    if (wire_type_of(field) == WIRE_VARINT) {
        return varint_bytes(v3_number_get(field, value));
    }
    length = field->kind == V3_SUB ? field->type->proto_bytes(v3_sub_get(field, value))
                                   : ((const struct ms_bytes *)value)->len_bytes;
    return varint_bytes(length) + length;
}

/* Returns the encoded size of a repeated field, including its tags. */
V3_INLINE size_t list_bytes(const struct v3_field *field, const struct v3_list *list)
{
    const uint8_t *item = list->items;
    size_t total = 0;

    for (size_t i = 0; i < list->count; i++, item += field->item_bytes) {
        total += value_bytes(field, item);
    }
    return wire_type_of(field) == WIRE_VARINT ? tag_bytes(field) + varint_bytes(total) + total
                                              : tag_bytes(field) * list->count + total;
}

/* Returns the encoded size of a message whose type has these fields. */
V3_INLINE size_t message_bytes(const struct v3_field *fields, size_t count, const void *message)
{
    size_t total = 0;

#pragma GCC unroll 32
    for (size_t i = 0; i < count; i++) {
        const struct v3_field *field = &fields[i];
        const void *value = v3_field_get(field, message);

        if (value != NULL) {
            total += field->is_list ? list_bytes(field, value)
                                    : tag_bytes(field) + value_bytes(field, value);
        }
    }
    return total;
}

/* ---- writing (each function writes backward from `end` and returns the start) ---- */

/* Writes a number. */
V3_INLINE uint8_t *write_varint(uint8_t *end, uint64_t value)
{
    uint8_t *start = end - varint_bytes(value);
    uint8_t *at = start;

    for (; value >= 0x80; value >>= 7) {
        *at++ = (uint8_t)(value | 0x80);
    }
    *at = (uint8_t)value;
    return start;
}

/* Writes a field's tag. */
V3_INLINE uint8_t *write_tag(uint8_t *end, const struct v3_field *field, unsigned wire_type)
{
    return write_varint(end, (unsigned)field->number << 3 | wire_type);
}

/* Writes one value, excluding its tag. */
V3_INLINE uint8_t *write_value(uint8_t *end, const struct v3_field *field, const void *value)
{
    const struct ms_bytes *content = value;
    uint8_t *start;

    if (wire_type_of(field) == WIRE_VARINT) {
        return write_varint(end, v3_number_get(field, value));
    }
    if (field->kind == V3_SUB) {
        start = field->type->proto_write(end, v3_sub_get(field, value));
    } else {
        start = end - content->len_bytes;
        if (content->len_bytes > 0) {
            memcpy(start, content->data, content->len_bytes);
        }
    }
    return write_varint(start, (uint64_t)(end - start));
}

/* Writes a repeated field, including its tags. Numbers are packed. */
V3_INLINE uint8_t *write_list(uint8_t *end, const struct v3_field *field,
                              const struct v3_list *list)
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

/* Writes a message whose type has these fields. */
V3_INLINE uint8_t *write_message(uint8_t *end, const struct v3_field *fields, size_t count,
                                 const void *message)
{
#pragma GCC unroll 32
    for (size_t i = 0; i < count; i++) {
        const struct v3_field *field = &fields[count - 1 - i];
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

#endif
