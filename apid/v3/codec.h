/*
 * codec: what both encodings of the API (proto.h, json.h) can do, so that a service need not know
 * in which one its client speaks.
 */
#ifndef METASTORE_APID_V3_CODEC_H
#define METASTORE_APID_V3_CODEC_H

#include <stddef.h>
#include <stdint.h>

#include "apid/v3/arena.h"
#include "apid/v3/schema.h"
#include "common/err.h"

/* Messages inside of each other. A transaction in a transaction takes two. */
#define V3_DEPTH_MAX 64

struct v3_codec {
    /*
     * Takes one message from the front of *text into message, a struct of that type. What it points
     * to lies in the text or in the arena. Of protobuf the whole text is one message; of JSON there
     * may be several, and a text without any is the empty message.
     *
     *   MS_OK        *text is what follows
     *   MS_EINVAL    no such message; err (may be NULL) says why in a way that a client may see
     *   MS_EAGAIN    JSON that ends before the message does. The next try begins anew, so it should
     *                wait until there is much more, or all
     *   MS_EFULL     too much for the arena, or deeper than V3_DEPTH_MAX
     *
     * On any of these but MS_OK message is of no use.
     */
    int (*decode)(const struct v3_type *type, struct v3_span *text, struct v3_arena *arena,
                  void *message, struct ms_err *err);

    /* Bytes that encode may need for the message, and not many more. */
    size_t (*max_encoded_bytes)(const struct v3_type *type, const void *message);

    /* Writes the message to dst. room is what that said; returns how long it has become. */
    size_t (*encode)(const struct v3_type *type, const void *message, uint8_t *dst, size_t capacity);
};

#endif
