/*
 * Builds the auth state by applying the changes that an administrator would make: roles first, then
 * users, and finally the change that enables authentication.
 */
#include "storaged/etcd/read_auth.h"

#include <sys/param.h>

#include "common/auth/password.h"
#include "common/base/ascii.h"
#include "common/base/be.h"
#include "common/base/queue.h"
#include "storaged/etcd/schema.h"

/* Size of a buffer for the part of a name that messages show. */
#define LABEL_BYTES 65

struct reading {
    struct etcd_auth *auth;
    const struct etcd_read_events *events;
    bool is_enabled;
    const char *kind;        /* "user" or "role", for messages */
    char label[LABEL_BYTES]; /* printable name of the current user or role */
};

static struct ms_bytes auth_bytes(struct ms_bytes bytes)
{
    return (struct ms_bytes){bytes.data, bytes.len_bytes};
}

static void begin_item(struct reading *reading, const char *kind, struct ms_bytes name)
{
    reading->kind = kind;
    (void)ms_ascii_copy(reading->label, sizeof(reading->label), name, '?');
}

static int malformed(const struct reading *reading, struct ms_err *err)
{
    return ms_err_set(err, MS_ECORRUPT, 0, "the record of the %s \"%s\" is malformed",
                      reading->kind, reading->label);
}

static int apply(const struct reading *reading, const struct ms_auth_change *change,
                 struct ms_err *err)
{
    enum ms_result_code code = ms_auth_change_check(change);

    if (code == MS_RESULT_OK &&
        ms_auth_apply(&reading->auth->state, change, 1, &ms_auth_no_records, &code) != MS_OK) {
        return ms_err_set(err, MS_ENOMEM, 0, "out of memory");
    }
    if (code == MS_RESULT_INVALID_NAME || code == MS_RESULT_KEY_TOO_LONG) {
        return ms_err_set(err, MS_EINVAL, 0,
                          "the %s \"%s\" cannot be converted, because a name must be printable "
                          "UTF-8 of at most %d bytes and a permission's key may have at most %d "
                          "bytes; change or delete the %s in etcd and save a new snapshot",
                          reading->kind, reading->label, MS_AUTH_NAME_BYTES_MAX, MS_KEY_BYTES_MAX,
                          reading->kind);
    }
    if (code == MS_RESULT_AUTH_FULL) {
        return ms_err_set(err, MS_EINVAL, 0,
                          "the users and roles exceed the limit of %zu MiB; delete unused ones in "
                          "etcd and save a new snapshot",
                          MS_AUTH_STATE_BYTES_MAX >> 20);
    }
    return code == MS_RESULT_OK ? MS_OK : malformed(reading, err);
}

/* ---- roles ---- */

/* Returns the access that the role already has to exactly the range of `grant`. */
static unsigned granted_access(const struct ms_auth *state, const struct ms_auth_change *grant)
{
    const struct ms_auth_rows rows = ms_auth_named(state, MS_AUTH_GRANT_PERMISSION, grant->name);

    /*
     * Search backward. etcd sorts a role's permissions by key, so any permission with the same key
     * is among the last ones added.
     */
    for (size_t i = rows.count; i > 0; i--) {
        const struct ms_auth_change *row = &rows.items[i - 1]->value;
        const int order = ms_bytes_compare(row->argument, grant->argument);

        if (order < 0) {
            break;
        }
        if (order == 0 && ms_bytes_equal(row->range_end, grant->range_end)) {
            return row->access;
        }
    }
    return 0;
}

static int add_permission(struct reading *reading, struct ms_bytes role, struct ms_bytes message,
                          struct ms_err *err)
{
    static const unsigned access[] = {[ETCD_PERMISSION_READ] = MS_AUTH_READ,
                                      [ETCD_PERMISSION_WRITE] = MS_AUTH_WRITE,
                                      [ETCD_PERMISSION_READWRITE] = MS_AUTH_READ_WRITE};
    struct v3_proto_field fields[ETCD_PERMISSION_RANGE_END + 1];
    struct ms_auth_change grant = {.action = MS_AUTH_GRANT_PERMISSION, .name = auth_bytes(role)};

    if (!v3_proto_read_fields(message, fields, ETCD_PERMISSION_RANGE_END + 1)) {
        return malformed(reading, err);
    }
    grant.argument = auth_bytes(fields[ETCD_PERMISSION_KEY].bytes);
    grant.range_end = auth_bytes(fields[ETCD_PERMISSION_RANGE_END].bytes);
    /*
     * Old versions of etcd accept a range that starts at the empty key. Start such a range at "\0"
     * instead, which is the lowest valid key.
     */
    if (grant.argument.len_bytes == 0 && grant.range_end.len_bytes > 0) {
        grant.argument = (struct ms_bytes){(const uint8_t *)"", 1};
    }
    if (fields[ETCD_PERMISSION_TYPE].integer <= ETCD_PERMISSION_READWRITE) {
        grant.access = access[fields[ETCD_PERMISSION_TYPE].integer];
    }
    if (ms_auth_change_check(&grant) == MS_RESULT_INVALID_AUTH_CHANGE) {
        etcd_warn(reading->events,
                  "a permission of the role \"%s\" is not converted, because it grants access to "
                  "no key",
                  reading->label);
        return MS_OK;
    }
    /* etcd can store several permissions for one range, and then grants all of them. */
    grant.access |= granted_access(&reading->auth->state, &grant);
    return apply(reading, &grant, err);
}

static int on_role(void *ctx, struct ms_bytes name, struct ms_bytes message, struct ms_err *err)
{
    const struct ms_auth_change add = {.action = MS_AUTH_ADD_ROLE, .name = auth_bytes(name)};
    struct reading *reading = ctx;
    struct v3_proto_field field;

    begin_item(reading, "role", name);
    MS_TRY(apply(reading, &add, err));
    while (v3_proto_next_field(&message, &field)) {
        if (field.number == ETCD_ROLE_PERMISSIONS) {
            MS_TRY(add_permission(reading, name, field.bytes, err));
        }
    }
    return message.len_bytes > 0 ? malformed(reading, err) : MS_OK;
}

/* ---- users ---- */

static int add_user(struct reading *reading, struct ms_bytes name, struct ms_bytes message,
                    struct ms_err *err)
{
    struct ms_auth_change add = {.action = MS_AUTH_ADD_USER, .name = auth_bytes(name)};
    struct v3_proto_field options[ETCD_USER_OPTIONS_NO_PASSWORD + 1];
    struct v3_proto_field fields[ETCD_USER_OPTIONS + 1];

    if (!v3_proto_read_fields(message, fields, ETCD_USER_OPTIONS + 1) ||
        !v3_proto_read_fields(fields[ETCD_USER_OPTIONS].bytes, options,
                              ETCD_USER_OPTIONS_NO_PASSWORD + 1)) {
        return malformed(reading, err);
    }
    if (options[ETCD_USER_OPTIONS_NO_PASSWORD].integer == 0) {
        add.argument = auth_bytes(fields[ETCD_USER_PASSWORD].bytes);
    }
    if (add.argument.len_bytes > 0 && !ms_password_hash_is_supported(add.argument)) {
        etcd_warn(reading->events,
                  "the user \"%s\" cannot log in with a password, because the password's hash is "
                  "unknown or too slow to verify; set a new password for the user",
                  reading->label);
        add.argument.len_bytes = 0;
    }
    return apply(reading, &add, err);
}

static int grant_role(struct reading *reading, struct ms_bytes user, struct ms_bytes role,
                      struct ms_err *err)
{
    const struct ms_auth_change grant = {
        .action = MS_AUTH_GRANT_ROLE, .name = auth_bytes(user), .argument = auth_bytes(role)};

    if (!ms_bytes_equal(grant.argument, MS_AUTH_ROOT) &&
        ms_auth_find(&reading->auth->state, MS_AUTH_ADD_ROLE, grant.argument) == NULL) {
        etcd_warn(reading->events,
                  "a role of the user \"%s\" is not converted, because the role does not exist",
                  reading->label);
        return MS_OK;
    }
    return apply(reading, &grant, err);
}

static int on_user(void *ctx, struct ms_bytes name, struct ms_bytes message, struct ms_err *err)
{
    struct reading *reading = ctx;
    struct v3_proto_field field;

    begin_item(reading, "user", name);
    MS_TRY(add_user(reading, name, message, err));
    while (v3_proto_next_field(&message, &field)) {
        if (field.number == ETCD_USER_ROLES) {
            MS_TRY(grant_role(reading, name, field.bytes, err));
        }
    }
    return MS_OK;
}

/* ---- the whole state ---- */

static int on_setting(void *ctx, struct ms_bytes name, struct ms_bytes value, struct ms_err *err)
{
    struct reading *reading = ctx;

    if (ms_bytes_equal_text(name, ETCD_AUTH_ENABLED)) {
        if (value.len_bytes != 1 || value.data[0] > 1) {
            return ms_err_set(err, MS_ECORRUPT, 0, "the record " ETCD_AUTH_ENABLED " is malformed");
        }
        reading->is_enabled = value.data[0] == 1;
    } else if (ms_bytes_equal_text(name, ETCD_AUTH_REVISION)) {
        if (value.len_bytes != sizeof(uint64_t)) {
            return ms_err_set(err, MS_ECORRUPT, 0,
                              "the record " ETCD_AUTH_REVISION " is malformed");
        }
        reading->auth->revision = ms_be_get_u64(value.data);
    }
    return MS_OK;
}

int etcd_auth_read(const struct bolt_reader *bolt, const struct etcd_read_events *events,
                   struct etcd_auth *auth, struct ms_err *err)
{
    static const struct ms_auth_change enable = {.action = MS_AUTH_ENABLE};
    struct reading reading = {.auth = auth, .events = events};

    ms_auth_init(&auth->state);
    MS_TRY(bolt_reader_scan(bolt, ETCD_BUCKET_AUTH, false, on_setting, &reading, err));
    MS_TRY(bolt_reader_scan(bolt, ETCD_BUCKET_ROLES, false, on_role, &reading, err));
    MS_TRY(bolt_reader_scan(bolt, ETCD_BUCKET_USERS, false, on_user, &reading, err));
    if (!reading.is_enabled) {
        return MS_OK;
    }
    if (!ms_auth_has_role(&auth->state, MS_AUTH_ROOT, MS_AUTH_ROOT)) {
        return ms_err_set(
            err, MS_ECORRUPT, 0,
            "authentication is enabled, but there is no user root with the role root");
    }
    return apply(&reading, &enable, err);
}

static int export_record(const struct engine_sink *sink, uint32_t id, const uint8_t *value,
                         size_t value_bytes, struct ms_err *err)
{
    uint8_t name[MS_AUTH_RECORD_NAME_BYTES];
    struct ms_wire wire = ms_wire_writer(name, sizeof(name));

    ms_auth_wire_record_name(&wire, &id);
    return sink->record(sink->ctx, name, sizeof(name), value, value_bytes, err);
}

int etcd_auth_export(const struct etcd_auth *auth, raft_index index, const struct engine_sink *sink,
                     struct ms_err *err)
{
    const struct ms_auth *state = &auth->state;
    const struct ms_auth exported = {.index = index,
                                     .revision =
                                         auth->revision != 0 ? auth->revision : state->revision,
                                     .next_id = state->next_id};
    uint8_t header[MS_AUTH_HEADER_BYTES];

    if (state->count == 0 && auth->revision <= state->revision) {
        return MS_OK;
    }
    ms_auth_encode_header(&exported, header);
    MS_TRY(export_record(sink, MS_AUTH_HEADER_ID, header, sizeof(header), err));
    for (uint32_t id = MS_AUTH_HEADER_ID + 1; id < state->next_id; id++) {
        const struct ms_id_node *node = ms_hash_table_find_id(&state->by_id, id);

        if (node != NULL) {
            const struct ms_auth_row *row = MS_CONTAINER_OF(node, struct ms_auth_row, node);

            MS_TRY(export_record(sink, id, row->encoded, row->encoded_bytes, err));
        }
    }
    return MS_OK;
}
