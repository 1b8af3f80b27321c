#include "supervisor/ctl/copy/users.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "common/auth/state.h"
#include "common/file.h"
#include "supervisor/ctl/admin/offline.h"

#define ROOT "root"

/* ---- reading the source ---- */

static int open_temporary_file(int *fd, struct ms_err *err)
{
    const char *directory = getenv("TMPDIR");
    char path[PATH_MAX];

    directory = directory != NULL && directory[0] != '\0' ? directory : "/var/tmp";
    (void)snprintf(path, sizeof(path), "%s/metastore-import-XXXXXX", directory);
    *fd = mkostemp(path, O_CLOEXEC);
    return *fd >= 0 && unlink(path) == 0
               ? MS_OK
               : ms_err_set(err, MS_EIO, errno, "cannot create a file in %s (set TMPDIR)",
                            directory);
}

static void on_helper_progress(void *ctx, const struct ms_offline_response *event)
{
    (void)ctx;
    (void)event;
}

static void on_helper_warning(void *ctx, const struct ms_offline_response *event)
{
    const struct copy_users *users = ctx;

    users->warn(users->ctx, event->text);
}

/* Replaces the snapshot in a file with the changes that create its users and roles. */
static int extract_changes(struct copy_users *users, int fd, struct ms_err *err)
{
    const struct offline_events events = {on_helper_progress, on_helper_warning, users, -1};
    struct ms_offline_request request;
    struct ms_offline_response done;
    struct offline helper;
    int rc = offline_start(&helper, err);

    if (rc == MS_OK) {
        memset(&request, 0, sizeof(request));
        request.work = MS_OFFLINE_EXTRACT_USERS;
        rc = offline_run(&helper, &request, fd, &events, &done, err);
        offline_stop(&helper);
    }
    return rc;
}

static int read_changes(struct copy_users *users, struct buffer *changes, struct ms_err *err)
{
    bool is_at_end = false;
    struct ms_err why;
    int fd = -1;
    int rc = open_temporary_file(&fd, &why);

    if (rc == MS_OK) {
        rc = copy_source_save_snapshot(users->source, fd, users->on_download, users->ctx, &why);
    }
    if (rc == MS_OK) {
        rc = extract_changes(users, fd, &why);
    }
    if (rc == MS_OK && lseek(fd, 0, SEEK_SET) != 0) {
        rc = ms_err_set(&why, MS_EIO, errno, "cannot read the temporary file");
    }
    while (rc == MS_OK && !is_at_end) {
        rc = buffer_read(changes, fd, &is_at_end, &why);
    }
    ms_file_close(fd);
    return rc == MS_OK ? MS_OK
                       : ms_err_set(err, rc, 0,
                                    "cannot read the users from a snapshot of the "
                                    "source: %s",
                                    why.text);
}

/* ---- writing the target ---- */

/* Removals are skipped if their object is already gone. */
static int remove_one(struct copy_users *users, enum v3_call_id method, json_t *request,
                      struct ms_err *err)
{
    const int rc = client_call(users->target, CLIENT_ONCE, method, request, NULL, err);

    return rc == MS_ENOENT ? MS_OK : rc;
}

static int note_copied(json_t *names, const char *name, struct ms_err *err)
{
    return json_object_set_new(names, name, json_true()) == 0
               ? MS_OK
               : ms_err_set(err, MS_ENOMEM, 0, "out of memory");
}

static void warn_kept(const struct copy_users *users, const char *kind, const char *name,
                      const char *reason)
{
    char text[MS_ERR_TEXT_BYTES];

    (void)snprintf(text, sizeof(text), "the %s \"%s\" is not copied, because %s", kind, name,
                   reason);
    users->warn(users->ctx, text);
}

/* The names that were copied before the current pass over the source's users and roles. */
struct pass {
    struct copy_users *users;
    json_t *old_users;
    json_t *old_roles;
};

static int revoke_permissions(struct copy_users *users, const char *name, struct ms_err *err)
{
    json_t *role = NULL;
    int rc = client_call(users->target, CLIENT_IDEMPOTENT, V3_CALL_ROLE_GET,
                         json_pack("{ss}", "role", name), &role, err);
    const json_t *permissions = json_object_get(role, "perm");

    for (size_t i = 0; rc == MS_OK && i < json_array_size(permissions); i++) {
        json_t *request = json_incref(json_array_get(permissions, i));

        rc = remove_one(users, V3_CALL_ROLE_REVOKE_PERMISSION,
                        message_with(request, "role", json_string(name)), err);
    }
    json_decref(role);
    return rc;
}

/* Creates a role without permissions, or removes the permissions of an existing role. */
static int add_role(const struct pass *pass, const char *name, struct ms_err *err)
{
    struct copy_users *users = pass->users;
    int rc = client_call(users->target, CLIENT_ONCE, V3_CALL_ROLE_ADD,
                         json_pack("{ss}", "name", name), NULL, err);

    if (rc == MS_EEXIST && strcmp(name, ROOT) == 0) {
        return MS_OK;
    }
    if (rc == MS_EEXIST && !users->may_replace && json_object_get(pass->old_roles, name) == NULL) {
        warn_kept(users, "role", name, "the target has it already; use --replace to overwrite it");
        return MS_OK;
    }
    rc = rc == MS_EEXIST ? revoke_permissions(users, name, err) : rc;
    return rc == MS_OK ? note_copied(users->role_names, name, err) : rc;
}

static bool has_root_role(const json_t *roles)
{
    for (size_t i = 0; i < json_array_size(roles); i++) {
        if (strcmp(json_string_value(json_array_get(roles, i)), ROOT) == 0) {
            return true;
        }
    }
    return false;
}

/* Gives an existing user the password in `request`, and removes the user's roles. */
static int reset_user(const struct pass *pass, const char *name, json_t *request,
                      struct ms_err *err)
{
    struct copy_users *users = pass->users;
    const bool is_copy = json_object_get(pass->old_users, name) != NULL;
    json_t *user = NULL;
    int rc = client_call(users->target, CLIENT_IDEMPOTENT, V3_CALL_USER_GET,
                         json_pack("{ss}", "name", name), &user, err);
    json_t *roles = json_object_get(user, "roles");

    if (rc == MS_OK && !is_copy && users->target_has_auth && has_root_role(roles)) {
        warn_kept(users, "user", name, "it is an administrator of the target");
    } else if (rc == MS_OK && !is_copy && !users->may_replace) {
        warn_kept(users, "user", name, "the target has it already; use --replace to overwrite it");
    } else if (rc == MS_OK) {
        rc = client_call(users->target, CLIENT_ONCE, V3_CALL_USER_CHANGE_PASSWORD,
                         json_incref(request), NULL, err);
        for (size_t i = 0; rc == MS_OK && i < json_array_size(roles); i++) {
            rc = remove_one(users, V3_CALL_USER_REVOKE_ROLE,
                            json_pack("{ss sO}", "name", name, "role", json_array_get(roles, i)),
                            err);
        }
        rc = rc == MS_OK ? note_copied(users->user_names, name, err) : rc;
    }
    json_decref(user);
    return rc;
}

static int add_user(const struct pass *pass, const char *name, struct bytes hash,
                    struct ms_err *err)
{
    json_t *request = json_pack("{ss so s{sb}}", "name", name, "hashedPassword",
                                message_bytes(hash), "options", "no_password", hash.len_bytes == 0);
    int rc = client_call(pass->users->target, CLIENT_ONCE, V3_CALL_USER_ADD, json_incref(request),
                         NULL, err);

    if (rc == MS_OK) {
        rc = note_copied(pass->users->user_names, name, err);
    } else if (rc == MS_EEXIST) {
        rc = reset_user(pass, name, request, err);
    }
    json_decref(request);
    return rc;
}

static struct v3_span span_of(struct ms_auth_bytes bytes)
{
    return (struct v3_span){bytes.data, bytes.len_bytes};
}

static int grant_permission(struct copy_users *users, const struct ms_auth_change *change,
                            struct ms_err *err)
{
    static const int32_t types[] = {[MS_AUTH_READ] = V3_PERMISSION_READ,
                                    [MS_AUTH_WRITE] = V3_PERMISSION_WRITE,
                                    [MS_AUTH_READ_WRITE] = V3_PERMISSION_READWRITE};
    struct v3_permission permission = {.perm_type = types[change->access],
                                       .key = span_of(change->argument),
                                       .range_end = span_of(change->range_end)};
    const struct v3_auth_role_grant_permission_request request = {.name = span_of(change->name),
                                                                  .perm = &permission};

    return client_invoke(users->target, CLIENT_IDEMPOTENT, V3_CALL_ROLE_GRANT_PERMISSION, &request,
                         err);
}

static int write_change(const struct pass *pass, const struct ms_auth_change *change,
                        struct ms_err *err)
{
    struct copy_users *users = pass->users;
    const struct v3_auth_user_grant_role_request grant = {span_of(change->name),
                                                          span_of(change->argument)};
    char name[MS_AUTH_NAME_BYTES_MAX + 1];

    (void)snprintf(name, sizeof(name), "%.*s", (int)change->name.len_bytes,
                   bytes_of_span(span_of(change->name)).data);
    users->source_has_auth |= change->action == MS_AUTH_ENABLE;
    if (change->action == MS_AUTH_ADD_ROLE) {
        return add_role(pass, name, err);
    }
    if (change->action == MS_AUTH_ADD_USER) {
        return add_user(pass, name, bytes_of_span(span_of(change->argument)), err);
    }
    if (change->action == MS_AUTH_GRANT_PERMISSION &&
        json_object_get(users->role_names, name) != NULL) {
        return grant_permission(users, change, err);
    }
    return change->action == MS_AUTH_GRANT_ROLE && json_object_get(users->user_names, name) != NULL
               ? client_invoke(users->target, CLIENT_IDEMPOTENT, V3_CALL_USER_GRANT_ROLE, &grant,
                               err)
               : MS_OK;
}

/* Deletes the users and roles that an earlier pass copied, and that the source no longer has. */
static int delete_removed(const struct pass *pass, struct ms_err *err)
{
    struct copy_users *users = pass->users;
    const char *name;
    json_t *unused;
    int rc = MS_OK;

    json_object_foreach(pass->old_users, name, unused)
    {
        if (rc == MS_OK && json_object_get(users->user_names, name) == NULL) {
            rc = remove_one(users, V3_CALL_USER_DELETE, json_pack("{ss}", "name", name), err);
        }
    }
    json_object_foreach(pass->old_roles, name, unused)
    {
        if (rc == MS_OK && json_object_get(users->role_names, name) == NULL &&
            strcmp(name, ROOT) != 0) {
            rc = remove_one(users, V3_CALL_ROLE_DELETE, json_pack("{ss}", "role", name), err);
        }
    }
    return rc;
}

static int write_changes(struct copy_users *users, struct buffer changes, struct ms_err *err)
{
    const struct pass pass = {users, users->user_names, users->role_names};
    json_t *status = NULL;
    struct bytes encoded;
    int rc = client_call(users->target, CLIENT_IDEMPOTENT, V3_CALL_AUTH_STATUS, json_object(),
                         &status, err);

    users->target_has_auth = message_is(status, "enabled");
    users->source_has_auth = false;
    users->user_names = json_object();
    users->role_names = json_object();
    for (uint64_t done = 0; rc == MS_OK && buffer_take_frame(&changes, &encoded); done++) {
        struct ms_auth_change change;

        rc = ms_auth_change_decode((const uint8_t *)encoded.data, encoded.len_bytes, &change) ==
                     MS_OK
                 ? write_change(&pass, &change, err)
                 : ms_err_set(err, MS_EPROTO, 0, "the storage subprocess sent an invalid user");
        rc = rc == MS_OK ? users->on_write(users->ctx, done, 0, err) : rc;
    }
    rc = rc == MS_OK ? delete_removed(&pass, err) : rc;
    if (rc != MS_OK) {
        /* Another pass may follow. If this fails, that pass warns about the forgotten names. */
        (void)json_object_update(users->user_names, pass.old_users);
        (void)json_object_update(users->role_names, pass.old_roles);
    }
    json_decref(pass.old_users);
    json_decref(pass.old_roles);
    json_decref(status);
    return rc;
}

/* ---- the whole copy ---- */

int copy_users_sync(struct copy_users *users, struct ms_err *err)
{
    struct buffer changes = {.limit_bytes = 2 * MS_AUTH_STATE_BYTES_MAX};
    uint64_t revision = 0;
    bool has_any = false;
    int rc;

    if (users->is_denied) {
        return MS_OK;
    }
    rc = copy_source_has_users(users->source, &has_any, err);
    if (rc == MS_EPERM) {
        users->is_denied = true;
        users->warn(users->ctx, "users and roles are not copied, and authentication is not enabled "
                                "in the target, because the source's user lacks the root role");
        return MS_OK;
    }
    if (rc == MS_OK && has_any) {
        rc = copy_source_auth_revision(users->source, &revision, err);
    }
    if (rc != MS_OK || (revision != 0 && revision == users->auth_revision)) {
        return rc;
    }
    rc = has_any ? read_changes(users, &changes, err) : MS_OK;
    if (rc == MS_OK && bytes_compare(buffer_peek(&changes), buffer_peek(&users->changes)) != 0) {
        rc = write_changes(users, changes, err);
    }
    if (rc != MS_OK) {
        buffer_fini(&changes);
        return rc;
    }
    buffer_fini(&users->changes);
    users->changes = changes;
    users->auth_revision = revision;
    return MS_OK;
}

int copy_users_enable(const struct copy_users *users, struct ms_err *err)
{
    return users->source_has_auth && !users->target_has_auth
               ? client_call(users->target, CLIENT_ONCE, V3_CALL_AUTH_ENABLE, json_object(), NULL,
                             err)
               : MS_OK;
}

void copy_users_fini(struct copy_users *users)
{
    buffer_fini(&users->changes);
    json_decref(users->user_names);
    json_decref(users->role_names);
}
