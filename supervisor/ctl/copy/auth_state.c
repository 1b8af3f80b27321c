#include "supervisor/ctl/copy/auth_state.h"

#include <ctype.h>
#include <stdio.h>
#include <string.h>

#include "common/kv/tenant.h"
#include "common/os/file.h"
#include "supervisor/ctl/client/auth.h"
#include "supervisor/ctl/client/buffer.h"

/* ---- reading ---- */

/* Leaves out what metastore cannot store. A download reports that. */
static int add(struct ms_auth *auth, struct ms_auth_change change, struct ms_err *err)
{
    enum ms_result_code code = ms_auth_change_check(&change);

    return code != MS_RESULT_OK ||
                   ms_auth_apply(auth, &change, 1, &ms_auth_no_records, &code) == MS_OK
               ? MS_OK
               : ms_err_set(err, MS_ENOMEM, 0, "out of memory");
}

static int list_role(struct client *client, struct ms_bytes name, struct ms_auth *out,
                     struct ms_err *err)
{
    struct ms_auth_change change = {MS_AUTH_ADD_ROLE, .name = name};
    const struct v3_auth_role_get_request request = {.role = name};
    const struct v3_auth_role_get_response *role;

    MS_TRY(client_invoke(client, CLIENT_IDEMPOTENT, V3_CALL_ROLE_GET, &request, err));
    role = client->response.fields;
    MS_TRY(add(out, change, err));
    change.action = MS_AUTH_GRANT_PERMISSION;
    /* The root role allows everything, and the API shows that instead of what is stored. */
    for (size_t i = 0; !ms_bytes_equal_text(name, "root") && i < role->perm.count; i++) {
        change.access = MS_AUTH_READ + (unsigned)role->perm.items[i].perm_type;
        change.argument = role->perm.items[i].key;
        change.range_end = role->perm.items[i].range_end;
        MS_TRY(add(out, change, err));
    }
    return MS_OK;
}

static int list_user(struct client *client, struct ms_bytes name, struct ms_auth *out,
                     struct ms_err *err)
{
    struct ms_auth_change change = {MS_AUTH_ADD_USER, .name = name,
                                    .argument = ms_bytes_of_text("unknown")};
    const struct v3_auth_user_get_response *user;

    MS_TRY(client_invoke(client, CLIENT_IDEMPOTENT, V3_CALL_USER_GET,
                         &(struct v3_auth_user_get_request){.name = name}, err));
    user = client->response.fields;
    MS_TRY(add(out, change, err));
    change.action = MS_AUTH_GRANT_ROLE;
    for (size_t i = 0; i < user->roles.count; i++) {
        change.argument = user->roles.items[i];
        MS_TRY(add(out, change, err));
    }
    return MS_OK;
}

static int list_all(struct client *client, bool is_user, struct ms_auth *out, struct ms_err *err)
{
    struct client_names names;
    int rc;

    MS_TRY_GOTO(out, client_auth_list(client, is_user, &names, err));
    for (size_t i = 0; i < names.count; i++) {
        rc = (is_user ? list_user : list_role)(client, ms_bytes_of_text(names.at[i]), out, err);
        /* A name that is not found has just been deleted. */
        MS_TRY_GOTO(out, rc == MS_ENOENT ? MS_OK : rc);
    }
out:
    client_names_fini(&names);
    return rc;
}

/* Visits the rows of the tenants and of their defaults. etcd and release 0.4.0 have none. */
static int visit_tenants(struct client *client, copy_auth_fn *visit, void *ctx, struct ms_err *err)
{
    const int rc = client_invoke(client, CLIENT_IDEMPOTENT, V3_CALL_TENANTS,
                                 &(struct v3_tenants_request){.with_rows = true}, err);
    const struct v3_tenants_response *response = client->response.fields;

    if (rc != MS_OK) {
        return rc == MS_EVERSION ? MS_OK : rc;
    }
    for (size_t i = 0; i < response->rows.count; i++) {
        const struct ms_bytes row = response->rows.items[i];
        struct ms_auth_change change;

        if (ms_auth_change_decode(row.data, row.len_bytes, &change) != MS_OK) {
            return ms_err_set(err, MS_EPROTO, 0, "the server sent an invalid tenant");
        }
        MS_TRY(visit(ctx, &change, err));
    }
    return MS_OK;
}

static int add_row(void *ctx, const struct ms_auth_change *change, struct ms_err *err)
{
    return add(ctx, *change, err);
}

static int match_jump(void *ctx, const struct ms_auth_change *change, struct ms_err *err)
{
    struct ms_tenant_settings *wanted = ctx;
    struct ms_tenant_settings found;

    (void)err;
    if (ms_tenant_settings_decode(change->range_end, &found) &&
        found.jumped_from == wanted->jumped_from && found.first_revision > found.jumped_from) {
        *wanted = found;
    }
    return MS_OK;
}

int copy_auth_find_jump(struct client *client, uint64_t revision, uint64_t *out, struct ms_err *err)
{
    struct ms_tenant_settings wanted = {.jumped_from = revision};
    const int rc = visit_tenants(client, match_jump, &wanted, err);

    *out = wanted.first_revision;
    return rc;
}

int copy_auth_list(struct client *client, struct ms_auth *out, struct ms_err *err)
{
    uint64_t revision;
    bool is_enabled = false;

    ms_auth_fini(out);
    ms_auth_init(out);
    MS_TRY(copy_source_auth_state(&(struct copy_source){.client = client}, &revision, &is_enabled,
                                  err));
    MS_TRY(list_all(client, false, out, err));
    MS_TRY(list_all(client, true, out, err));
    MS_TRY(is_enabled ? add(out, (struct ms_auth_change){.action = MS_AUTH_ENABLE}, err) : MS_OK);
    return visit_tenants(client, add_row, out, err);
}

int copy_auth_download(const struct copy_source *source, struct copy_activity *activity,
                       struct ms_auth *out, bool *is_exact, struct ms_err *err)
{
    struct buffer changes = {.limit_bytes = 2 * MS_AUTH_STATE_BYTES_MAX};
    struct copy_extract extract = {.fd = -1};
    struct ms_bytes encoded;
    size_t count = 0;
    int rc;

    ms_auth_fini(out);
    ms_auth_init(out);
    MS_TRY_GOTO(out, copy_source_count_names(source, &count, err));
    if (count > 0) {
        MS_TRY_GOTO(
            out, copy_source_extract(source, MS_OFFLINE_EXTRACT_USERS, 0, activity, &extract, err));
    }
    for (bool is_at_end = count == 0; !is_at_end;) {
        MS_TRY_GOTO(out, buffer_read(&changes, extract.fd, &is_at_end, err));
    }
    while (buffer_take_frame(&changes, &encoded)) {
        struct ms_auth_change change;

        if (ms_auth_change_decode(encoded.data, encoded.len_bytes, &change) != MS_OK) {
            rc = ms_err_set(err, MS_EPROTO, 0, "the storage subprocess sent an invalid user");
            goto out;
        }
        MS_TRY_GOTO(out, add(out, change, err));
    }
    if (!source->is_etcd) {
        rc = visit_tenants(source->client, add_row, out, err);
    }
out:
    *is_exact = !extract.has_warned;
    ms_file_close(extract.fd);
    buffer_fini(&changes);
    return rc;
}

/* ---- differences ---- */

/* Each kind of row depends only on the kinds before it. */
static const struct {
    enum ms_auth_action add;
    enum ms_auth_action remove;
} kinds[] = {{MS_AUTH_ADD_ROLE, MS_AUTH_DELETE_ROLE},
             {MS_AUTH_GRANT_PERMISSION, MS_AUTH_REVOKE_PERMISSION},
             {MS_AUTH_ADD_USER, MS_AUTH_DELETE_USER},
             {MS_AUTH_GRANT_ROLE, MS_AUTH_REVOKE_ROLE},
             {MS_AUTH_ENABLE, MS_AUTH_DISABLE},
             {MS_AUTH_SET_TENANT, MS_AUTH_REMOVE_TENANT},
             {MS_AUTH_SET_TENANT_DEFAULTS, MS_AUTH_RESET_TENANT_DEFAULTS}};

#define KIND_COUNT (sizeof(kinds) / sizeof(kinds[0]))

static uint32_t tenant_id_of(const struct ms_auth_change *row)
{
    struct ms_tenant_settings settings;

    return ms_tenant_settings_decode(row->range_end, &settings) ? settings.id : 0;
}

static bool is_same_object(const struct ms_auth_change *a, const struct ms_auth_change *b)
{
    return a->action == MS_AUTH_ADD_USER ||
           (ms_bytes_equal(a->argument, b->argument) &&
            (a->action >= MS_AUTH_SET_TENANT ? tenant_id_of(a) == tenant_id_of(b)
                                             : ms_bytes_equal(a->range_end, b->range_end)));
}

/* Finds the row for the same object as `row`, whatever its password, access or settings are. */
static const struct ms_auth_change *find(const struct ms_auth *auth,
                                         const struct ms_auth_change *row)
{
    const struct ms_auth_rows rows = ms_auth_named(auth, row->action, row->name);

    for (size_t i = 0; i < rows.count; i++) {
        const struct ms_auth_change *found = &rows.items[i]->value;

        if (is_same_object(found, row)) {
            /* cppcheck-suppress returnDanglingLifetime ; the row belongs to `auth` */
            return found;
        }
    }
    return NULL;
}

/* The root role can be granted without existing, but deleting it revokes it. */
static bool is_revoked_with_role(const struct ms_auth *from, const struct ms_auth *to,
                                 const struct ms_auth_change *row)
{
    return row->action == MS_AUTH_GRANT_ROLE &&
           ms_auth_find(from, MS_AUTH_ADD_ROLE, row->argument) != NULL &&
           ms_auth_find(to, MS_AUTH_ADD_ROLE, row->argument) == NULL;
}

int copy_auth_diff(const struct ms_auth *from, const struct ms_auth *to, copy_auth_fn *visit,
                   void *ctx, struct ms_err *err)
{
    for (size_t kind = KIND_COUNT; kind-- > 0;) {
        const struct ms_auth_rows rows = ms_auth_all(from, kinds[kind].add);

        for (size_t i = 0; i < rows.count; i++) {
            const struct ms_auth_change *row = &rows.items[i]->value;
            struct ms_auth_change removal = {kinds[kind].remove, .name = row->name};

            if (row->action != MS_AUTH_ADD_USER && row->action < MS_AUTH_SET_TENANT) {
                removal.argument = row->argument;
                removal.range_end = row->range_end;
            }
            if (find(to, row) == NULL) {
                MS_TRY(visit(ctx, &removal, err));
            }
        }
    }
    for (size_t kind = 0; kind < KIND_COUNT; kind++) {
        const struct ms_auth_rows rows = ms_auth_all(to, kinds[kind].add);

        for (size_t i = 0; i < rows.count; i++) {
            struct ms_auth_change row = rows.items[i]->value;
            const struct ms_auth_change *old = find(from, &row);

            if (old == NULL || old->access != row.access ||
                !ms_bytes_equal(old->range_end, row.range_end) ||
                is_revoked_with_role(from, to, &row)) {
                MS_TRY(visit(ctx, &row, err));
            } else if (!ms_bytes_equal(old->argument, row.argument)) {
                row.action = MS_AUTH_CHANGE_PASSWORD;
                MS_TRY(visit(ctx, &row, err));
            }
        }
    }
    return MS_OK;
}

/* An attacker may have chosen the word, and an operator will paste it into a shell. */
static void print_word(struct ms_bytes word)
{
    (void)fputs(word.len_bytes > 0 ? " " : "", stderr);
    for (size_t i = 0; i < word.len_bytes; i++) {
        const uint8_t byte = word.data[i];

        (void)fprintf(stderr,
                      isalnum(byte) || (byte != 0 && strchr("-_./:@", byte) != NULL) ? "%c"
                                                                                     : "$'\\x%02x'",
                      byte);
    }
}

void copy_auth_print(const struct ms_auth_change *change)
{
    static const char *const commands[MS_AUTH_ACTION_MAX + 1] = {
        [MS_AUTH_ENABLE] = "auth enable",
        [MS_AUTH_DISABLE] = "auth disable",
        [MS_AUTH_ADD_USER] = "user add",
        [MS_AUTH_DELETE_USER] = "user delete",
        [MS_AUTH_CHANGE_PASSWORD] = "user passwd",
        [MS_AUTH_GRANT_ROLE] = "user grant-role",
        [MS_AUTH_REVOKE_ROLE] = "user revoke-role",
        [MS_AUTH_ADD_ROLE] = "role add",
        [MS_AUTH_DELETE_ROLE] = "role delete",
        [MS_AUTH_GRANT_PERMISSION] = "role grant-permission",
        [MS_AUTH_REVOKE_PERMISSION] = "role revoke-permission"};
    static const char *const accesses[] = {"", " read", " write", " readwrite"};
    const struct ms_bytes zero = {(const uint8_t *)"", 1};
    const bool is_open = ms_bytes_equal(change->range_end, zero);

    if (change->action >= MS_AUTH_SET_TENANT) {
        (void)fputs("# etcd has no tenants\n", stderr);
        return;
    }
    (void)fprintf(stderr, "%s%s%s", commands[change->action], is_open ? " --from-key" : "",
                  change->name.len_bytes > 0 ? " --" : "");
    print_word(change->name);
    (void)fputs(accesses[change->access], stderr);
    if (change->action != MS_AUTH_ADD_USER && change->action != MS_AUTH_CHANGE_PASSWORD) {
        print_word(change->argument);
    }
    if (!is_open) {
        print_word(change->range_end);
    }
    (void)fputc('\n', stderr);
}
