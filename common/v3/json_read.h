/*
 * Decodes JSON directly into message structs, without building a document tree.
 */
#ifndef METASTORE_COMMON_V3_JSON_READ_H
#define METASTORE_COMMON_V3_JSON_READ_H

#include "common/v3/codec.h"

/* Implements the decode function of struct v3_codec for JSON. */
int v3_json_decode(const struct v3_type *type, struct ms_bytes *text, struct v3_arena *arena,
                   void *message, struct ms_err *err);

#endif
