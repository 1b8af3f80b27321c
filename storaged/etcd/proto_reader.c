/*
 * Implements the wire format of protobuf: https://protobuf.dev/programming-guides/encoding/
 */
#include "storaged/etcd/proto_reader.h"

enum wire_type {
    WIRE_VARINT = 0,
    WIRE_FIXED64 = 1,
    WIRE_BYTES = 2,
    WIRE_FIXED32 = 5
};

#define WIRE_TYPE_BITS 3

static const struct proto_field missing = {.bytes = {(const uint8_t *)"", 0}};

static bool skip(struct etcd_bytes *rest, uint64_t len_bytes)
{
    if (len_bytes > rest->len_bytes) {
        return false;
    }
    rest->data += len_bytes;
    rest->len_bytes -= len_bytes;
    return true;
}

static bool read_varint(struct etcd_bytes *rest, uint64_t *out)
{
    *out = 0;
    for (size_t i = 0; i < rest->len_bytes && 7 * i < 64; i++) {
        *out |= (uint64_t)(rest->data[i] & 0x7f) << (7 * i);
        if (rest->data[i] < 0x80) {
            return skip(rest, i + 1);
        }
    }
    return false;
}

static bool read_value(struct etcd_bytes *rest, uint64_t wire_type, struct proto_field *out)
{
    uint64_t len_bytes;

    switch (wire_type) {
    case WIRE_VARINT:
        return read_varint(rest, &out->integer);
    case WIRE_BYTES:
        if (!read_varint(rest, &len_bytes)) {
            return false;
        }
        out->bytes = (struct etcd_bytes){rest->data, len_bytes};
        return skip(rest, len_bytes);
    case WIRE_FIXED64:
        return skip(rest, sizeof(uint64_t));
    case WIRE_FIXED32:
        return skip(rest, sizeof(uint32_t));
    default:
        return false;
    }
}

bool proto_reader_next(struct etcd_bytes *message, struct proto_field *out)
{
    struct etcd_bytes rest = *message;
    struct proto_field field = missing;
    uint64_t tag;

    if (!read_varint(&rest, &tag)) {
        return false;
    }
    field.number = tag >> WIRE_TYPE_BITS;
    if (field.number == 0 || !read_value(&rest, tag % (1 << WIRE_TYPE_BITS), &field)) {
        return false;
    }
    *message = rest;
    *out = field;
    return true;
}

bool proto_reader_fields(struct etcd_bytes message, struct proto_field *fields, size_t count)
{
    struct proto_field field;

    for (size_t i = 0; i < count; i++) {
        fields[i] = missing;
    }
    while (proto_reader_next(&message, &field)) {
        if (field.number < count) {
            fields[field.number] = field;
        }
    }
    return message.len_bytes == 0;
}
