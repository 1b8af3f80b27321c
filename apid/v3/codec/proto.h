/*
 * Codec for the protobuf binary format, which gRPC uses.
 *
 * The decoder behaves like Go's protobuf library. It skips unknown fields and groups. If a field
 * occurs twice, the last scalar wins and messages are merged. Repeated numbers may be packed or
 * unpacked, and strings must be valid UTF-8. For this codec, max_encoded_bytes returns the exact
 * size.
 */
#ifndef METASTORE_APID_V3_CODEC_PROTO_H
#define METASTORE_APID_V3_CODEC_PROTO_H

#include "apid/v3/codec/codec.h"

extern const struct v3_codec v3_proto;

#endif
