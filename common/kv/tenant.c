#include "common/kv/tenant.h"

#include "common/kv/auth_change.h"

static void wire_quota(struct ms_wire *wire, struct ms_tenant_amounts *quota)
{
    MS_WIRE_U64(wire, &quota->bytes);
    MS_WIRE_U64(wire, &quota->keys);
    MS_WIRE_U64(wire, &quota->leases);
    ms_wire_require(wire, quota->bytes <= MS_TENANT_NUMBER_MAX &&
                              quota->keys <= MS_TENANT_NUMBER_MAX &&
                              quota->leases <= MS_TENANT_NUMBER_MAX);
}

void ms_tenant_settings_wire(struct ms_wire *wire, struct ms_tenant_settings *settings)
{
    MS_WIRE_U16(wire, &settings->id);
    MS_WIRE_U8(wire, &settings->state);
    MS_WIRE_U8(wire, &settings->creation);
    wire_quota(wire, &settings->quota);
    MS_WIRE_U64(wire, &settings->jumped_from);
    MS_WIRE_U64(wire, &settings->first_revision);
    ms_wire_require(wire, settings->id <= MS_TENANTS_MAX &&
                              settings->state <= MS_TENANT_IMPORTING &&
                              settings->creation <= MS_TENANT_AUTOMATIC &&
                              settings->jumped_from <= settings->first_revision);
}

bool ms_tenant_settings_decode(struct ms_bytes encoded, struct ms_tenant_settings *out)
{
    struct ms_wire wire = ms_wire_reader(encoded.data, encoded.len_bytes);

    *out = (struct ms_tenant_settings){0};
    ms_tenant_settings_wire(&wire, out);
    return ms_wire_is_complete(&wire);
}

static void wire_bytes(struct ms_wire *wire, struct ms_bytes *bytes, size_t max_bytes)
{
    MS_WIRE_U32(wire, &bytes->len_bytes);
    ms_wire_require(wire, bytes->len_bytes <= max_bytes);
    ms_wire_borrow(wire, &bytes->data, &bytes->len_bytes);
}

void ms_tenant_request_wire(struct ms_wire *wire, struct ms_tenant_request *request)
{
    MS_WIRE_U8(wire, &request->action);
    MS_WIRE_U8(wire, &request->state);
    MS_WIRE_U8(wire, &request->creation);
    wire_quota(wire, &request->quota);
    MS_WIRE_U64(wire, &request->source_revision);
    wire_bytes(wire, &request->name, MS_AUTH_NAME_BYTES_MAX);
    wire_bytes(wire, &request->prefix, MS_TENANT_PREFIX_BYTES_MAX);
    wire_bytes(wire, &request->user, MS_AUTH_NAME_BYTES_MAX);
    ms_wire_require(wire, request->action >= MS_TENANT_ADD &&
                              request->action <= MS_TENANT_SET_DEFAULTS &&
                              request->state <= MS_TENANT_IMPORTING &&
                              request->creation <= MS_TENANT_AUTOMATIC &&
                              request->source_revision <= MS_TENANT_NUMBER_MAX);
}

bool ms_tenant_request_decode(struct ms_bytes encoded, struct ms_tenant_request *out)
{
    struct ms_wire wire = ms_wire_reader(encoded.data, encoded.len_bytes);

    *out = (struct ms_tenant_request){0};
    ms_tenant_request_wire(&wire, out);
    return ms_wire_is_complete(&wire);
}

bool ms_tenant_prefix_is_valid(struct ms_bytes prefix)
{
    return prefix.len_bytes > 0 && prefix.len_bytes <= MS_TENANT_PREFIX_BYTES_MAX &&
           !ms_bytes_has_prefix(ms_bytes_of_text(MS_TENANT_COMPACT_KEY), prefix);
}
