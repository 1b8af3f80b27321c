/*
 * The command `metastorectl tenant import`. It checks all input, and then writes it. Until that is
 * complete, the tenant has the state "importing", which rejects its users and tells another attempt
 * that the keys may be deleted.
 */
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <sys/param.h>
#include <unistd.h>

#include "common/base/base64.h"
#include "common/base/decimal.h"
#include "common/kv/import.h"
#include "common/os/file.h"
#include "supervisor/ctl/copy/input.h"
#include "supervisor/ctl/tenants/commands.h"
#include "supervisor/ctl/tenants/file.h"
#include "supervisor/ctl/tenants/tenant.h"

/* Maximum size of a batch with several keys. This is below the default request limit. */
#define BATCH_BYTES ((size_t)1 << 20)

/* The leases last this long while the keys are written, because nobody can renew them. */
#define HOLD_S 86400

struct import {
    struct command_context *ctx;
    struct tenant_file file;
    int copy_fd; /* The copy of a pipe, or -1. */
    uint64_t line_number;
    uint32_t id; /* The tenant's, in this cluster. */
    uint64_t first_revision;
    uint64_t lines_left; /* Before the first key. */
    struct records pending;
    size_t pending_bytes;
    uint64_t written;
};

static struct ms_auth_change row_at(const struct import *import, size_t position)
{
    const struct ms_bytes encoded = import->file.header.definition->rows.items[position];
    struct ms_auth_change row = {0};

    (void)ms_auth_change_decode(encoded.data, encoded.len_bytes, &row); /* It has been checked. */
    return row;
}

/* ---- checks ---- */

static int check_line(void *ctx, struct ms_bytes line, bool has_newline, struct ms_err *err)
{
    struct import *import = ctx;
    struct ms_err why;

    import->line_number++;
    progress_show_keys(&import->ctx->progress, "checking", import->line_number, 0);
    return line.len_bytes == 0 || tenant_file_add_line(&import->file, line, &why) == MS_OK
               ? MS_OK
               : ms_err_set(err, why.status, 0, "line %" PRIu64 "%s: %s", import->line_number,
                            has_newline ? "" : " is invalid or incomplete", why.text);
}

/* Only the users that an interrupted import has left are replaced. They have no role by now. */
static int check_user(struct client *client, struct ms_bytes name, bool is_repeated,
                      struct ms_err *err)
{
    const int rc = client_invoke(client, CLIENT_IDEMPOTENT, V3_CALL_USER_GET,
                                 &(struct v3_auth_user_get_request){.name = name}, err);
    const struct v3_auth_user_get_response *user = client->response.fields;

    if (rc == MS_OK && (!is_repeated || user->roles.count > 0)) {
        return ms_err_set(err, MS_EINVAL, 0,
                          "the user %.*s exists here; if it is the tenant's, delete it first",
                          (int)name.len_bytes, ms_bytes_chars(name));
    }
    return rc == MS_ENOENT ? MS_OK : rc;
}

static int check_leases(const struct import *import, struct ms_err *err)
{
    struct client *client = &import->ctx->client;
    const struct v3_lease_leases_response *list;

    MS_TRY(client_invoke(client, CLIENT_IDEMPOTENT, V3_CALL_LEASE_LEASES,
                         &(struct v3_lease_leases_request){}, err));
    list = client->response.fields;
    for (size_t i = 0; i < list->leases.count; i++) {
        if (tenant_file_has_lease(&import->file, list->leases.items[i].id)) {
            return ms_err_set(err, MS_EINVAL, 0,
                              "the lease %" PRIx64 " exists here; revoke it, or let it expire",
                              (uint64_t)list->leases.items[i].id);
        }
    }
    return MS_OK;
}

static int check_space(const struct import *import, struct ms_err *err)
{
    struct client *client = &import->ctx->client;
    const uint64_t needed_bytes = MAX(import->file.size_bytes, import->file.tenant->size_bytes);
    const struct v3_status_response *status;
    char needed[MS_DECIMAL_SIZE_BYTES];

    MS_TRY(client_invoke(client, CLIENT_IDEMPOTENT, V3_CALL_STATUS, &(struct v3_status_request){},
                         err));
    status = client->response.fields;
    return status->db_size_quota == 0 ||
                   (uint64_t)status->db_size + needed_bytes < (uint64_t)status->db_size_quota
               ? MS_OK
               : ms_err_set(err, MS_EINVAL, 0, "the cluster has no space for the tenant's %s",
                            ms_decimal_format_size(needed_bytes, needed));
}

/* Removes what an interrupted import has left, and checks that the tenant fits in. */
static int prepare(const struct import *import, struct ms_err *err)
{
    struct client *client = &import->ctx->client;
    const struct ms_bytes name = import->file.tenant->name;
    const struct v3_tenant *old = NULL;
    int rc = tenant_find(client, name, &old, err);
    const bool is_repeated = rc == MS_OK && old->state == V3_TENANT_IMPORTING;

    if (is_repeated) {
        rc = tenant_remove(client, name, true, err);
    }
    MS_TRY(rc == MS_ENOENT ? MS_OK : rc);
    rc = client_invoke(client, CLIENT_IDEMPOTENT, V3_CALL_ROLE_GET,
                       &(struct v3_auth_role_get_request){.role = name}, err);
    if (rc == MS_OK) {
        return ms_err_set(err, MS_EINVAL, 0, "a tenant or role named %.*s exists here",
                          (int)name.len_bytes, ms_bytes_chars(name));
    }
    MS_TRY(rc == MS_ENOENT ? MS_OK : rc);
    for (size_t i = 0; i < import->file.header.definition->rows.count; i++) {
        if (row_at(import, i).action == MS_AUTH_ADD_USER) {
            MS_TRY(check_user(client, row_at(import, i).name, is_repeated, err));
        }
    }
    MS_TRY(check_leases(import, err));
    return check_space(import, err);
}

/* ---- keys and leases ---- */

static int send_batch(const struct import *import, struct v3_import_request request,
                      struct ms_err *err)
{
    const struct ms_standby_position position = {.revision = import->first_revision};
    uint8_t encoded[MS_STANDBY_POSITION_BYTES_MAX];
    struct v3_import_mirror mirror = {
        .action = MS_MIRROR_TENANT,
        .epoch = import->id,
        .position = {encoded, ms_standby_position_encode(&position, encoded)}};

    request.mirror = &mirror;
    return client_invoke(&import->ctx->client, CLIENT_ONCE, V3_CALL_IMPORT_TENANT, &request, err);
}

static int grant_leases(struct import *import, uint32_t hold_s, struct ms_err *err)
{
    const struct tenant_file *file = &import->file;

    for (size_t i = 0; i < file->lease_count; i++) {
        file->leases[i].tenant = import->id;
        file->leases[i].hold_seconds = hold_s;
    }
    for (size_t i = 0; i < file->lease_count; i += MS_IMPORT_ITEMS_MAX) {
        const size_t count = MIN(file->lease_count - i, MS_IMPORT_ITEMS_MAX);

        MS_TRY(send_batch(import, (struct v3_import_request){.leases = {file->leases + i, count}},
                          err));
    }
    return MS_OK;
}

static int flush_keys(struct import *import, struct ms_err *err)
{
    struct v3_key_value kvs[MS_IMPORT_ITEMS_MAX];
    const size_t count = import->pending.count;

    for (size_t i = 0; i < count; i++) {
        const struct record *record = &import->pending.at[i];

        kvs[i] = (struct v3_key_value){.key = record->key,
                                       .value = record->value,
                                       .create_revision = (int64_t)record->create_revision,
                                       .mod_revision = (int64_t)import->first_revision,
                                       .version = (int64_t)record->version,
                                       .lease = (int64_t)record->lease};
    }
    if (count > 0) {
        MS_TRY(send_batch(import, (struct v3_import_request){.kvs = {kvs, count}}, err));
    }
    import->written += count;
    import->pending_bytes = 0;
    records_fini(&import->pending);
    progress_show_keys(&import->ctx->progress, "importing", import->written,
                       import->file.header.keys);
    return MS_OK;
}

static int add_key(struct import *import, const struct record *record, struct ms_err *err)
{
    const size_t size_bytes = MS_IMPORT_KEY_BYTES + record->key.len_bytes + record->value.len_bytes;

    if (import->pending.count == MS_IMPORT_ITEMS_MAX ||
        import->pending_bytes + size_bytes > BATCH_BYTES) {
        MS_TRY(flush_keys(import, err));
    }
    import->pending_bytes += size_bytes;
    return records_add(&import->pending,
                       &(struct v3_key_value){.key = record->key,
                                              .value = record->value,
                                              .create_revision = (int64_t)record->create_revision,
                                              .version = (int64_t)record->version,
                                              .lease = (int64_t)record->lease},
                       false, err);
}

static int write_line(void *ctx, struct ms_bytes text, bool has_newline, struct ms_err *err)
{
    struct import *import = ctx;
    struct record_line line;
    int rc;

    (void)has_newline;
    if (text.len_bytes == 0 || import->lines_left > 0) {
        import->lines_left -= text.len_bytes > 0;
        return MS_OK;
    }
    MS_TRY(record_parse(text, &line, err));
    rc = add_key(import, &line.record, err);
    record_fini(&line.record);
    return rc;
}

/* ---- permissions and users ---- */

static int write_user(struct client *client, struct ms_auth_change user, struct ms_bytes role,
                      struct ms_err *err)
{
    char hash[MS_BASE64_ENCODED_BYTES(MS_AUTH_HASH_BYTES_MAX) + 1];
    struct v3_user_add_options options = {.no_password = user.argument.len_bytes == 0};
    const struct v3_auth_user_add_request request = {
        .name = user.name,
        .options = &options,
        .hashed_password =
            ms_bytes_of(hash, ms_base64_encode(user.argument.data, user.argument.len_bytes, hash))};
    const int rc = client_invoke(client, CLIENT_IDEMPOTENT, V3_CALL_USER_DELETE,
                                 &(struct v3_auth_user_delete_request){.name = user.name}, err);

    MS_TRY(rc == MS_ENOENT ? MS_OK : rc);
    MS_TRY(client_invoke(client, CLIENT_ONCE, V3_CALL_USER_ADD, &request, err));
    return client_invoke(client, CLIENT_IDEMPOTENT, V3_CALL_USER_GRANT_ROLE,
                         &(struct v3_auth_user_grant_role_request){user.name, role}, err);
}

static int write_row(struct client *client, struct ms_auth_change row, struct ms_bytes role,
                     struct ms_err *err)
{
    struct v3_permission permission = {
        .perm_type = (int32_t)row.access - 1, .key = row.argument, .range_end = row.range_end};

    return row.action == MS_AUTH_ADD_USER
               ? write_user(client, row, role, err)
               : client_invoke(client, CLIENT_IDEMPOTENT, V3_CALL_ROLE_GRANT_PERMISSION,
                               &(struct v3_auth_role_grant_permission_request){role, &permission},
                               err);
}

/* ---- the command ---- */

static int add_tenant(struct import *import, struct ms_err *err)
{
    const struct v3_tenant *tenant = import->file.tenant;
    const struct v3_change_tenant_request request = {.action = V3_TENANT_ADD_TENANT,
                                                     .name = tenant->name,
                                                     .prefix = tenant->prefix,
                                                     .quota_bytes = tenant->quota_bytes,
                                                     .quota_keys = tenant->quota_keys,
                                                     .quota_leases = tenant->quota_leases,
                                                     .state = V3_TENANT_IMPORTING,
                                                     .source_revision =
                                                         import->file.header.revision};

    return tenant_change(&import->ctx->client, CLIENT_ONCE, &request, err);
}

static int fill_tenant(struct import *import, int fd, struct ms_err *err)
{
    struct client *client = &import->ctx->client;
    const struct ms_bytes name = import->file.tenant->name;
    const struct v3_tenant *tenant = NULL;

    MS_TRY(tenant_find(client, name, &tenant, err));
    import->id = tenant->id;
    import->first_revision = tenant->first_revision;
    import->lines_left = 1 + import->file.header.leases;
    MS_TRY(grant_leases(import, HOLD_S, err));
    MS_TRY(copy_input_each_line(fd, write_line, import, err));
    MS_TRY(flush_keys(import, err));
    for (size_t i = 0; i < import->file.header.definition->rows.count; i++) {
        MS_TRY(write_row(client, row_at(import, i), name, err));
    }
    return grant_leases(import, 0, err);
}

static int check_all(struct import *import, int fd, struct ms_err *err)
{
    MS_TRY(copy_input_check(fd, check_line, import, &import->copy_fd, err));
    MS_TRY(tenant_file_finish(&import->file, err));
    return prepare(import, err);
}

static int run(struct import *import, int fd, struct ms_err *err)
{
    struct command_context *ctx = import->ctx;
    struct ms_err why;
    struct ms_err ignored;
    int rc = check_all(import, fd, &why);

    if (rc != MS_OK) {
        return ms_err_set(err, rc, 0, "%s (nothing was imported)", why.text);
    }
    MS_TRY(add_tenant(import, err));
    rc = fill_tenant(import, import->copy_fd >= 0 ? import->copy_fd : fd, &why);
    if (rc != MS_OK) {
        return ms_err_set(err, rc, 0, "%s (%s)", why.text,
                          tenant_remove(&ctx->client, import->file.tenant->name, true, &ignored) ==
                                  MS_OK
                              ? "the tenant was removed again"
                              : "the tenant is incomplete; run the import again");
    }
    MS_TRY(tenant_set_state(&ctx->client, import->file.tenant->name, V3_TENANT_ACTIVE, err));
    progress_end(&ctx->progress);
    if (import->file.tenant->state == V3_TENANT_ACTIVE) {
        (void)fputs("warning: the tenant was not suspended for the export, so it may have later "
                    "writes in the source\n",
                    stderr);
    }
    output_fields(&ctx->output, json_pack("{so so}", "imported", message_number(import->written),
                                          "leases", message_number(import->file.lease_count)));
    return MS_OK;
}

int ctl_tenant_import(struct command_context *ctx, struct ms_err *err)
{
    const char *path = ctx->arguments->operands[0];
    const bool is_file = path != NULL && strcmp(path, "-") != 0;
    const int input_fd = is_file ? open(path, O_RDONLY | O_CLOEXEC) : STDIN_FILENO;
    struct import import = {.ctx = ctx, .copy_fd = -1};
    int rc;

    if (input_fd < 0) {
        return ms_err_set(err, MS_EIO, errno, "cannot open %s", path);
    }
    rc = run(&import, input_fd, err);
    ms_file_close(import.copy_fd);
    ms_file_close(is_file ? input_fd : -1);
    records_fini(&import.pending);
    tenant_file_fini(&import.file);
    return rc;
}
