/*
 * Runtime descriptors that are generated from messages.def and calls.def. The codecs use the
 * message descriptors, and routing uses the call table.
 */
#ifndef METASTORE_COMMON_V3_SCHEMA_H
#define METASTORE_COMMON_V3_SCHEMA_H

#include <stddef.h>
#include <stdint.h>

#include "common/v3/messages.h"

enum v3_kind {
    V3_INT64,
    V3_UINT64,
    V3_UINT32,
    V3_BOOL,
    V3_ENUM, /* V3_ENUM and all kinds listed before it are numeric. */
    V3_BYTES,
    V3_STRING,
    V3_SUB,
};

struct v3_enumeration {
    const char *name; /* Fully qualified name, including the package and any enclosing message. */
    const char *const *names; /* Names of the values, indexed by value. */
    size_t count;
};

struct v3_field {
    uint8_t number;
    uint8_t kind; /* An enum v3_kind. */
    /* True if the field is repeated. A repeated field is stored as a struct v3_list (arena.h). */
    bool is_list;
    /*
     * True if the field belongs to a oneof. Such a field is present only if the message's `which`
     * member equals the field's number.
     */
    bool is_case;
    uint16_t offset;
    /*
     * If the field belongs to a oneof, the offset of the `which` member that tells which field of
     * the oneof is set.
     */
    uint16_t which_offset;
    uint16_t item_bytes; /* Size of one item, for a repeated field. */
    uint16_t name_bytes;
    /*
     * The field's JSON name with quotes and a colon, such as "\"lease\":". name_bytes is the length
     * of the name alone, without the quotes and the colon.
     */
    const char *json_name;
    const struct v3_type *type;               /* Message type of a V3_SUB field. */
    const struct v3_enumeration *enumeration; /* Enum type of a V3_ENUM field. */
};

struct v3_type {
    const char *name;              /* Fully qualified name, including the package. */
    const struct v3_field *fields; /* The message's fields, sorted by field number. */
    uint16_t field_count;
    uint16_t struct_bytes;
    const char *one_of; /* Name of the message's oneof, or NULL if it has none. */
    /*
     * Functions that compute the protobuf size of this message type and encode it (see
     * proto_write.h). Call them only through v3_proto.
     */
    size_t (*proto_bytes)(const void *message);
    uint8_t *(*proto_write)(uint8_t *end, const void *message);
};

/* Returns true for an integer, bool or enum field. */
static inline bool v3_is_number(const struct v3_field *field)
{
    return field->kind <= V3_ENUM;
}

/* Declares a descriptor for each message, such as v3_put_request_type. */
#define MESSAGE(c_name, name) extern const struct v3_type v3_##c_name##_type;
#include "common/v3/messages.def"

/* NULL-terminated lists of all message types and all enums. */
extern const struct v3_type *const v3_types[];
extern const struct v3_enumeration *const v3_enumerations[];

/* Returns the field with the given number, or NULL if there is none. */
const struct v3_field *v3_field_by_number(const struct v3_type *type, uint64_t number);

/*
 * Returns the field with the given name, or NULL if there is none. Also accepts lowerCamelCase,
 * such as createRevision for create_revision.
 */
const struct v3_field *v3_field_by_name(const struct v3_type *type, struct ms_bytes name);

/* ---- calls ---------------------------------------------------------------------------------- */

/* One ID for each method in calls.def, such as V3_CALL_PUT. */
enum v3_call_id {
#define CALL(id, ...) V3_CALL_##id,
#include "common/v3/calls.def"
    V3_CALL_COUNT,
};

enum v3_streams {
    V3_STREAMS_NOTHING, /* A unary call, with one request and one response. */
    V3_STREAMS_SERVER,
    V3_STREAMS_BOTH,
};

struct v3_call {
    enum v3_call_id id;
    enum v3_streams streams;
    const char *grpc_path; /* For example, "/etcdserverpb.KV/Put". */
    size_t grpc_path_bytes;
    /* JSON gateway paths without the version prefix, such as "/kv/put", or NULL. */
    const char *json_paths[2];
    const struct v3_type *request;
    const struct v3_type *response;
};

/* All methods, indexed by enum v3_call_id. */
extern const struct v3_call v3_calls[V3_CALL_COUNT];

/* Returns the method for a gRPC path, or NULL if there is none. */
const struct v3_call *v3_call_by_grpc(struct ms_bytes path);

/*
 * Returns the method for a JSON gateway path, or NULL if there is none. The path must not include
 * the query string, and may start with /v3, /v3beta or /v3alpha.
 */
const struct v3_call *v3_call_by_json(struct ms_bytes path);

#endif
