/*
 * Common interface of the two message encodings (proto.h and json.h), which keeps the services
 * independent of the client's encoding.
 */
#ifndef METASTORE_COMMON_V3_CODEC_H
#define METASTORE_COMMON_V3_CODEC_H

#include <stddef.h>
#include <stdint.h>

#include "common/base/err.h"
#include "common/v3/arena.h"
#include "common/v3/schema.h"

/* Maximum nesting depth of messages. Each nested transaction adds two levels. */
#define V3_DEPTH_MAX 64

struct v3_codec {
    /*
     * Decodes one message from the front of *text into `message`, a struct described by `type`.
     * Pointers in the message refer to the text or the arena. In protobuf, the entire text is one
     * message. In JSON, the text may hold several messages, and blank text decodes to an empty
     * message.
     *
     *   MS_OK        *text is advanced past the message.
     *   MS_EINVAL    The text is malformed. err (may be NULL) holds a reason for the client.
     *   MS_EAGAIN    The JSON is incomplete. A retry parses from the start, so the caller
     *                should wait for much more input or for its end.
     *   MS_EFULL     The message exceeds the arena's limit or V3_DEPTH_MAX.
     *
     * On any error, the contents of `message` are undefined.
     */
    int (*decode)(const struct v3_type *type, struct ms_bytes *text, struct v3_arena *arena,
                  void *message, struct ms_err *err);

    /* Returns an upper bound on the encoded size of `message`. */
    size_t (*max_encoded_bytes)(const struct v3_type *type, const void *message);

    /*
     * Encodes `message` into `dst` and returns the encoded length. `capacity` must be the value
     * that max_encoded_bytes() returned.
     */
    size_t (*encode)(const struct v3_type *type, const void *message, uint8_t *dst,
                     size_t capacity);
};

#endif
