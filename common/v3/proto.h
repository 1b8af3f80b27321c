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

#endif
