/*
 * The `metastorectl auth` subcommands, and the helpers for the `user` and `role` subcommands.
 */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/auth/ensured.h"
#include "common/auth/password.h"
#include "common/base/clock.h"
#include "common/base/text.h"
#include "common/base/utf8.h"
#include "supervisor/ctl/admin/commands.h"
#include "supervisor/ctl/auth/commands.h"
#include "supervisor/ctl/auth/private.h"
#include "supervisor/ctl/client/auth.h"
#include "supervisor/ctl/client/message.h"
#include "supervisor/ctl/keys/quote.h"
#include "supervisor/ctl/offline/password_link.h"

#define ROOT "root"

#define TAG_POLL_MS 100

int auth_check_names(const struct command_context *ctx, size_t count, struct ms_err *err)
{
    for (size_t i = 0; i < count; i++) {
        const struct ms_bytes name = ms_bytes_of_text(ctx->arguments->operands[i]);

        if (name.len_bytes == 0 || !ms_utf8_is_valid(name.data, name.len_bytes)) {
            return ms_err_set(
                err, MS_EUSAGE, 0,
                "the name of a user or role must be UTF-8 text and must not be empty");
        }
    }
    return MS_OK;
}

int auth_report(struct command_context *ctx, const char *sentence, const struct ms_bytes *names,
                struct ms_err *err)
{
    char *text = NULL;
    size_t text_bytes;
    FILE *out = open_memstream(&text, &text_bytes);

    for (const char *at = sentence; out != NULL && *at != '\0'; at++) {
        if (*at == '%') {
            (void)quote_print(out, *names++);
        } else {
            (void)fputc(*at, out);
        }
    }
    if (out == NULL || fclose(out) != 0) {
        free(text);
        return ms_err_set(
            err, MS_ENOMEM, 0,
            "the change was applied, but there is not enough memory to print the confirmation");
    }
    if (ctx->output.format == OUTPUT_JSON) {
        output_json(&ctx->output, json_pack("{ss}", "result", text));
    } else {
        (void)puts(text);
    }
    free(text);
    return MS_OK;
}

int auth_change(struct command_context *ctx, enum v3_call_id method, const void *request,
                const char *sentence, const struct ms_bytes *names, struct ms_err *err)
{
    MS_TRY(client_invoke(&ctx->client, CLIENT_ONCE, method, request, err));
    return auth_report(ctx, sentence, names, err);
}

int auth_list(struct command_context *ctx, const char *kind, struct ms_err *err)
{
    struct client_names names;
    const int rc = client_auth_list(&ctx->client, strcmp(kind, "user") == 0, &names, err);

    for (size_t i = 0; i < names.count; i++) {
        const struct ms_bytes name = ms_bytes_of_text(names.at[i]);

        switch (ctx->output.format) {
        case OUTPUT_JSON:
            output_json(&ctx->output, json_pack("{ss}", kind, names.at[i]));
            break;
        case OUTPUT_RAW:
            (void)puts(names.at[i]);
            break;
        case OUTPUT_TABLE:
            (void)quote_print(stdout, name);
            (void)putchar('\n');
            break;
        }
    }
    client_names_fini(&names);
    return rc;
}

static int grant_root_role(struct client *client, struct ms_err *err)
{
    const struct v3_auth_role_add_request add = {.name = MS_BYTES_LITERAL(ROOT)};
    const struct v3_auth_user_grant_role_request grant = {.user = add.name, .role = add.name};
    const int rc = client_invoke(client, CLIENT_IDEMPOTENT, V3_CALL_ROLE_ADD, &add, err);

    if (rc != MS_OK && rc != MS_EEXIST) {
        return rc;
    }
    return client_invoke(client, CLIENT_IDEMPOTENT, V3_CALL_USER_GRANT_ROLE, &grant, err);
}

static int enable(struct command_context *ctx, struct ms_err *err)
{
    return auth_change(ctx, V3_CALL_AUTH_ENABLE, &(struct v3_auth_enable_request){},
                       "Authentication Enabled", NULL, err);
}

int ctl_auth_enable(struct command_context *ctx, struct ms_err *err)
{
    const int rc = enable(ctx, err);

    if (rc == MS_EINVAL && err->reason == V3_ERROR_NO_ROOT_USER) {
        return ms_err_set(err, rc, 0,
                          "root user does not exist; create it with 'metastorectl user add root'");
    }
    if (rc == MS_EINVAL && err->reason == V3_ERROR_NO_ROOT_ROLE) {
        MS_TRY(grant_root_role(&ctx->client, err));
        return enable(ctx, err);
    }
    return rc;
}

/* A file that can be read in two ways logs in with either, but must not choose a new password. */
static int check_new_password(const struct client_options *login, struct ms_err *err)
{
    const struct ms_bytes password = ms_bytes_of_text(login->password);

    return login->other_password != NULL && ms_text_trim(password).len_bytes < password.len_bytes
               ? ms_err_set(
                     err, MS_EUSAGE, 0,
                     "the new password starts or ends with white space; remove that from the file")
               : MS_OK;
}

/* Logs in, unless authentication is disabled. A wrong password is not an error. */
static int try_password(struct client *client, bool *is_accepted, struct ms_err *err)
{
    const struct v3_member_list_request request = {.linearizable = true};
    const struct ms_instant due = ms_clock_add_ms(ms_clock_now(), client->options.timeout_ms);

    for (;;) {
        const int rc = client_invoke(client, CLIENT_IDEMPOTENT, V3_CALL_MEMBER_LIST, &request, err);

        *is_accepted = rc == MS_OK;
        if (rc == MS_OK || err->reason != V3_ERROR_WRONG_PASSWORD) {
            return rc;
        }
        /* A member that has just joined or been restored gets its tag a moment later. */
        if (grpc_connection(client->channel)->is_introduced || client_has_passed(due)) {
            return MS_OK;
        }
        MS_TRY(client_pause(client, ms_clock_add_ms(ms_clock_now(), TAG_POLL_MS), err));
    }
}

static int make_record(const struct client *client, const char *password, struct ms_ensured *out,
                       struct ms_err *err)
{
    out->cluster_id = client->known.cluster_id;
    return ms_password_digest(ms_bytes_of_text(password), out->cluster_id, &out->digest) == MS_OK
               ? MS_OK
               : ms_err_set(err, MS_ENOMEM, 0, "out of memory while hashing the password");
}

/*
 * Makes the client's password that of root, if the cluster rejects it. The node at the admin socket
 * checks that it is of that cluster, and keeps a password that has replaced this one.
 */
static int ensure_password(struct command_context *ctx, bool *is_accepted, struct ms_err *err)
{
    const struct identity *server = &ctx->client.known;
    struct ms_ensured record;

    MS_TRY(try_password(&ctx->client, is_accepted, err));
    if (*is_accepted) {
        return MS_OK;
    }
    if (identity_tag_of(server, server->member_id) == 0) {
        return ms_err_set(err, MS_EPERM, 0,
                          "%s rejects the password, and does not identify itself; run "
                          "\"metastorectl auth reset-root\" on one of its members",
                          ctx->client.endpoints[ctx->client.current]);
    }
    MS_TRY(check_new_password(&ctx->client.options, err));
    MS_TRY(make_record(&ctx->client, ctx->client.options.password, &record, err));
    MS_TRY(ctl_admin_set_root_password(ctx->arguments, ctx->client.options.password, server,
                                       record.digest, err));
    return try_password(&ctx->client, is_accepted, err);
}

/* Replaces the record with the key `old`, which may be empty. */
static int write_record(struct client *client, struct ms_bytes old, struct ms_bytes key,
                        struct ms_err *err)
{
    struct v3_permission permission = {.key = key};
    const struct v3_auth_role_grant_permission_request grant = {.name = MS_BYTES_LITERAL(ROOT),
                                                                .perm = &permission};
    const struct v3_auth_role_revoke_permission_request revoke = {.role = grant.name, .key = old};
    int rc = old.len_bytes > 0 ? client_invoke(client, CLIENT_IDEMPOTENT,
                                               V3_CALL_ROLE_REVOKE_PERMISSION, &revoke, err)
                               : grant_root_role(client, err);

    /* Another node may be doing the same. */
    if (rc == MS_OK || err->reason == V3_ERROR_PERMISSION_NOT_GRANTED) {
        rc = client_invoke(client, CLIENT_IDEMPOTENT, V3_CALL_ROLE_GRANT_PERMISSION, &grant, err);
    }
    /* Otherwise a pod would stay out of the Service through which the alarm is cleared. */
    if (rc == MS_EINVAL && err->reason == V3_ERROR_CORRUPT) {
        (void)fprintf(stderr, "warning: cannot record the password: %s\n", err->text);
        return MS_OK;
    }
    return rc;
}

/* Records a password as the ensured one (common/auth/ensured.h), unless it is that. */
static int record_password(struct client *client, const char *password, struct ms_err *err)
{
    const struct v3_cluster_status_response *status;
    struct message response = {0};
    struct ms_ensured record;
    char buffer[MS_ENSURED_KEY_BYTES];
    struct ms_bytes key;
    int rc;

    MS_TRY(make_record(client, password, &record, err));
    key = ms_ensured_key(record, buffer);
    MS_TRY_GOTO(out, client_read(client, V3_CALL_CLUSTER_STATUS,
                                 &(struct v3_cluster_status_request){}, &response, err));
    status = response.fields;
    /* Only its mirror may change a standby's roles. */
    if (status->node != NULL && status->node->standby == NULL &&
        !ms_bytes_equal(status->ensured_key, key)) {
        rc = write_record(client, status->ensured_key, key, err);
    }
out:
    message_fini(&response);
    return rc;
}

/* Sets the password before authentication is enabled, so that an older one never gets access. */
static int ensure_root_exists(struct client *client, struct ms_err *err)
{
    const struct v3_auth_user_add_request add = {
        .name = MS_BYTES_LITERAL(ROOT), .password = ms_bytes_of_text(client->options.password)};
    const struct v3_auth_user_change_password_request change = {.name = add.name,
                                                                .password = add.password};
    const int rc = client_invoke(client, CLIENT_IDEMPOTENT, V3_CALL_USER_ADD, &add, err);

    return rc == MS_EEXIST ? client_invoke(client, CLIENT_IDEMPOTENT, V3_CALL_USER_CHANGE_PASSWORD,
                                           &change, err)
                           : rc;
}

/* Tells the next node that starts in node_dir to wait for authentication. */
static int link_password(struct command_context *ctx, const char *node_dir, struct ms_err *err)
{
    const char *password_file = ctx->arguments->text[OPTION_PASSWORD_FILE];
    const struct ms_bytes name = ms_bytes_of_text(node_dir);

    if (password_file == NULL || password_file[0] != '/') {
        return ms_err_set(err, MS_EUSAGE, 0,
                          "--node-dir requires an absolute path in --password-file");
    }
    MS_TRY(password_link_create(node_dir, password_file, err));
    return auth_report(ctx,
                       "From its next start, the node with --node-dir % waits for authentication",
                       &name, err);
}

int ctl_auth_ensure(struct command_context *ctx, struct ms_err *err)
{
    const struct client_options *login = &ctx->client.options;
    const char *node_dir = ctx->arguments->text[OPTION_NODE_DIR];
    const char *password = login->password; /* A login can replace it with other_password. */
    struct v3_auth_status_response status;
    bool is_accepted;

    if (login->user == NULL || strcmp(login->user, ROOT) != 0 || login->password[0] == '\0') {
        return ms_err_set(err, MS_EUSAGE, 0,
                          "auth ensure requires --user root, and a password that is not empty");
    }
    if (node_dir != NULL) {
        return link_password(ctx, node_dir, err);
    }
    /* A token can need a write. If nothing is missing, the command must succeed without one. */
    ctx->client.sends_password = true;
    MS_TRY(ensure_password(ctx, &is_accepted, err));
    if (!is_accepted) {
        return MS_OK;
    }
    MS_TRY(client_auth_status(&ctx->client, &status, err));
    if (!status.enabled) {
        MS_TRY(check_new_password(login, err));
        MS_TRY(ensure_root_exists(&ctx->client, err));
        MS_TRY(ctl_auth_enable(ctx, err));
    }
    /* The first check proved nothing if authentication was still disabled. */
    MS_TRY(ensure_password(ctx, &is_accepted, err));
    /* A server that lists no members in its identity does not read the record either. */
    return is_accepted && ctx->client.known.member_count > 0
               ? record_password(&ctx->client, password, err)
               : MS_OK;
}

int ctl_auth_disable(struct command_context *ctx, struct ms_err *err)
{
    return auth_change(ctx, V3_CALL_AUTH_DISABLE, &(struct v3_auth_disable_request){},
                       "Authentication Disabled", NULL, err);
}

int ctl_auth_status(struct command_context *ctx, struct ms_err *err)
{
    struct v3_auth_status_response status;
    const char *state;

    MS_TRY(client_auth_status(&ctx->client, &status, err));
    state = status.enabled ? "true" : "false";
    switch (ctx->output.format) {
    case OUTPUT_JSON:
        output_json(&ctx->output, json_pack("{sb so}", "enabled", status.enabled, "auth_revision",
                                            message_number(status.auth_revision)));
        break;
    case OUTPUT_RAW:
        (void)puts(state);
        break;
    case OUTPUT_TABLE:
        (void)printf("Authentication Status: %s\nAuthRevision: %" PRIu64 "\n", state,
                     status.auth_revision);
        break;
    }
    return MS_OK;
}
