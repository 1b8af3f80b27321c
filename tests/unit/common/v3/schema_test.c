/*
 * Tests that the protobuf descriptors match the message structs, and that request paths resolve to
 * the right gRPC methods.
 */
#include "common/v3/schema.h"

#include <criterion/criterion.h>
#include <string.h>

#include "common/v3/arena.h"

static const struct v3_type *const types[] = {
#define MESSAGE(c_name, name) &v3_##c_name##_type,
#include "common/v3/messages.def"
};

static size_t value_bytes(const struct v3_field *field)
{
    if (field->is_list) {
        return sizeof(struct v3_list);
    }
    switch ((enum v3_kind)field->kind) {
    case V3_BOOL:
        return sizeof(bool);
    case V3_ENUM:
    case V3_UINT32:
        return sizeof(uint32_t);
    case V3_BYTES:
    case V3_STRING:
        return sizeof(struct ms_bytes);
    case V3_INT64:
    case V3_UINT64:
    case V3_SUB:
        break;
    }
    return sizeof(uint64_t);
}

static size_t aligned(size_t offset, size_t size_bytes)
{
    size_t alignment = size_bytes > 8 ? 8 : size_bytes;

    return (offset + alignment - 1) / alignment * alignment;
}

/* Detects a FIELD line in messages.def that names the wrong message type. */
Test(v3_schema, field_offsets_match_the_struct_layout)
{
    for (size_t i = 0; i < sizeof(types) / sizeof(types[0]); i++) {
        size_t end = 0;
        size_t cases_at = SIZE_MAX;
        size_t cases_end = 0;

        cr_assert_lt(types[i]->field_count, 31, "json_read.c tracks fields in a 32-bit set");
        for (size_t k = 0; k < types[i]->field_count; k++) {
            const struct v3_field *field = &types[i]->fields[k];
            size_t size_bytes = value_bytes(field);

            cr_assert(k == 0 || field->number > field[-1].number, "%s", types[i]->name);
            if (field->is_case && cases_at == SIZE_MAX) {
                cr_assert_eq(field->which_offset, aligned(end, sizeof(uint32_t)));
                cases_at = aligned(field->which_offset + sizeof(uint32_t), sizeof(uint64_t));
            }
            if (field->is_case) {
                cr_assert_eq(field->offset, cases_at, "%s", field->json_name);
                cases_end = size_bytes > cases_end ? size_bytes : cases_end;
                end = cases_at + cases_end;
            } else {
                cr_assert_eq(field->offset, aligned(end, size_bytes), "%s of %s", field->json_name,
                             types[i]->name);
                end = field->offset + size_bytes;
            }
        }
        cr_assert(types[i]->struct_bytes >= end && types[i]->struct_bytes < end + 8, "%s",
                  types[i]->name);
    }
}

Test(v3_schema, fields_are_found_by_number_and_by_both_names)
{
    const struct v3_type *type = &v3_watch_response_type;

    cr_assert_eq(v3_field_by_number(type, 11), &type->fields[7]);
    cr_assert_null(v3_field_by_number(type, 0));
    cr_assert_null(v3_field_by_number(type, 8));
    cr_assert_eq(v3_field_by_name(type, MS_BYTES_LITERAL("compact_revision")), &type->fields[4]);
    cr_assert_eq(v3_field_by_name(type, MS_BYTES_LITERAL("compactRevision")), &type->fields[4]);
    cr_assert_null(v3_field_by_name(type, MS_BYTES_LITERAL("compactrevision")));
    cr_assert_null(v3_field_by_name(type, MS_BYTES_LITERAL("compact_revision_")));
    cr_assert_null(v3_field_by_name(type, MS_BYTES_LITERAL("")));
    cr_assert_not_null(v3_field_by_name(&v3_lease_grant_request_type, MS_BYTES_LITERAL("TTL")));
    cr_assert_null(v3_field_by_name(&v3_lease_grant_request_type, MS_BYTES_LITERAL("ttl")));
}

static const struct v3_call *by_json(const char *path)
{
    return v3_call_by_json(ms_bytes_of_text(path));
}

Test(v3_schema, paths_resolve_to_calls)
{
    const char *put = "/etcdserverpb.KV/Put";

    cr_assert_eq(v3_call_by_grpc(ms_bytes_of_text(put)), &v3_calls[V3_CALL_PUT]);
    cr_assert_null(v3_call_by_grpc(ms_bytes_of(put, strlen(put) - 1)));
    cr_assert_eq(by_json("/v3/kv/put"), &v3_calls[V3_CALL_PUT]);
    cr_assert_eq(by_json("/v3beta/kv/put"), &v3_calls[V3_CALL_PUT]);
    cr_assert_eq(by_json("/v3alpha/kv/put"), &v3_calls[V3_CALL_PUT]);
    cr_assert_eq(by_json("/v3/kv/lease/revoke"), &v3_calls[V3_CALL_LEASE_REVOKE]);
    cr_assert_eq(by_json("/v3/lease/revoke"), &v3_calls[V3_CALL_LEASE_REVOKE]);
    cr_assert_null(by_json("/v3/kv/put/"));
    cr_assert_null(by_json("/v3"));
    cr_assert_null(by_json("/v4/kv/put"));
    cr_assert_null(by_json("/kv/put"));
}
