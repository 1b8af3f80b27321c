/*
 * JSON codec that follows the proto3 JSON mapping, as etcd's gateway does.
 *
 * The encoder uses the field names from the API definition and omits zero values. It writes 64-bit
 * integers as strings, bytes as base64 and enums by name.
 *
 * The decoder also accepts lowerCamelCase names, integers as numbers or strings, both base64
 * alphabets with or without padding, enums by number, and null for an unset field. It ignores
 * unknown fields.
 */
#ifndef METASTORE_COMMON_V3_JSON_H
#define METASTORE_COMMON_V3_JSON_H

#include "common/v3/codec.h"

extern const struct v3_codec v3_json;

#endif
