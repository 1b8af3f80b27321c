/*
 * schema: messages.def and calls.def as data: what the codecs go by, and the calls that there are.
 */
#ifndef METASTORE_APID_V3_SCHEMA_H
#define METASTORE_APID_V3_SCHEMA_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "apid/v3/messages.h"

enum v3_kind {
    V3_INT64,
    V3_UINT64,
    V3_UINT32,
    V3_BOOL,
    V3_ENUM, /* up to here it is a number */
    V3_BYTES,
    V3_STRING,
    V3_SUB,
};

struct v3_enumeration {
    const char *name;         /* with its package, and the message that it stands in */
    const char *const *names; /* of the values 0, 1, ... */
    size_t count;
};

struct v3_field {
    uint8_t number;
    uint8_t kind; /* enum v3_kind */
    bool is_list; /* a struct v3_list (arena.h) of values */
    bool is_case; /* only there when the message's `which` is this number */
    uint16_t offset;
    uint16_t which_offset; /* of a case: where `which` is */
    uint16_t item_bytes;   /* of a list */
    uint16_t name_bytes;
    const char *json_name;      /* "\"lease\":": quotes and colon are not counted in name_bytes */
    const struct v3_type *type; /* of a V3_SUB */
    const struct v3_enumeration *enumeration; /* of a V3_ENUM */
};

struct v3_type {
    const char *name;              /* with its package */
    const struct v3_field *fields; /* by number */
    uint16_t field_count;
    uint16_t struct_bytes;
    const char *one_of; /* the name that its cases have together; NULL: it has none */
};

static inline bool v3_is_number(const struct v3_field *field)
{
    return field->kind <= V3_ENUM;
}

/* v3_put_request_type and so on. */
#define MESSAGE(c_name, name) extern const struct v3_type v3_##c_name##_type;
#include "apid/v3/messages.def"

/* All messages and enumerations that there are, up to a NULL. */
extern const struct v3_type *const v3_types[];
extern const struct v3_enumeration *const v3_enumerations[];

/* The field with that number; NULL: there is none. */
const struct v3_field *v3_field_by_number(const struct v3_type *type, uint64_t number);

/*
 * The field of that name, or NULL. JSON may also have it in lower camel case: createRevision for
 * create_revision.
 */
const struct v3_field *v3_field_by_name(const struct v3_type *type, struct v3_span name);

/* ---- calls ---------------------------------------------------------------------------------- */

/* V3_CALL_PUT and so on. */
enum v3_call_id {
#define CALL(id, ...) V3_CALL_##id,
#include "apid/v3/calls.def"
    V3_CALL_COUNT,
};

enum v3_streams {
    V3_STREAMS_NOTHING, /* one request, one answer */
    V3_STREAMS_SERVER,
    V3_STREAMS_BOTH,
};

struct v3_call {
    enum v3_call_id id;
    enum v3_streams streams;
    const char *grpc_path;     /* "/etcdserverpb.KV/Put" */
    const char *json_paths[2]; /* without the version in front: "/kv/put"; NULL: none */
    const struct v3_type *request;
    const struct v3_type *response;
};

/* By id. */
extern const struct v3_call v3_calls[V3_CALL_COUNT];

/* The call that the path of a gRPC request means; NULL: there is none. */
const struct v3_call *v3_call_by_grpc(const char *path, size_t len_bytes);

/*
 * The call that the path (without its query) of a request in JSON means; NULL: there is none.
 * Clients of different age begin it with /v3, /v3beta or /v3alpha.
 */
const struct v3_call *v3_call_by_json(const char *path, size_t len_bytes);

#endif
