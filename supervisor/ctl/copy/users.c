#include "supervisor/ctl/copy/users.h"

#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/auth/state.h"
#include "common/os/file.h"
#include "supervisor/ctl/client/auth.h"
#include "supervisor/ctl/copy/etcd_http.h"

#define ROOT "root"

/* ---- reading the source ---- */

/* Like copy_source_auth_revision(), but also tries the metrics of etcd 3.4, which is slower. */
static int read_revision(const struct copy_source *source, uint64_t *revision, struct ms_err *err)
{
    bool is_enabled = false;
    struct page now;
    int rc = copy_source_auth_state(source, revision, &is_enabled, err);

    if (rc != MS_OK || *revision != 0) {
        return rc;
    }
    /* A member reports what it has applied, so make it catch up first. */
    rc = copy_source_probe(source, &now, err);
    if (rc == MS_OK) {
        const uint64_t reported = etcd_http_auth_revision(source->client, now.member_id);

        *revision = reported != 0 ? 2 * reported + is_enabled : 0;
    }
    return rc;
}

static int read_changes(struct copy_users *users, struct buffer *changes, struct ms_err *err)
{
    struct ms_offline_response done;
    bool is_at_end = false;
    int fd = -1;
    int rc = copy_source_extract(users->source, MS_OFFLINE_EXTRACT_USERS, 0, users->activity, &done,
                                 &fd, err);

    while (rc == MS_OK && !is_at_end) {
        rc = buffer_read(changes, fd, &is_at_end, err);
    }
    ms_file_close(fd);
    return rc;
}

/* ---- writing the target ---- */

static struct ms_auth_bytes auth_bytes(struct bytes bytes)
{
    return (struct ms_auth_bytes){(const uint8_t *)bytes.data, bytes.len_bytes};
}

static struct ms_auth_change change_of(enum ms_auth_action action, const char *name)
{
    return (struct ms_auth_change){.action = action, .name = auth_bytes(bytes_of(name))};
}

/* Applies a change that removes something. Succeeds if the object is already gone. */
static int remove_one(struct copy_users *users, const struct ms_auth_change *change,
                      struct ms_err *err)
{
    const int rc = copy_sink_write_auth(users->sink, change, err);

    return rc == MS_ENOENT ? MS_OK : rc;
}

static int note_name(json_t *names, const char *name, struct ms_err *err)
{
    return json_object_set_new(names, name, json_true()) == 0
               ? MS_OK
               : ms_err_set(err, MS_ENOMEM, 0, "out of memory");
}

static void warn_kept(const char *kind, const char *name, const char *difference,
                      const char *reason)
{
    (void)fprintf(stderr, "warning: the %s \"%s\" %s, because %s\n", kind, name, difference,
                  reason);
}

/* State of one pass over the source's users and roles. */
struct pass {
    struct copy_users *users;
    json_t *source_users; /* The set of the names of the source's users. */
    json_t *source_roles; /* The set of the names of the source's roles. */
    json_t *grants;       /* The source's grants, as a set of grant_id() strings. */
};

/*
 * Returns a new JSON string that identifies a grant: either a role granted to a user, or a key
 * range granted to a role.
 */
static json_t *grant_id(const struct ms_auth_change *change)
{
    const bool is_role =
        change->action == MS_AUTH_GRANT_ROLE || change->action == MS_AUTH_REVOKE_ROLE;
    json_t *argument = message_bytes(
        (struct bytes){(const char *)change->argument.data, change->argument.len_bytes});
    json_t *end = message_bytes(
        (struct bytes){(const char *)change->range_end.data, change->range_end.len_bytes});
    json_t *id = argument != NULL && end != NULL
                     ? json_sprintf("%d %s %s %.*s", is_role, json_string_value(argument),
                                    json_string_value(end), (int)change->name.len_bytes,
                                    (const char *)change->name.data)
                     : NULL;

    json_decref(argument);
    json_decref(end);
    return id;
}

/*
 * Revokes a role or a permission in the target, unless the source also grants it. A client of the
 * target may be relying on such a grant.
 */
static int revoke_grant(const struct pass *pass, const struct ms_auth_change *change,
                        struct ms_err *err)
{
    json_t *id = grant_id(change);
    const bool is_granted = json_object_get(pass->grants, json_string_value(id)) != NULL;

    json_decref(id);
    return is_granted ? MS_OK : remove_one(pass->users, change, err);
}

static int revoke_permissions(const struct pass *pass, const char *name, struct ms_err *err)
{
    const struct v3_auth_role_get_request request = {.role = v3_text(name)};
    struct message response = {0};
    int rc = client_read(pass->users->sink->client, V3_CALL_ROLE_GET, &request, &response, err);
    const struct v3_auth_role_get_response *role = response.fields;

    for (size_t i = 0; rc == MS_OK && i < role->perm.count; i++) {
        struct ms_auth_change change = change_of(MS_AUTH_REVOKE_PERMISSION, name);

        change.argument = auth_bytes(bytes_of_span(role->perm.items[i].key));
        change.range_end = auth_bytes(bytes_of_span(role->perm.items[i].range_end));
        rc = revoke_grant(pass, &change, err);
    }
    message_fini(&response);
    return rc;
}

/*
 * Creates a role in the target. If the role already exists, revokes the
 * permissions that it does not have in the source.
 */
static int add_role(const struct pass *pass, const char *name, struct ms_err *err)
{
    struct copy_users *users = pass->users;
    const struct ms_auth_change change = change_of(MS_AUTH_ADD_ROLE, name);
    int rc = copy_sink_write_auth(users->sink, &change, err);

    if (rc != MS_EEXIST) {
        return rc;
    }
    /* The root role always allows everything, so it has no permissions to replace. */
    return strcmp(name, ROOT) == 0 ? MS_OK : revoke_permissions(pass, name, err);
}

static bool has_root_role(const struct client_names *roles)
{
    for (size_t i = 0; i < roles->count; i++) {
        if (strcmp(roles->at[i], ROOT) == 0) {
            return true;
        }
    }
    return false;
}

/*
 * Checks whether this command's own access to the target might depend on the root role of the user
 * `name`. If so, returns the reason as text for a warning. Otherwise returns NULL.
 */
static const char *login_reason(const struct pass *pass, const char *name,
                                const struct client_names *roles)
{
    const char *login = pass->users->sink->client->options.user;

    if (!pass->users->target_has_auth || !has_root_role(roles)) {
        return NULL;
    }
    if (login != NULL) {
        return strcmp(name, login) == 0 ? "this command is logged in as that user" : NULL;
    }
    return json_object_get(pass->users->copied_users, name) != NULL
               ? NULL
               : "this command's certificate may name that user; log in with --user instead";
}

static bool is_required_root(const struct copy_users *users, const char *name)
{
    return users->target_has_auth && strcmp(name, ROOT) == 0;
}

/*
 * Sets the password of an existing user in the target, and revokes the roles that the user does not
 * have in the source. To avoid a lockout, the user that this command is logged in as keeps its
 * password and the root role. While authentication is enabled, the user root also keeps the root
 * role.
 */
static int reset_user(const struct pass *pass, const char *name, struct ms_auth_bytes hash,
                      struct ms_err *err)
{
    struct copy_users *users = pass->users;
    struct ms_auth_change change = change_of(MS_AUTH_CHANGE_PASSWORD, name);
    struct client_names roles;
    int rc = client_auth_roles_of(users->sink->client, name, &roles, err);
    const char *reason = login_reason(pass, name, &roles);
    const bool keeps_root = reason != NULL || is_required_root(users, name);
    const bool keeps_password = reason != NULL && users->sink->client->options.user != NULL;

    if (rc == MS_OK && reason != NULL) {
        warn_kept("user", name,
                  keeps_password ? "keeps its password and the root role" : "keeps the root role",
                  reason);
    }
    if (rc == MS_OK && !keeps_password) {
        change.argument = hash;
        rc = copy_sink_write_auth(users->sink, &change, err);
    }
    change.action = MS_AUTH_REVOKE_ROLE;
    for (size_t i = 0; rc == MS_OK && i < roles.count; i++) {
        const char *role = roles.at[i];

        if (!keeps_root || strcmp(role, ROOT) != 0) {
            change.argument = auth_bytes(bytes_of(role));
            rc = revoke_grant(pass, &change, err);
        }
    }
    client_names_fini(&roles);
    return rc == MS_OK && reason == NULL ? note_name(users->copied_users, name, err) : rc;
}

static int add_user(const struct pass *pass, const char *name, const struct ms_auth_change *change,
                    struct ms_err *err)
{
    int rc = copy_sink_write_auth(pass->users->sink, change, err);

    if (rc == MS_EEXIST) {
        return reset_user(pass, name, change->argument, err);
    }
    return rc == MS_OK ? note_name(pass->users->copied_users, name, err) : rc;
}

/*
 * Decodes a change, and copies its user or role name to `name`, which must hold
 * MS_AUTH_NAME_BYTES_MAX + 1 bytes.
 */
static int decode_change(struct bytes encoded, struct ms_auth_change *change, char *name,
                         struct ms_err *err)
{
    if (ms_auth_change_decode((const uint8_t *)encoded.data, encoded.len_bytes, change) != MS_OK) {
        return ms_err_set(err, MS_EPROTO, 0, "the storage subprocess sent an invalid user");
    }
    (void)snprintf(name, MS_AUTH_NAME_BYTES_MAX + 1, "%.*s", (int)change->name.len_bytes,
                   change->name.len_bytes > 0 ? (const char *)change->name.data : "");
    return MS_OK;
}

static int write_change(const struct pass *pass, const struct ms_auth_change *change,
                        const char *name, struct ms_err *err)
{
    struct copy_users *users = pass->users;

    users->source_has_auth |= change->action == MS_AUTH_ENABLE;
    if (change->action == MS_AUTH_ADD_ROLE) {
        return add_role(pass, name, err);
    }
    if (change->action == MS_AUTH_ADD_USER) {
        return add_user(pass, name, change, err);
    }
    return change->action == MS_AUTH_ENABLE ? MS_OK
                                            : copy_sink_write_auth(users->sink, change, err);
}

/* Fills the sets in `pass` with the source's users, roles and grants. */
static int collect_source(const struct pass *pass, struct buffer changes, struct ms_err *err)
{
    char name[MS_AUTH_NAME_BYTES_MAX + 1];
    struct ms_auth_change change;
    struct bytes encoded;
    int rc = MS_OK;

    while (rc == MS_OK && buffer_take_frame(&changes, &encoded)) {
        rc = decode_change(encoded, &change, name, err);
        if (rc != MS_OK) {
            break;
        }
        if (change.action == MS_AUTH_ADD_USER) {
            rc = note_name(pass->source_users, name, err);
        } else if (change.action == MS_AUTH_ADD_ROLE) {
            rc = note_name(pass->source_roles, name, err);
        } else if (change.action == MS_AUTH_GRANT_ROLE ||
                   change.action == MS_AUTH_GRANT_PERMISSION) {
            json_t *id = grant_id(&change);

            rc = note_name(pass->grants, json_string_value(id), err);
            json_decref(id);
        }
    }
    return rc;
}

/* Deletes a user or role that the source does not have, or warns that it stays. */
static int delete_extra(const struct pass *pass, bool is_user, const char *name, struct ms_err *err)
{
    struct copy_users *users = pass->users;
    const char *reason = NULL;
    int rc = MS_OK;

    if (is_required_root(users, name)) {
        reason = "the target's authentication requires it";
    } else if (is_user) {
        struct client_names roles;

        rc = client_auth_roles_of(users->sink->client, name, &roles, err);
        reason = login_reason(pass, name, &roles);
        client_names_fini(&roles);
    }
    if (rc == MS_OK && reason != NULL) {
        warn_kept(is_user ? "user" : "role", name, "is not in the source but stays in the target",
                  reason);
    } else if (rc == MS_OK) {
        const struct ms_auth_change change =
            change_of(is_user ? MS_AUTH_DELETE_USER : MS_AUTH_DELETE_ROLE, name);

        rc = remove_one(users, &change, err);
    }
    return rc == MS_ENOENT ? MS_OK : rc;
}

/*
 * Calls delete_extra() for each user (or role, if is_user is false) that the target has and the
 * source lacks. It asks the target for its full list, so that it also finds those left by an
 * earlier mirror.
 */
static int delete_extras(const struct pass *pass, bool is_user, struct ms_err *err)
{
    const json_t *in_source = is_user ? pass->source_users : pass->source_roles;
    struct client_names names;
    int rc = client_auth_list(pass->users->sink->client, is_user, &names, err);

    for (size_t i = 0; rc == MS_OK && i < names.count; i++) {
        const char *name = names.at[i];

        if (json_object_get(in_source, name) == NULL) {
            rc = delete_extra(pass, is_user, name, err);
        }
    }
    client_names_fini(&names);
    return rc;
}

static int write_changes(struct copy_users *users, struct buffer changes, struct ms_err *err)
{
    const struct pass pass = {.users = users,
                              .source_users = json_object(),
                              .source_roles = json_object(),
                              .grants = json_object()};
    struct v3_auth_status_response status;
    struct bytes encoded;
    int rc = client_auth_status(users->sink->client, &status, err);

    users->target_has_auth = status.enabled;
    users->source_has_auth = false;
    users->copied_users = users->copied_users != NULL ? users->copied_users : json_object();
    rc = rc == MS_OK ? collect_source(&pass, changes, err) : rc;
    /*
     * Delete the extra users and roles before writing the copied ones. In the other order, deleting
     * the root role would revoke it from users that were just copied.
     */
    rc = rc == MS_OK ? delete_extras(&pass, true, err) : rc;
    rc = rc == MS_OK ? delete_extras(&pass, false, err) : rc;
    while (rc == MS_OK && buffer_take_frame(&changes, &encoded)) {
        char name[MS_AUTH_NAME_BYTES_MAX + 1];
        struct ms_auth_change change;

        rc = decode_change(encoded, &change, name, err);
        rc = rc == MS_OK ? write_change(&pass, &change, name, err) : rc;
    }
    if (rc == MS_OK && users->target_has_auth && !users->source_has_auth) {
        (void)fputs(
            "warning: authentication is disabled in the source, but stays enabled in the target, where the user root keeps the root role\n",
            stderr);
    }
    json_decref(pass.source_users);
    json_decref(pass.source_roles);
    json_decref(pass.grants);
    return rc;
}

/* ---- the whole copy ---- */

/* Writes users->changes to the target, unless the target is known to have them already. */
static int update_target(struct copy_users *users, struct ms_err *err)
{
    const struct copy_source target = {.client = users->sink->client};
    uint64_t revision = 0;
    int rc = copy_source_auth_revision(&target, &revision, err);

    if (rc != MS_OK || (users->is_written && revision == users->target_revision)) {
        return rc;
    }
    rc = write_changes(users, users->changes, err);
    if (rc == MS_OK) {
        rc = copy_source_auth_revision(&target, &users->target_revision, err);
    }
    users->is_written = rc == MS_OK;
    return rc;
}

int copy_users_sync(struct copy_users *users, struct ms_err *err)
{
    struct buffer changes = {.limit_bytes = 2 * MS_AUTH_STATE_BYTES_MAX};
    uint64_t revision = 0;
    bool has_any = false;
    int rc = read_revision(users->source, &revision, err);

    rc = rc == MS_OK ? copy_source_has_users(users->source, &has_any, err) : rc;
    if (rc == MS_OK && revision != 0 && revision == users->auth_revision) {
        return update_target(users, err);
    }
    if (rc == MS_OK && has_any) {
        rc = read_changes(users, &changes, err);
    }
    if (rc != MS_OK) {
        buffer_fini(&changes);
        return rc;
    }
    users->is_written &= bytes_compare(buffer_peek(&changes), buffer_peek(&users->changes)) == 0;
    buffer_fini(&users->changes);
    users->changes = changes;
    users->auth_revision = revision;
    return update_target(users, err);
}

bool copy_users_are_outdated(const struct copy_users *users)
{
    uint64_t revision = 0;
    struct ms_err ignored;

    return users->auth_revision != 0 &&
           read_revision(users->source, &revision, &ignored) == MS_OK && revision != 0 &&
           revision != users->auth_revision;
}

int copy_users_enable(struct copy_users *users, struct ms_err *err)
{
    static const struct ms_auth_change enable = {.action = MS_AUTH_ENABLE};
    int rc = MS_OK;

    if (users->source_has_auth && !users->target_has_auth) {
        rc = copy_sink_write_auth(users->sink, &enable, err);
        users->target_has_auth = rc == MS_OK;
    }
    return rc;
}

void copy_users_fini(struct copy_users *users)
{
    buffer_fini(&users->changes);
    json_decref(users->copied_users);
}
