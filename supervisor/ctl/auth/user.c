/*
 * The `metastorectl user` subcommands.
 */
#include <stdio.h>

#include "supervisor/ctl/auth/commands.h"
#include "supervisor/ctl/auth/private.h"
#include "supervisor/ctl/cli/credentials.h"
#include "supervisor/ctl/client/message.h"
#include "supervisor/ctl/keys/quote.h"

int ctl_user_add(struct command_context *ctx, struct ms_err *err)
{
    struct credentials new;
    const int rc = credentials_load_new(&new, ctx->arguments->operands[0], ctx->arguments, err);
    const struct bytes name = bytes_of(new.user);

    if (rc != MS_OK) {
        return rc;
    }
    return auth_change(ctx, V3_CALL_USER_ADD,
                       json_pack("{ss ss s{sb}}", "name", new.user, "password", new.password,
                                 "options", "no_password",
                                 arguments_has(ctx->arguments, OPTION_NO_PASSWORD)),
                       "User % created", &name, err);
}

int ctl_user_passwd(struct command_context *ctx, struct ms_err *err)
{
    struct credentials new;
    const int rc = credentials_load_new(&new, ctx->arguments->operands[0], ctx->arguments, err);

    if (rc != MS_OK) {
        return rc;
    }
    return auth_change(ctx, V3_CALL_USER_CHANGE_PASSWORD,
                       json_pack("{ss ss}", "name", new.user, "password", new.password),
                       "Password updated", NULL, err);
}

int ctl_user_delete(struct command_context *ctx, struct ms_err *err)
{
    const struct bytes name = bytes_of(ctx->arguments->operands[0]);
    const int rc = auth_check_names(ctx, 1, err);

    if (rc != MS_OK) {
        return rc;
    }
    return auth_change(ctx, V3_CALL_USER_DELETE, json_pack("{ss}", "name", name.data),
                       "User % deleted", &name, err);
}

static void print_user(struct command_context *ctx, const char *name, json_t *roles)
{
    const bool has_details = arguments_has(ctx->arguments, OPTION_DETAIL);

    switch (ctx->output.format) {
    case OUTPUT_JSON:
        output_json(&ctx->output, json_pack("{ss so}", "user", name, "roles",
                                            roles != NULL ? json_incref(roles) : json_array()));
        break;
    case OUTPUT_RAW:
        for (size_t i = 0; !has_details && i < json_array_size(roles); i++) {
            (void)puts(bytes_of(json_string_value(json_array_get(roles, i))).data);
        }
        break;
    case OUTPUT_TABLE:
        (void)fputs("User: ", stdout);
        (void)quote_print(stdout, bytes_of(name));
        (void)fputs(has_details ? "" : "\nRoles:", stdout);
        for (size_t i = 0; !has_details && i < json_array_size(roles); i++) {
            (void)putchar(' ');
            (void)quote_print(stdout, bytes_of(json_string_value(json_array_get(roles, i))));
        }
        (void)putchar('\n');
        break;
    }
}

static int show_roles(struct command_context *ctx, const json_t *roles, struct ms_err *err)
{
    int rc = MS_OK;

    for (size_t i = 0; rc == MS_OK && i < json_array_size(roles); i++) {
        if (ctx->output.format == OUTPUT_TABLE) {
            (void)putchar('\n');
        }
        rc = auth_show_role(ctx, bytes_of(json_string_value(json_array_get(roles, i))).data, err);
    }
    return rc;
}

int ctl_user_get(struct command_context *ctx, struct ms_err *err)
{
    const char *name = ctx->arguments->operands[0];
    json_t *response = NULL;
    int rc = auth_check_names(ctx, 1, err);

    if (rc == MS_OK) {
        rc = client_call(&ctx->client, CLIENT_IDEMPOTENT, V3_CALL_USER_GET,
                         json_pack("{ss}", "name", name), &response, err);
    }
    if (rc == MS_OK) {
        print_user(ctx, name, json_object_get(response, "roles"));
    }
    if (rc == MS_OK && arguments_has(ctx->arguments, OPTION_DETAIL)) {
        rc = show_roles(ctx, json_object_get(response, "roles"), err);
    }
    json_decref(response);
    return rc;
}

int ctl_user_list(struct command_context *ctx, struct ms_err *err)
{
    return auth_list(ctx, "user", err);
}

int ctl_user_grant_role(struct command_context *ctx, struct ms_err *err)
{
    char *const *operands = ctx->arguments->operands;
    const struct bytes names[] = {bytes_of(operands[1]), bytes_of(operands[0])};
    const int rc = auth_check_names(ctx, 2, err);

    if (rc != MS_OK) {
        return rc;
    }
    return auth_change(ctx, V3_CALL_USER_GRANT_ROLE,
                       json_pack("{ss ss}", "user", operands[0], "role", operands[1]),
                       "Role % is granted to user %", names, err);
}

int ctl_user_revoke_role(struct command_context *ctx, struct ms_err *err)
{
    char *const *operands = ctx->arguments->operands;
    const struct bytes names[] = {bytes_of(operands[1]), bytes_of(operands[0])};
    const int rc = auth_check_names(ctx, 2, err);

    if (rc != MS_OK) {
        return rc;
    }
    return auth_change(ctx, V3_CALL_USER_REVOKE_ROLE,
                       json_pack("{ss ss}", "name", operands[0], "role", operands[1]),
                       "Role % is revoked from user %", names, err);
}
