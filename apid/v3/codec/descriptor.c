/*
 * Builds protobuf descriptors. Names and numeric constants follow google/protobuf/descriptor.proto.
 */
#include "apid/v3/codec/descriptor.h"

#include <string.h>

#include "common/v3/schema.h"

static const struct v3_file files[] = {
    {"kv.proto", "mvccpb", {NULL}},
    {"auth.proto", "authpb", {NULL}},
    {"rpc.proto", "etcdserverpb", {"kv.proto", "auth.proto"}},
    {"v3lock.proto", "v3lockpb", {"rpc.proto"}},
    {"v3election.proto", "v3electionpb", {"rpc.proto", "kv.proto"}},
    {"metastore.proto", "metastorepb", {"rpc.proto", "kv.proto"}},
    {"grpc/health/v1/health.proto", "grpc.health.v1", {NULL}},
    {"grpc/reflection/v1/reflection.proto", "grpc.reflection.v1", {NULL}},
    {"grpc/reflection/v1alpha/reflection.proto",
     "grpc.reflection.v1alpha",
     {"grpc/reflection/v1/reflection.proto"}},
};

#define FILE_COUNT (sizeof(files) / sizeof(files[0]))

enum label {
    LABEL_OPTIONAL = 1,
    LABEL_REPEATED = 3,
};

static const uint32_t types_of_kinds[] = {
    [V3_INT64] = 3, [V3_UINT64] = 4, [V3_UINT32] = 13, [V3_BOOL] = 8,
    [V3_ENUM] = 14, [V3_BYTES] = 12, [V3_STRING] = 9,  [V3_SUB] = 11,
};

/* ---- names ----------------------------------------------------------------------------------- */

/*
 * Returns `name` without the prefix "scope.", or NULL if the name is not declared directly in
 * `scope`.
 */
static const char *name_in(const char *name, const char *scope)
{
    const size_t scope_bytes = strlen(scope);

    return strncmp(name, scope, scope_bytes) == 0 && name[scope_bytes] == '.' &&
                   strchr(name + scope_bytes + 1, '.') == NULL
               ? name + scope_bytes + 1
               : NULL;
}

/*
 * Sets *out to `name` with a leading dot, which is the form in which descriptors refer to a type.
 */
static bool make_type_reference(const char *name, struct v3_arena *arena, struct ms_bytes *out)
{
    const size_t name_bytes = strlen(name);
    char *text = v3_arena_alloc(arena, name_bytes + 1);

    if (text != NULL) {
        text[0] = '.';
        memcpy(text + 1, name, name_bytes);
        *out = ms_bytes_of(text, name_bytes + 1);
    }
    return text != NULL;
}

/* Returns "package.Service" from the method's gRPC path, which is "/package.Service/Method". */
static struct ms_bytes service_of(const struct v3_call *call)
{
    struct ms_bytes path = ms_bytes_of_text(call->grpc_path + 1);

    return ms_bytes_split(&path, '/');
}

static struct ms_bytes method_of(const struct v3_call *call)
{
    return ms_bytes_of_text(strchr(call->grpc_path + 1, '/') + 1);
}

/*
 * Returns true if `call` is the first method of its service. The methods of a service are adjacent
 * in v3_calls.
 */
static bool is_first_of_service(const struct v3_call *call)
{
    return call == v3_calls || !ms_bytes_equal(service_of(call - 1), service_of(call));
}

/*
 * Returns the unqualified name of the service that the method `call` belongs to. Returns an empty
 * string if that service is not in `package`.
 */
static struct ms_bytes service_in(const struct v3_call *call, const char *package)
{
    struct ms_bytes service = service_of(call);

    if (!ms_bytes_skip(&service, package) || !ms_bytes_skip(&service, ".") ||
        memchr(service.data, '.', service.len_bytes) != NULL) {
        return (struct ms_bytes){0};
    }
    return service;
}

/* ---- finding files --------------------------------------------------------------------------- */

const struct v3_file *v3_file_by_name(struct ms_bytes name)
{
    for (size_t i = 0; i < FILE_COUNT; i++) {
        if (ms_bytes_equal_text(name, files[i].name)) {
            return &files[i];
        }
    }
    return NULL;
}

/* Returns the .proto file whose package name is a prefix of `symbol`, or NULL. */
static const struct v3_file *file_of(struct ms_bytes symbol)
{
    for (size_t i = 0; i < FILE_COUNT; i++) {
        struct ms_bytes rest = symbol;

        if (ms_bytes_skip(&rest, files[i].package) && ms_bytes_starts_with(rest, ".")) {
            return &files[i];
        }
    }
    return NULL;
}

static bool names_service_or_method(struct ms_bytes symbol, const struct v3_call *call)
{
    const struct ms_bytes service = service_of(call);
    const struct ms_bytes method = method_of(call);

    if (symbol.len_bytes < service.len_bytes ||
        memcmp(symbol.data, service.data, service.len_bytes) != 0) {
        return false;
    }
    return symbol.len_bytes == service.len_bytes ||
           (symbol.len_bytes == service.len_bytes + 1 + method.len_bytes &&
            symbol.data[service.len_bytes] == '.' &&
            memcmp(symbol.data + service.len_bytes + 1, method.data, method.len_bytes) == 0);
}

const struct v3_file *v3_file_by_symbol(struct ms_bytes symbol)
{
    bool is_known = false;

    for (size_t i = 0; i < V3_CALL_COUNT && !is_known; i++) {
        is_known = names_service_or_method(symbol, &v3_calls[i]);
    }
    for (size_t i = 0; v3_types[i] != NULL && !is_known; i++) {
        is_known = ms_bytes_equal_text(symbol, v3_types[i]->name);
    }
    for (size_t i = 0; v3_enumerations[i] != NULL && !is_known; i++) {
        is_known = ms_bytes_equal_text(symbol, v3_enumerations[i]->name);
    }
    return is_known ? file_of(symbol) : NULL;
}

/* ---- building descriptors (each function returns false if the arena is full) ---- */

static bool describe_enumeration(const struct v3_enumeration *from, struct v3_arena *arena,
                                 struct v3_enum_descriptor *out)
{
    struct v3_enum_value_descriptor *values = v3_arena_alloc(arena, from->count * sizeof(*values));

    if (values == NULL) {
        return false;
    }
    for (uint32_t i = 0; i < from->count; i++) {
        values[i] = (struct v3_enum_value_descriptor){.name = ms_bytes_of_text(from->names[i]),
                                                      .number = i};
    }
    out->value.items = values;
    out->value.count = from->count;
    return true;
}

/* Describes the enums that are declared directly in `scope`, which is a package or a message. */
static bool describe_enumerations(const char *scope, struct v3_arena *arena,
                                  struct v3_enum_descriptor **out, size_t *count)
{
    bool ok = true;

    for (size_t i = 0; v3_enumerations[i] != NULL; i++) {
        *count += name_in(v3_enumerations[i]->name, scope) != NULL;
    }
    *out = v3_arena_alloc(arena, *count * sizeof(**out));
    *count = 0;
    for (size_t i = 0; v3_enumerations[i] != NULL && *out != NULL && ok; i++) {
        const char *name = name_in(v3_enumerations[i]->name, scope);

        if (name != NULL) {
            struct v3_enum_descriptor *enumeration = &(*out)[(*count)++];

            enumeration->name = ms_bytes_of_text(name);
            ok = describe_enumeration(v3_enumerations[i], arena, enumeration);
        }
    }
    return *out != NULL && ok;
}

static bool describe_field(const struct v3_field *from, struct v3_arena *arena,
                           struct v3_field_descriptor *out)
{
    *out = (struct v3_field_descriptor){
        .name = {.data = (const uint8_t *)from->json_name + 1, .len_bytes = from->name_bytes},
        .number = from->number,
        .label = from->is_list ? LABEL_REPEATED : LABEL_OPTIONAL,
        .type = types_of_kinds[from->kind],
        /* A message has at most one oneof, so oneof_index is always 0. */
        .which = from->is_case ? V3_ONE_OF_INDEX : 0,
    };
    switch ((enum v3_kind)from->kind) {
    case V3_SUB:
        return make_type_reference(from->type->name, arena, &out->type_name);
    case V3_ENUM:
        return make_type_reference(from->enumeration->name, arena, &out->type_name);
    default:
        return true;
    }
}

static bool describe_message(const struct v3_type *from, struct v3_arena *arena,
                             struct v3_message_descriptor *out)
{
    struct v3_field_descriptor *fields = v3_arena_alloc(arena, from->field_count * sizeof(*fields));
    bool ok = fields != NULL;

    for (size_t i = 0; i < from->field_count && ok; i++) {
        ok = describe_field(&from->fields[i], arena, &fields[i]);
    }
    out->field.items = fields;
    out->field.count = from->field_count;
    if (ok && from->one_of != NULL) {
        out->oneof_decl.items = v3_arena_alloc(arena, sizeof(*out->oneof_decl.items));
        ok = out->oneof_decl.items != NULL;
        out->oneof_decl.count = ok;
    }
    if (ok && from->one_of != NULL) {
        out->oneof_decl.items[0].name = ms_bytes_of_text(from->one_of);
    }
    return ok &&
           describe_enumerations(from->name, arena, &out->enum_type.items, &out->enum_type.count);
}

static bool describe_messages(const char *package, struct v3_arena *arena,
                              struct v3_file_descriptor *out)
{
    size_t count = 0;
    bool ok = true;

    for (size_t i = 0; v3_types[i] != NULL; i++) {
        count += name_in(v3_types[i]->name, package) != NULL;
    }
    out->message_type.items = v3_arena_alloc(arena, count * sizeof(*out->message_type.items));
    if (out->message_type.items == NULL) {
        return false;
    }
    for (size_t i = 0; v3_types[i] != NULL && ok; i++) {
        const char *name = name_in(v3_types[i]->name, package);

        if (name != NULL) {
            struct v3_message_descriptor *message =
                &out->message_type.items[out->message_type.count++];

            message->name = ms_bytes_of_text(name);
            ok = describe_message(v3_types[i], arena, message);
        }
    }
    return ok;
}

static bool describe_method(const struct v3_call *call, struct v3_arena *arena,
                            struct v3_method_descriptor *out)
{
    out->name = method_of(call);
    out->client_streaming = call->streams == V3_STREAMS_BOTH;
    out->server_streaming = call->streams != V3_STREAMS_NOTHING;
    return make_type_reference(call->request->name, arena, &out->input_type) &&
           make_type_reference(call->response->name, arena, &out->output_type);
}

/*
 * Builds the descriptors of the services in `package`. The methods of each service must be adjacent
 * in v3_calls.
 */
static bool describe_services(const char *package, struct v3_arena *arena,
                              struct v3_file_descriptor *out)
{
    struct v3_list services = {0};
    struct v3_list methods = {0};
    struct v3_service_descriptor *service = NULL;

    for (size_t i = 0; i < V3_CALL_COUNT; i++) {
        const struct v3_call *call = &v3_calls[i];
        const struct ms_bytes name = service_in(call, package);
        struct v3_method_descriptor *method;

        if (name.len_bytes == 0) {
            continue;
        }
        if (is_first_of_service(call)) {
            service = v3_list_add(arena, &services, sizeof(*service));
            methods = (struct v3_list){0};
        }
        method = service != NULL ? v3_list_add(arena, &methods, sizeof(*method)) : NULL;
        if (method == NULL || !describe_method(call, arena, method)) {
            return false;
        }
        service->name = name;
        service->method.items = methods.items;
        service->method.count = methods.count;
    }
    out->service.items = services.items;
    out->service.count = services.count;
    return true;
}

bool v3_file_describe(const struct v3_file *file, struct v3_arena *arena,
                      struct v3_file_descriptor *out)
{
    struct v3_list dependencies = {0};

    *out = (struct v3_file_descriptor){.name = ms_bytes_of_text(file->name),
                                       .package = ms_bytes_of_text(file->package),
                                       .syntax = MS_BYTES_LITERAL("proto3")};
    for (size_t i = 0; file->dependencies[i] != NULL; i++) {
        struct ms_bytes *name = v3_list_add(arena, &dependencies, sizeof(*name));

        if (name == NULL) {
            return false;
        }
        *name = ms_bytes_of_text(file->dependencies[i]);
    }
    out->dependency.items = dependencies.items;
    out->dependency.count = dependencies.count;
    return describe_messages(file->package, arena, out) &&
           describe_enumerations(file->package, arena, &out->enum_type.items,
                                 &out->enum_type.count) &&
           describe_services(file->package, arena, out);
}

bool v3_services_list(struct v3_arena *arena, struct v3_list *services)
{
    for (size_t i = 0; i < V3_CALL_COUNT; i++) {
        if (is_first_of_service(&v3_calls[i])) {
            struct v3_reflected_service *service = v3_list_add(arena, services, sizeof(*service));

            if (service == NULL) {
                return false;
            }
            service->name = service_of(&v3_calls[i]);
        }
    }
    return true;
}
