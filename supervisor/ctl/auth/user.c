/*
 * The `metastorectl user` subcommands.
 */
#include <stdio.h>

#include "supervisor/ctl/auth/commands.h"
#include "supervisor/ctl/auth/private.h"
#include "supervisor/ctl/cli/credentials.h"
#include "supervisor/ctl/client/auth.h"
#include "supervisor/ctl/keys/quote.h"

int ctl_user_add(struct command_context *ctx, struct ms_err *err)
{
    struct credentials new;
    const int rc = credentials_load_new(&new, ctx->arguments->operands[0], ctx->arguments, err);
    const struct ms_bytes name = ms_bytes_of_text(new.user);
    struct v3_user_add_options options = {.no_password =
                                              arguments_has(ctx->arguments, OPTION_NO_PASSWORD)};

    MS_TRY(rc);
    return auth_change(
        ctx, V3_CALL_USER_ADD,
        &(struct v3_auth_user_add_request){.name = ms_bytes_of_text(new.user),
                                           .password = ms_bytes_of_text(new.password),
                                           .options = &options},
        "User % created", &name, err);
}

int ctl_user_passwd(struct command_context *ctx, struct ms_err *err)
{
    struct credentials new;

    MS_TRY(credentials_load_new(&new, ctx->arguments->operands[0], ctx->arguments, err));
    return auth_change(
        ctx, V3_CALL_USER_CHANGE_PASSWORD,
        &(struct v3_auth_user_change_password_request){.name = ms_bytes_of_text(new.user),
                                                       .password = ms_bytes_of_text(new.password)},
        "Password updated", NULL, err);
}

int ctl_user_delete(struct command_context *ctx, struct ms_err *err)
{
    const struct ms_bytes name = ms_bytes_of_text(ctx->arguments->operands[0]);
    const struct v3_auth_user_delete_request request = {.name = name};

    MS_TRY(auth_check_names(ctx, 1, err));
    return auth_change(ctx, V3_CALL_USER_DELETE, &request, "User % deleted", &name, err);
}

/* Returns a new JSON array, or NULL if out of memory. */
static json_t *names_to_json(const struct client_names *names)
{
    json_t *list = json_array();

    for (size_t i = 0; i < names->count; i++) {
        if (json_array_append_new(list, json_string(names->at[i])) != 0) {
            json_decref(list);
            return NULL;
        }
    }
    return list;
}

static void print_user(struct command_context *ctx, const char *name,
                       const struct client_names *roles)
{
    const bool has_details = arguments_has(ctx->arguments, OPTION_DETAIL);

    switch (ctx->output.format) {
    case OUTPUT_JSON:
        output_json(&ctx->output,
                    json_pack("{ss so}", "user", name, "roles", names_to_json(roles)));
        break;
    case OUTPUT_RAW:
        for (size_t i = 0; !has_details && i < roles->count; i++) {
            (void)puts(roles->at[i]);
        }
        break;
    case OUTPUT_TABLE:
        (void)fputs("User: ", stdout);
        (void)quote_print(stdout, ms_bytes_of_text(name));
        (void)fputs(has_details ? "" : "\nRoles:", stdout);
        for (size_t i = 0; !has_details && i < roles->count; i++) {
            (void)putchar(' ');
            (void)quote_print(stdout, ms_bytes_of_text(roles->at[i]));
        }
        (void)putchar('\n');
        break;
    }
}

static int show_roles(struct command_context *ctx, const struct client_names *roles,
                      struct ms_err *err)
{
    for (size_t i = 0; i < roles->count; i++) {
        if (ctx->output.format == OUTPUT_TABLE) {
            (void)putchar('\n');
        }
        MS_TRY(auth_show_role(ctx, roles->at[i], err));
    }
    return MS_OK;
}

int ctl_user_get(struct command_context *ctx, struct ms_err *err)
{
    const char *name = ctx->arguments->operands[0];
    struct client_names roles = {0};
    int rc;

    MS_TRY(auth_check_names(ctx, 1, err));
    MS_TRY_GOTO(out, client_auth_roles_of(&ctx->client, name, &roles, err));
    print_user(ctx, name, &roles);
    if (arguments_has(ctx->arguments, OPTION_DETAIL)) {
        rc = show_roles(ctx, &roles, err);
    }
out:
    client_names_fini(&roles);
    return rc;
}

int ctl_user_list(struct command_context *ctx, struct ms_err *err)
{
    return auth_list(ctx, "user", err);
}

int ctl_user_grant_role(struct command_context *ctx, struct ms_err *err)
{
    char *const *operands = ctx->arguments->operands;
    const struct ms_bytes names[] = {ms_bytes_of_text(operands[1]), ms_bytes_of_text(operands[0])};
    const struct v3_auth_user_grant_role_request request = {.user = ms_bytes_of_text(operands[0]),
                                                            .role = ms_bytes_of_text(operands[1])};

    MS_TRY(auth_check_names(ctx, 2, err));
    return auth_change(ctx, V3_CALL_USER_GRANT_ROLE, &request, "Role % is granted to user %", names,
                       err);
}

int ctl_user_revoke_role(struct command_context *ctx, struct ms_err *err)
{
    char *const *operands = ctx->arguments->operands;
    const struct ms_bytes names[] = {ms_bytes_of_text(operands[1]), ms_bytes_of_text(operands[0])};
    const struct v3_auth_user_revoke_role_request request = {.name = ms_bytes_of_text(operands[0]),
                                                             .role = ms_bytes_of_text(operands[1])};

    MS_TRY(auth_check_names(ctx, 2, err));
    return auth_change(ctx, V3_CALL_USER_REVOKE_ROLE, &request, "Role % is revoked from user %",
                       names, err);
}
