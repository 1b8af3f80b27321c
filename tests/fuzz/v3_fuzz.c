/*
 * Fuzzes the protobuf and JSON codecs of the etcd API. Any accepted message must survive a round
 * trip through both encodings.
 *
 * Input byte 0 selects the gRPC method. Byte 1 selects the method's request (even) or response
 * (odd). Byte 2 selects protobuf (even) or JSON (odd). The remaining bytes are the message.
 */
#include <stdlib.h>
#include <string.h>

#include "common/v3/json.h"
#include "common/v3/proto.h"

#define HEADER_BYTES 3

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void require(int holds)
{
    if (!holds) {
        abort();
    }
}

/*
 * Encodes a message into a buffer of exactly the size that the codec requests, so that the
 * sanitizer detects overruns.
 */
static struct ms_bytes write_message(const struct v3_codec *codec, const struct v3_type *type,
                                     const void *message)
{
    size_t capacity = codec->max_encoded_bytes(type, message);
    uint8_t *text = malloc(capacity);
    size_t length = codec->encode(type, message, text, capacity);

    require(length <= capacity);
    return (struct ms_bytes){.data = text, .len_bytes = length};
}

/*
 * Decodes text with the given codec and re-encodes it as protobuf. Returns an empty span if
 * decoding fails.
 */
static struct ms_bytes to_proto(const struct v3_codec *codec, const struct v3_type *type,
                                struct ms_bytes text)
{
    void *message = malloc(type->struct_bytes);
    struct ms_bytes proto = {0};
    struct ms_bytes rest = text;
    struct v3_arena arena;
    struct ms_err err;

    v3_arena_init(&arena, text.len_bytes + (1 << 20));
    if (codec->decode(type, &rest, &arena, message, &err) == MS_OK) {
        proto = write_message(&v3_proto, type, message);
    }
    v3_arena_fini(&arena);
    free(message);
    return proto;
}

/* Converts a protobuf message from to_proto() into JSON. */
static struct ms_bytes to_json(const struct v3_type *type, struct ms_bytes proto)
{
    void *message = malloc(type->struct_bytes);
    struct ms_bytes json;
    struct v3_arena arena;

    v3_arena_init(&arena, 1 << 30);
    require(v3_proto.decode(type, &proto, &arena, message, NULL) == MS_OK);
    json = write_message(&v3_json, type, message);
    v3_arena_fini(&arena);
    free(message);
    return json;
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    const struct v3_call *call;
    const struct v3_type *type;
    struct ms_bytes text;
    struct ms_bytes proto;

    if (size < HEADER_BYTES) {
        return 0;
    }
    call = &v3_calls[data[0] % V3_CALL_COUNT];
    type = data[1] % 2 == 0 ? call->request : call->response;
    text = (struct ms_bytes){.data = data + HEADER_BYTES, .len_bytes = size - HEADER_BYTES};
    proto = to_proto(data[2] % 2 == 0 ? &v3_proto : &v3_json, type, text);
    if (proto.data != NULL) {
        struct ms_bytes json = to_json(type, proto);
        struct ms_bytes reencoded = to_proto(&v3_json, type, json);

        require(reencoded.len_bytes == proto.len_bytes);
        require(memcmp(reencoded.data, proto.data, proto.len_bytes) == 0);
        free((void *)reencoded.data);
        free((void *)json.data);
    }
    free((void *)proto.data);
    return 0;
}
