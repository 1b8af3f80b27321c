/*
 * gRPC server reflection (v1 and v1alpha), which lists the services and returns their file
 * descriptors.
 */
#include "apid/v3/codec/descriptor.h"
#include "apid/v3/services/services.h"
#include "common/v3/proto.h"

/* Maximum number of files in a response: one file and its dependencies. */
#define FILES_MAX 4

/* A reflection response and the storage for each of its oneof cases. */
struct reflected {
    struct v3_reflection_response response;
    struct v3_reflected_files files;
    struct v3_reflected_extensions extensions;
    struct v3_reflected_services services;
    struct v3_reflection_error error;
    struct ms_bytes texts[FILES_MAX]; /* The encoded file descriptors. */
};

static void set_error(struct reflected *reflected, enum v3_code code, const char *text)
{
    reflected->error =
        (struct v3_reflection_error){.error_code = code, .error_message = ms_bytes_of_text(text)};
    reflected->response.which = V3_REFLECTION_ERROR;
    reflected->response.error_response = &reflected->error;
}

/*
 * Adds the protobuf-encoded descriptor of `file` to the response. Returns false if the arena is
 * full.
 */
static bool add_file(const struct v3_file *file, struct v3_arena *arena,
                     struct reflected *reflected)
{
    struct v3_file_descriptor described;
    uint8_t *text;
    size_t capacity;

    if (!v3_file_describe(file, arena, &described)) {
        return false;
    }
    capacity = v3_proto.max_encoded_bytes(&v3_file_descriptor_type, &described);
    text = v3_arena_alloc(arena, capacity);
    if (text == NULL) {
        return false;
    }
    reflected->texts[reflected->files.file_descriptor_proto.count++] = (struct ms_bytes){
        .data = text,
        .len_bytes = v3_proto.encode(&v3_file_descriptor_type, &described, text, capacity)};
    return true;
}

/*
 * Fills in the reflection response with the descriptors of `file` and its dependencies, or with an
 * error if `file` is NULL. Clients accept the files in any order, but do not accept duplicates.
 */
static bool set_files(const struct v3_file *file, struct v3_arena *arena,
                      struct reflected *reflected)
{
    bool ok;

    if (file == NULL) {
        set_error(reflected, V3_NOT_FOUND, "file or symbol not found");
        return true;
    }
    reflected->files.file_descriptor_proto.items = reflected->texts;
    reflected->response.which = V3_REFLECTED_FILES;
    reflected->response.file_descriptor_response = &reflected->files;
    ok = add_file(file, arena, reflected);
    for (size_t i = 0; ok && file->dependencies[i] != NULL; i++) {
        ok = add_file(v3_file_by_name(ms_bytes_of_text(file->dependencies[i])), arena, reflected);
    }
    return ok;
}

static bool set_services(struct v3_arena *arena, struct reflected *reflected)
{
    struct v3_list services = {0};
    const bool ok = v3_services_list(arena, &services);

    reflected->services.service.items = services.items;
    reflected->services.service.count = services.count;
    reflected->response.which = V3_REFLECTED_SERVICES;
    reflected->response.list_services_response = &reflected->services;
    return ok;
}

/*
 * Sets the reflection response to an empty list of extensions, because no message in this API has
 * protobuf extensions.
 */
static void set_extensions(struct ms_bytes type, struct reflected *reflected)
{
    if (v3_file_by_symbol(type) == NULL) {
        set_error(reflected, V3_NOT_FOUND, "type not found");
        return;
    }
    reflected->extensions.base_type_name = type;
    reflected->response.which = V3_REFLECTED_EXTENSIONS;
    reflected->response.all_extension_numbers_response = &reflected->extensions;
}

/* Builds the response to a reflection request. Returns false if the arena is full. */
static bool reflect(struct v3_reflection_request *request, struct v3_arena *arena,
                    struct reflected *reflected)
{
    reflected->response.valid_host = request->host;
    reflected->response.original_request = request;
    switch (request->which) {
    case V3_REFLECT_FILE:
        return set_files(v3_file_by_name(request->file_by_filename), arena, reflected);
    case V3_REFLECT_SYMBOL:
        return set_files(v3_file_by_symbol(request->file_containing_symbol), arena, reflected);
    case V3_REFLECT_SERVICES:
        return set_services(arena, reflected);
    case V3_REFLECT_EXTENSION:
        set_error(reflected, V3_NOT_FOUND, "extension not found");
        return true;
    case V3_REFLECT_EXTENSIONS:
        set_extensions(request->all_extension_numbers_of_type, reflected);
        return true;
    default:
        set_error(reflected, V3_INVALID_ARGUMENT, "unsupported or empty reflection request");
        return true;
    }
}

void v3_reflection_info(struct rpc *rpc)
{
    struct v3_reflection_request request = *(const struct v3_reflection_request *)rpc->request;
    struct reflected reflected = {0};

    /* The response repeats the request, so it can be large. */
    if (reflect(&request, &rpc->arena, &reflected) &&
        http_streams_have_space(rpc->v3->http, v3_proto.max_encoded_bytes(rpc->reply.call->response,
                                                                          &reflected.response))) {
        rpc_respond(rpc, &reflected.response);
    } else {
        rpc_reject(rpc, V3_ERROR_BUSY);
    }
}
