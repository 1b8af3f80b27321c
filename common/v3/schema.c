/*
 * Generates the message descriptors and the call table by expanding messages.def and calls.def.
 */
#include "common/v3/schema.h"

#include <string.h>

#include "common/v3/proto_write.h"

/* clang-format off */
#define ENUMERATION(c_name, text) static const char *const c_name##_names[] = {
#define VALUE(prefix, name)       #name,
#define END_ENUMERATION(c_name)   };
#include "common/v3/messages.def"

#define ENUMERATION(c_name, text)                                                       \
    static const struct v3_enumeration c_name##_enumeration = {                         \
        .name = (text), .names = c_name##_names,                                        \
        .count = sizeof(c_name##_names) / sizeof(c_name##_names[0])};
#include "common/v3/messages.def"

#define INT64         .kind = V3_INT64
#define UINT64        .kind = V3_UINT64
#define UINT32        .kind = V3_UINT32
#define BOOL          .kind = V3_BOOL
#define BYTES         .kind = V3_BYTES
#define STRING        .kind = V3_STRING
#define ENUM(c_name)  .kind = V3_ENUM, .enumeration = &c_name##_enumeration
#define SUB(c_name)   .kind = V3_SUB, .type = &v3_##c_name##_type
#define LIST_OF(item) .is_list = true, .item_bytes = sizeof(item)
#define BYTES_LIST    LIST_OF(struct ms_bytes), BYTES
#define STRING_LIST   LIST_OF(struct ms_bytes), STRING
#define ENUM_LIST(e)  LIST_OF(int32_t), ENUM(e)
#define LIST(c_name)  LIST_OF(struct v3_##c_name), SUB(c_name)

/*
 * Selects a field's JSON name: the explicit API name if one is given, and otherwise the C member
 * name.
 */
#define NAME(ignored, name, ...) .json_name = "\"" name "\":", .name_bytes = sizeof(name) - 1

#define MESSAGE(c_name, name) static const struct v3_field c_name##_fields[] = {
#define FIELD(c_name, count, of, member, ...)                                           \
    {.number = (count), .offset = offsetof(struct v3_##c_name, member), of,             \
     NAME(0, ##__VA_ARGS__, #member, 0)},
#define CASE(c_name, count, tag, of, member)                                            \
    {.number = (count), .offset = offsetof(struct v3_##c_name, member), of,             \
     NAME(0, #member, 0), .is_case = true, .which_offset = offsetof(struct v3_##c_name, which)},
#define END_MESSAGE(c_name) };
#include "common/v3/messages.def"

#define FIELD_COUNT(c_name) (sizeof(c_name##_fields) / sizeof(struct v3_field))

#define MESSAGE(c_name, text)                                                           \
    static size_t c_name##_proto_bytes(const void *message)                             \
    {                                                                                   \
        return message_bytes(c_name##_fields, FIELD_COUNT(c_name), message);            \
    }                                                                                   \
    static uint8_t *c_name##_proto_write(uint8_t *end, const void *message)             \
    {                                                                                   \
        return write_message(end, c_name##_fields, FIELD_COUNT(c_name), message);       \
    }                                                                                   \
    const struct v3_type v3_##c_name##_type = {                                         \
        .name = (text), .fields = c_name##_fields,                                      \
        .field_count = FIELD_COUNT(c_name),                                             \
        .proto_bytes = c_name##_proto_bytes, .proto_write = c_name##_proto_write,       \
        .struct_bytes = sizeof(struct v3_##c_name),
#define ONE_OF(text)        .one_of = #text,
#define END_MESSAGE(c_name) };
#include "common/v3/messages.def"

const struct v3_type *const v3_types[] = {
#define MESSAGE(c_name, text) &v3_##c_name##_type,
#include "common/v3/messages.def"
    NULL,
};

const struct v3_enumeration *const v3_enumerations[] = {
#define ENUMERATION(c_name, text) &c_name##_enumeration,
#include "common/v3/messages.def"
    NULL,
};

const struct v3_call v3_calls[V3_CALL_COUNT] = {
#define CALL(id_, service, name, request_, response_, streams_, path, other_path,        \
             handler, access, keys, route)                                              \
    {.id = V3_CALL_##id_, .streams = V3_STREAMS_##streams_,                             \
     .grpc_path = "/" service "/" name, .json_paths = {path, other_path},               \
     .grpc_path_bytes = sizeof("/" service "/" name) - 1,                               \
     .request = &v3_##request_##_type, .response = &v3_##response_##_type},
#include "common/v3/calls.def"
};
/* clang-format on */

const struct v3_field *v3_field_by_number(const struct v3_type *type, uint64_t number)
{
    /* Fast path: most messages number their fields consecutively from 1. */
    if (number - 1 < type->field_count && type->fields[number - 1].number == number) {
        return &type->fields[number - 1];
    }
    for (size_t i = 0; i < type->field_count; i++) {
        if (type->fields[i].number == number) {
            return &type->fields[i];
        }
    }
    return NULL;
}

/* Returns true if `key` is the lowerCamelCase form of `name`. */
static bool is_camel_case_of(const char *name, size_t name_bytes, struct ms_bytes key)
{
    size_t at = 0;

    for (size_t i = 0; i < name_bytes; i++) {
        char c = name[i];

        if (c == '_' && i + 1 < name_bytes) {
            c = name[++i];
            c = (char)(c >= 'a' && c <= 'z' ? c - 'a' + 'A' : c);
        }
        if (at == key.len_bytes || key.data[at] != (uint8_t)c) {
            return false;
        }
        at++;
    }
    return at == key.len_bytes;
}

const struct v3_field *v3_field_by_name(const struct v3_type *type, struct ms_bytes name)
{
    for (size_t i = 0; i < type->field_count; i++) {
        const struct v3_field *field = &type->fields[i];
        const char *field_name = field->json_name + 1;

        if ((field->name_bytes == name.len_bytes &&
             memcmp(field_name, name.data, name.len_bytes) == 0) ||
            is_camel_case_of(field_name, field->name_bytes, name)) {
            return field;
        }
    }
    return NULL;
}

/* ---- calls ---------------------------------------------------------------------------------- */

const struct v3_call *v3_call_by_grpc(struct ms_bytes path)
{
    for (size_t i = 0; i < V3_CALL_COUNT; i++) {
        if (v3_calls[i].grpc_path_bytes == path.len_bytes &&
            memcmp(v3_calls[i].grpc_path, path.data, path.len_bytes) == 0) {
            return &v3_calls[i];
        }
    }
    return NULL;
}

static bool is_json_path(struct ms_bytes path, const char *json_path)
{
    return json_path != NULL && ms_bytes_equal_text(path, json_path);
}

const struct v3_call *v3_call_by_json(struct ms_bytes path)
{
    if (!ms_bytes_skip(&path, "/v3alpha") && !ms_bytes_skip(&path, "/v3beta") &&
        !ms_bytes_skip(&path, "/v3")) {
        return NULL;
    }
    for (size_t i = 0; i < V3_CALL_COUNT; i++) {
        if (is_json_path(path, v3_calls[i].json_paths[0]) ||
            is_json_path(path, v3_calls[i].json_paths[1])) {
            return &v3_calls[i];
        }
    }
    return NULL;
}
