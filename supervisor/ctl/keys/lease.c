/*
 * The `metastorectl lease` subcommands.
 */
#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "common/base/clock.h"
#include "supervisor/ctl/client/lease.h"
#include "supervisor/ctl/client/message.h"
#include "supervisor/ctl/keys/commands.h"
#include "supervisor/ctl/keys/quote.h"

static json_t *fields_of(const struct client_lease *lease)
{
    return json_pack("{so so}", "lease", record_lease_to_json(lease->id), "ttl",
                     message_number(lease->ttl_s));
}

int ctl_lease_grant(struct command_context *ctx, struct ms_err *err)
{
    const char *text = ctx->arguments->operands[0];
    struct client_lease lease = {0};

    MS_TRY(arguments_parse_number(options_row(OPTION_TTL), "SECONDS", text, &lease.ttl_s, err));
    MS_TRY(client_lease_grant(&lease, &ctx->client, err));
    output_fields(&ctx->output, fields_of(&lease));
    return MS_OK;
}

int ctl_lease_keep_alive(struct command_context *ctx, struct ms_err *err)
{
    struct client_lease lease = {0};
    int rc;

    MS_TRY(command_context_parse_lease(ctx->arguments->operands[0], &lease.id, err));
    ctx->client.known.follows_restore_ms = ms_clock_wall_ms();
    MS_TRY(client_lease_renew(&lease, &ctx->client, err));
    output_fields(&ctx->output, fields_of(&lease));
    MS_TRY(output_flush(&ctx->output, err));
    if (arguments_has(ctx->arguments, OPTION_ONCE)) {
        return MS_OK;
    }
    for (;;) {
        MS_TRY(client_pause(&ctx->client, lease.renew_at, err));
        rc = client_lease_renew(&lease, &ctx->client, err);
        if (rc != MS_OK && (rc != MS_EUNAVAILABLE || client_has_passed(lease.expires_at))) {
            return rc;
        }
    }
}

static int show_lease(struct command_context *ctx, uint64_t id, bool with_keys, struct ms_err *err)
{
    const struct v3_lease_time_to_live_request request = {.id = (int64_t)id, .keys = with_keys};
    const struct v3_lease_time_to_live_response *response;
    struct client_lease lease = {.id = id};

    MS_TRY(
        client_invoke(&ctx->client, CLIENT_IDEMPOTENT, V3_CALL_LEASE_TIME_TO_LIVE, &request, err));
    response = ctx->client.response.fields;
    lease.ttl_s = (uint64_t)response->granted_ttl;
    if (lease.ttl_s == 0) {
        return ms_err_set(err, MS_ENOENT, 0, "lease %016" PRIx64 " not found", id);
    }
    output_fields(&ctx->output,
                  message_with(fields_of(&lease), "remaining", json_integer(response->ttl)));
    for (size_t i = 0; i < response->keys.count; i++) {
        const struct record record = {.key = response->keys.items[i]};

        if (ctx->output.format == OUTPUT_TABLE) {
            (void)quote_print(stdout, record.key);
            (void)putchar('\n');
        } else {
            output_row(&ctx->output, &record, false);
        }
    }
    return MS_OK;
}

int ctl_lease_show(struct command_context *ctx, struct ms_err *err)
{
    uint64_t id;

    MS_TRY(command_context_parse_lease(ctx->arguments->operands[0], &id, err));
    return show_lease(ctx, id, true, err);
}

int ctl_lease_list(struct command_context *ctx, struct ms_err *err)
{
    struct message response = {0};
    const struct v3_lease_leases_response *list;
    int rc;

    MS_TRY_GOTO(out, client_read(&ctx->client, V3_CALL_LEASE_LEASES,
                                 &(struct v3_lease_leases_request){}, &response, err));
    list = response.fields;
    for (size_t i = 0; i < list->leases.count; i++) {
        rc = show_lease(ctx, (uint64_t)list->leases.items[i].id, false, err);
        /* MS_ENOENT is not an error here: the lease expired after the list of leases was read. */
        MS_TRY_GOTO(out, rc == MS_ENOENT ? MS_OK : rc);
    }
out:
    message_fini(&response);
    return rc;
}

int ctl_lease_revoke(struct command_context *ctx, struct ms_err *err)
{
    uint64_t id;

    MS_TRY(command_context_parse_lease(ctx->arguments->operands[0], &id, err));
    MS_TRY(client_invoke(&ctx->client, CLIENT_ONCE, V3_CALL_LEASE_REVOKE,
                         &(struct v3_lease_revoke_request){.id = (int64_t)id}, err));
    output_fields(&ctx->output, json_pack("{so}", "revoked", record_lease_to_json(id)));
    return MS_OK;
}
