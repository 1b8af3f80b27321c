/*
 * The commands that create, change and remove tenants.
 */
#include <inttypes.h>
#include <stdio.h>

#include "common/base/decimal.h"
#include "common/kv/auth_change.h"
#include "supervisor/ctl/auth/private.h"
#include "supervisor/ctl/tenants/commands.h"
#include "supervisor/ctl/tenants/tenant.h"

#define QUOTAS (OPTION(QUOTA) | OPTION(QUOTA_KEYS) | OPTION(QUOTA_LEASES))

static struct v3_change_tenant_request request_of(const struct arguments *arguments,
                                                  enum v3_tenant_action action)
{
    const char *user = arguments->text[OPTION_TENANT_USER];

    return (struct v3_change_tenant_request){.action = action,
                                             .name = arguments_operand(arguments, 0),
                                             .user = ms_bytes_of_text(user != NULL ? user : ""),
                                             .quota_bytes = arguments->number[OPTION_QUOTA],
                                             .quota_keys = arguments->number[OPTION_QUOTA_KEYS],
                                             .quota_leases =
                                                 arguments->number[OPTION_QUOTA_LEASES]};
}

static int check_names(const struct command_context *ctx, struct ms_err *err)
{
    const char *user = ctx->arguments->text[OPTION_TENANT_USER];

    /* An unset shell variable must not pass for an omitted option. */
    return user != NULL && user[0] == '\0' ? ms_err_set(err, MS_EUSAGE, 0, "--tenant-user is empty")
                                           : auth_check_names(ctx, 1, err);
}

/* Gives the tenant that `request` could not add its quotas and its user. */
static int update(struct command_context *ctx, struct v3_change_tenant_request request,
                  struct ms_err *err)
{
    const struct v3_tenant *tenant = NULL;

    MS_TRY(tenant_find(&ctx->client, request.name, &tenant, err));
    if (!ms_bytes_equal(tenant->prefix, request.prefix)) {
        return ms_err_set(err, MS_EINVAL, 0, "the tenant exists with another prefix");
    }
    request.action = V3_TENANT_SET_TENANT;
    request.prefix = (struct ms_bytes){0};
    MS_TRY(tenant_change(&ctx->client, CLIENT_IDEMPOTENT, &request, err));
    return auth_report(ctx, "Tenant % updated", &request.name, err);
}

static int add(struct command_context *ctx, bool may_exist, struct ms_err *err)
{
    struct v3_change_tenant_request request = request_of(ctx->arguments, V3_TENANT_ADD_TENANT);
    const char *prefix = ctx->arguments->text[OPTION_TENANT_PREFIX];
    char usual[MS_AUTH_NAME_BYTES_MAX + sizeof("//")];
    int rc;

    MS_TRY(check_names(ctx, err));
    (void)snprintf(usual, sizeof(usual), "/%s/", ctx->arguments->operands[0]);
    request.prefix = ms_bytes_of_text(prefix != NULL ? prefix : usual);
    rc = tenant_change(&ctx->client, may_exist ? CLIENT_IDEMPOTENT : CLIENT_ONCE, &request, err);
    if (rc != MS_OK) {
        return rc == MS_EEXIST && may_exist ? update(ctx, request, err) : rc;
    }
    return auth_report(ctx, "Tenant % created with the prefix %",
                       (const struct ms_bytes[]){request.name, request.prefix}, err);
}

int ctl_tenant_add(struct command_context *ctx, struct ms_err *err)
{
    return add(ctx, false, err);
}

int ctl_tenant_ensure(struct command_context *ctx, struct ms_err *err)
{
    return add(ctx, true, err);
}

int ctl_tenant_set(struct command_context *ctx, struct ms_err *err)
{
    const struct v3_change_tenant_request request =
        request_of(ctx->arguments, V3_TENANT_SET_TENANT);

    MS_TRY(check_names(ctx, err));
    if ((ctx->arguments->given & (QUOTAS | OPTION(TENANT_USER))) == 0) {
        return ms_err_set(err, MS_EUSAGE, 0, "give --quota, --keys, --leases or --tenant-user");
    }
    MS_TRY(tenant_change(&ctx->client, CLIENT_ONCE, &request, err));
    return auth_report(ctx, "Tenant % updated", &request.name, err);
}

static int set_state(struct command_context *ctx, enum v3_tenant_state state, const char *sentence,
                     struct ms_err *err)
{
    struct v3_change_tenant_request request = request_of(ctx->arguments, V3_TENANT_SET_TENANT);
    const struct v3_tenant *tenant = NULL;

    MS_TRY(check_names(ctx, err));
    MS_TRY(tenant_find(&ctx->client, request.name, &tenant, err));
    if (tenant->state == V3_TENANT_IMPORTING) {
        return ms_err_set(err, MS_EBUSY, 0,
                          "the tenant's import is incomplete; wait for it, or run it again");
    }
    request.state = state;
    MS_TRY(tenant_change(&ctx->client, CLIENT_ONCE, &request, err));
    return auth_report(ctx, sentence, &request.name, err);
}

int ctl_tenant_suspend(struct command_context *ctx, struct ms_err *err)
{
    return set_state(ctx, V3_TENANT_SUSPENDED, "Tenant % suspended", err);
}

int ctl_tenant_resume(struct command_context *ctx, struct ms_err *err)
{
    return set_state(ctx, V3_TENANT_ACTIVE, "Tenant % resumed", err);
}

int ctl_tenant_remove(struct command_context *ctx, struct ms_err *err)
{
    const struct ms_bytes name = arguments_operand(ctx->arguments, 0);

    MS_TRY(check_names(ctx, err));
    MS_TRY(
        tenant_remove(&ctx->client, name, arguments_has(ctx->arguments, OPTION_DELETE_KEYS), err));
    return auth_report(ctx, "Tenant % removed", &name, err);
}

static int print_defaults(struct command_context *ctx, struct ms_err *err)
{
    const struct v3_tenants_response *response;
    const struct v3_tenant *defaults;
    char size[MS_DECIMAL_SIZE_BYTES];
    bool is_automatic;

    MS_TRY(client_invoke(&ctx->client, CLIENT_IDEMPOTENT, V3_CALL_TENANTS,
                         &(struct v3_tenants_request){0}, err));
    response = ctx->client.response.fields;
    defaults = response->defaults;
    is_automatic = response->creation == V3_TENANT_AUTOMATIC;
    if (defaults == NULL) {
        return ms_err_set(err, MS_EPERM, 0, "permission denied: this needs the root role");
    }
    if (ctx->output.format == OUTPUT_JSON) {
        output_json(&ctx->output, json_pack("{sb so so so}", "auto", is_automatic, "quota_bytes",
                                            message_number(defaults->quota_bytes), "quota_keys",
                                            message_number(defaults->quota_keys), "quota_leases",
                                            message_number(defaults->quota_leases)));
    } else {
        (void)printf("auto %s, quota %s, keys %" PRIu64 ", leases %" PRIu64 "\n",
                     is_automatic ? "on" : "off",
                     ms_decimal_format_size(defaults->quota_bytes, size), defaults->quota_keys,
                     defaults->quota_leases);
    }
    return MS_OK;
}

int ctl_tenant_defaults(struct command_context *ctx, struct ms_err *err)
{
    const struct arguments *arguments = ctx->arguments;
    struct v3_change_tenant_request request = request_of(arguments, V3_TENANT_SET_DEFAULTS);

    if ((arguments->given & (OPTION(AUTO) | OPTION(NO_AUTO))) != 0) {
        request.creation =
            arguments_has(arguments, OPTION_AUTO) ? V3_TENANT_AUTOMATIC : V3_TENANT_MANUAL;
    }
    if (request.creation != V3_TENANT_CREATION_UNCHANGED || (arguments->given & QUOTAS) != 0) {
        MS_TRY(tenant_change(&ctx->client, CLIENT_IDEMPOTENT, &request, err));
    }
    return print_defaults(ctx, err);
}
