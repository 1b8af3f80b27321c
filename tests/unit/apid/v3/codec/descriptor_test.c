/*
 * Tests that the generated file descriptors are complete and that all their type references
 * resolve.
 */
#include "apid/v3/codec/descriptor.h"

#include "common/v3/proto.h"
#include "common/v3/schema.h"
#include "tests/unit/common/v3/fixture.h"

static const char *const names[] = {
    "kv.proto",
    "auth.proto",
    "rpc.proto",
    "v3lock.proto",
    "v3election.proto",
    "metastore.proto",
    "grpc/health/v1/health.proto",
    "grpc/reflection/v1/reflection.proto",
    "grpc/reflection/v1alpha/reflection.proto",
};

#define NAME_COUNT (sizeof(names) / sizeof(names[0]))

static struct v3_file_descriptor describe(const struct v3_file *file)
{
    struct v3_file_descriptor described;

    cr_assert(v3_file_describe(file, &arena, &described));
    return described;
}

/*
 * Returns true if a type reference (".package.Name") resolves to `file` itself or to one of its
 * dependencies.
 */
static bool can_find(const struct v3_file *file, struct ms_bytes reference)
{
    const struct v3_file *found;

    cr_assert_eq(reference.data[0], '.');
    found = v3_file_by_symbol(
        (struct ms_bytes){.data = reference.data + 1, .len_bytes = reference.len_bytes - 1});
    for (size_t i = 0; found != file && file->dependencies[i] != NULL; i++) {
        if (v3_file_by_name(ms_bytes_of_text(file->dependencies[i])) == found) {
            return found != NULL;
        }
    }
    return found == file;
}

static size_t check_messages(const struct v3_file *file, const struct v3_file_descriptor *described)
{
    for (size_t i = 0; i < described->message_type.count; i++) {
        const struct v3_message_descriptor *message = &described->message_type.items[i];

        for (size_t k = 0; k < message->field.count; k++) {
            const struct v3_field_descriptor *field = &message->field.items[k];

            cr_assert(field->type_name.len_bytes == 0 || can_find(file, field->type_name), "%.*s",
                      (int)field->type_name.len_bytes, field->type_name.data);
            cr_assert_leq(field->which != 0, message->oneof_decl.count);
        }
    }
    return described->message_type.count;
}

static size_t check_methods(const struct v3_file *file, const struct v3_file_descriptor *described)
{
    size_t count = 0;

    for (size_t i = 0; i < described->service.count; i++) {
        const struct v3_service_descriptor *service = &described->service.items[i];

        for (size_t k = 0; k < service->method.count; k++) {
            cr_assert(can_find(file, service->method.items[k].input_type));
            cr_assert(can_find(file, service->method.items[k].output_type));
        }
        count += service->method.count;
    }
    return count;
}

/*
 * The message types for JSON gateway errors and for descriptors are excluded, because no gRPC
 * method uses them.
 */
Test(v3_descriptor, files_describe_every_call_and_message)
{
    size_t messages = 0;
    size_t calls = 0;
    size_t expected = 0;

    for (size_t i = 0; i < NAME_COUNT; i++) {
        const struct v3_file *file = v3_file_by_name(ms_bytes_of_text(names[i]));
        struct v3_file_descriptor described;

        cr_assert_not_null(file);
        described = describe(file);
        messages += check_messages(file, &described);
        calls += check_methods(file, &described);
    }
    for (size_t i = 0; v3_types[i] != NULL; i++) {
        expected += strncmp(v3_types[i]->name, "google.", 7) != 0 &&
                    strncmp(v3_types[i]->name, "grpc.gateway.", 13) != 0;
    }
    cr_assert_eq(messages, expected);
    cr_assert_eq(calls, V3_CALL_COUNT);
}

Test(v3_descriptor, symbols_resolve_to_files)
{
    static const char *const known[] = {"etcdserverpb.KV", "etcdserverpb.KV.Put",
                                        "etcdserverpb.PutRequest",
                                        "etcdserverpb.RangeRequest.SortOrder"};
    static const char *const unknown[] = {"",
                                          "etcdserverpb",
                                          "etcdserverpb.K",
                                          "etcdserverpb.KV.",
                                          "etcdserverpb.KV.Pu",
                                          "google.protobuf.DescriptorProto"};

    for (size_t i = 0; i < sizeof(known) / sizeof(known[0]); i++) {
        const struct v3_file *file = v3_file_by_symbol(ms_bytes_of_text(known[i]));

        cr_assert_not_null(file, "%s", known[i]);
        cr_assert_str_eq(file->name, "rpc.proto");
    }
    for (size_t i = 0; i < sizeof(unknown) / sizeof(unknown[0]); i++) {
        cr_assert_null(v3_file_by_symbol(ms_bytes_of_text(unknown[i])), "%s", unknown[i]);
    }
}

/*
 * As in protoc's output, the field descriptor has a number, a label, a type and an explicit
 * oneof_index of 0.
 */
Test(v3_descriptor, field_descriptor_matches_protoc)
{
    const struct v3_file_descriptor described =
        describe(v3_file_by_name(MS_BYTES_LITERAL("rpc.proto")));

    for (size_t i = 0; i < described.message_type.count; i++) {
        const struct v3_message_descriptor *message = &described.message_type.items[i];

        if (span_is(message->name, "Compare")) {
            cr_assert(encodes_as(&v3_proto, &v3_field_descriptor_type, &message->field.items[3],
                                 MS_BYTES_LITERAL("\n\x07version\x18\x04\x20\x01\x28\x03\x48\0")));
            cr_assert(span_is(message->oneof_decl.items[0].name, "target_union"));
            cr_assert_eq(message->enum_type.count, 2);
            return;
        }
    }
    cr_assert_fail("message Compare not found");
}
