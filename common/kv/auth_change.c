#include "common/kv/auth_change.h"

#include "common/base/utf8.h"
#include "common/kv/tenant.h"

struct ms_key_range ms_auth_change_range(const struct ms_auth_change *change)
{
    return (struct ms_key_range){.key = change->argument.data,
                                 .key_bytes = change->argument.len_bytes,
                                 .end = change->range_end.data,
                                 .end_bytes = change->range_end.len_bytes};
}

/* ---- validation ---- */

static enum ms_result_code check_name(struct ms_bytes name)
{
    if (name.len_bytes > MS_AUTH_NAME_BYTES_MAX || !ms_utf8_is_valid(name.data, name.len_bytes)) {
        return MS_RESULT_INVALID_NAME;
    }
    for (size_t i = 0; i < name.len_bytes; i++) {
        if (name.data[i] < ' ' || name.data[i] == 0x7f) {
            return MS_RESULT_INVALID_NAME;
        }
    }
    return MS_RESULT_OK;
}

static enum ms_result_code require(bool is_valid)
{
    return is_valid ? MS_RESULT_OK : MS_RESULT_INVALID_AUTH_CHANGE;
}

static enum ms_result_code check_permission(const struct ms_auth_change *change)
{
    const struct ms_key_range range = ms_auth_change_range(change);

    if (!ms_key_range_fits(&range)) {
        return MS_RESULT_KEY_TOO_LONG;
    }
    if (change->action == MS_AUTH_REVOKE_PERMISSION) {
        return require(change->access == 0);
    }
    return require(change->access >= MS_AUTH_READ && change->access <= MS_AUTH_READ_WRITE &&
                   range.key_bytes > 0 &&
                   (ms_key_range_is_single(&range) || ms_key_range_is_open(&range) ||
                    ms_bytes_compare(change->argument, change->range_end) < 0));
}

static bool is_valid_tenant(const struct ms_auth_change *change)
{
    struct ms_tenant_settings settings;

    if (change->access != 0 || !ms_tenant_settings_decode(change->range_end, &settings)) {
        return false;
    }
    if (change->action == MS_AUTH_SET_TENANT_DEFAULTS) {
        return change->name.len_bytes == 0 && change->argument.len_bytes == 0 &&
               settings.state == 0;
    }
    return change->name.len_bytes > 0 && !ms_bytes_equal_text(change->name, "root") &&
           ms_tenant_prefix_is_valid(change->argument) && settings.id != 0 && settings.state != 0 &&
           settings.creation == 0;
}

/* Checks all fields except the characters of change->name. */
static enum ms_result_code check_fields(const struct ms_auth_change *change)
{
    const size_t argument_bytes = change->argument.len_bytes;
    const size_t name_bytes = change->name.len_bytes;

    if (change->action == MS_AUTH_GRANT_PERMISSION || change->action == MS_AUTH_REVOKE_PERMISSION) {
        return check_permission(change);
    }
    if (change->action == MS_AUTH_SET_TENANT || change->action == MS_AUTH_SET_TENANT_DEFAULTS) {
        return is_valid_tenant(change) ? MS_RESULT_OK : MS_RESULT_INVALID_TENANT;
    }
    if (change->access != 0 || change->range_end.len_bytes != 0) {
        return MS_RESULT_INVALID_AUTH_CHANGE;
    }
    switch (change->action) {
    case MS_AUTH_ENABLE:
    case MS_AUTH_DISABLE:
    case MS_AUTH_RESET_TENANT_DEFAULTS:
        return require(name_bytes == 0 && argument_bytes == 0);
    case MS_AUTH_ADD_USER:
        return name_bytes == 0 ? MS_RESULT_EMPTY_USER_NAME
                               : require(argument_bytes <= MS_AUTH_HASH_BYTES_MAX);
    case MS_AUTH_CHANGE_PASSWORD:
        return require(argument_bytes <= MS_AUTH_HASH_BYTES_MAX);
    case MS_AUTH_ADD_ROLE:
        return name_bytes == 0 ? MS_RESULT_EMPTY_ROLE_NAME : require(argument_bytes == 0);
    case MS_AUTH_DELETE_USER:
    case MS_AUTH_DELETE_ROLE:
    case MS_AUTH_REMOVE_TENANT:
        return require(argument_bytes == 0);
    case MS_AUTH_GRANT_ROLE:
    case MS_AUTH_REVOKE_ROLE:
        return check_name(change->argument);
    case MS_AUTH_ADD_TOKEN_KEY:
        return require(name_bytes == MS_AUTH_PUBLIC_KEY_BYTES && argument_bytes == 0);
    case MS_AUTH_GRANT_PERMISSION:
    case MS_AUTH_REVOKE_PERMISSION:
    case MS_AUTH_SET_TENANT:
    case MS_AUTH_SET_TENANT_DEFAULTS:
        break;
    }
    return MS_RESULT_INVALID_AUTH_CHANGE;
}

enum ms_result_code ms_auth_change_check(const struct ms_auth_change *change)
{
    const enum ms_result_code code = check_fields(change);

    return code != MS_RESULT_OK || change->action == MS_AUTH_ADD_TOKEN_KEY
               ? code
               : check_name(change->name);
}

/* ---- encoding ---- */

void ms_auth_change_wire(struct ms_wire *wire, struct ms_auth_change *change)
{
    MS_WIRE_U8(wire, &change->action);
    MS_WIRE_U8(wire, &change->access);
    MS_WIRE_U16(wire, &change->name.len_bytes);
    MS_WIRE_U16(wire, &change->range_end.len_bytes);
    MS_WIRE_U16(wire, &change->argument.len_bytes);
    ms_wire_borrow(wire, &change->name.data, &change->name.len_bytes);
    ms_wire_borrow(wire, &change->range_end.data, &change->range_end.len_bytes);
    ms_wire_borrow(wire, &change->argument.data, &change->argument.len_bytes);
    if (wire->is_reader) {
        ms_wire_require(wire, ms_auth_change_check(change) == MS_RESULT_OK);
    }
}

size_t ms_auth_change_encoded_bytes(const struct ms_auth_change *change)
{
    struct ms_wire wire = ms_wire_sizer();

    ms_auth_change_wire(&wire, (struct ms_auth_change *)change);
    return wire.used_bytes;
}

void ms_auth_change_encode(const struct ms_auth_change *change, uint8_t *dst)
{
    struct ms_wire wire = ms_wire_writer(dst, ms_auth_change_encoded_bytes(change));

    ms_auth_change_wire(&wire, (struct ms_auth_change *)change);
}

int ms_auth_change_decode(const uint8_t *data, size_t len_bytes, struct ms_auth_change *out)
{
    struct ms_wire wire = ms_wire_reader(data, len_bytes);
    struct ms_auth_change change = {0};

    ms_auth_change_wire(&wire, &change);
    if (!ms_wire_is_complete(&wire)) {
        return MS_ECORRUPT;
    }
    *out = change;
    return MS_OK;
}
