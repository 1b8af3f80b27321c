/*
 * Codec for the protobuf binary format, which gRPC uses.
 *
 * The decoder behaves like Go's protobuf library. It skips unknown fields and groups. If a field
 * occurs twice, the last scalar wins and messages are merged. Repeated numbers may be packed or
 * unpacked, and strings must be valid UTF-8. For this codec, max_encoded_bytes returns the exact
 * size.
 */
#ifndef METASTORE_COMMON_V3_PROTO_H
#define METASTORE_COMMON_V3_PROTO_H

#include "common/v3/codec.h"

extern const struct v3_codec v3_proto;

/*
 * One field of a message that has no schema here, such as those in etcd's files. Depending on the
 * wire type, either `integer` or `bytes` holds the value, and the other is 0 or empty. `bytes`
 * points into the message, and its `data` is never NULL.
 */
struct v3_proto_field {
    uint64_t number;
    uint64_t integer;
    struct ms_bytes bytes;
    bool is_integer;
};

/*
 * Removes the first field from *message and stores it in *out. Returns false, and leaves *message
 * unchanged, if the message is empty or the field is malformed.
 */
bool v3_proto_next_field(struct ms_bytes *message, struct v3_proto_field *out);

/*
 * Stores each field whose number is less than `count` in fields[number]. For a missing field,
 * `number` and `integer` are 0, and `bytes` is empty. Returns false if the message is malformed.
 */
bool v3_proto_read_fields(struct ms_bytes message, struct v3_proto_field *fields, size_t count);

#endif
