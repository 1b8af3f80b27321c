/*
 * The `metastorectl lease` subcommands.
 */
#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "common/decimal.h"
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
    int rc;

    if (!ms_decimal_parse(text, strlen(text), &lease.ttl_s) || lease.ttl_s == 0 ||
        lease.ttl_s > OPTION_SECONDS_MAX) {
        return ms_err_set(err, MS_EUSAGE, 0, "SECONDS must be a number from 1 to %" PRIu64,
                          OPTION_SECONDS_MAX);
    }
    rc = client_lease_grant(&lease, &ctx->client, err);
    if (rc == MS_OK) {
        output_fields(&ctx->output, fields_of(&lease));
    }
    return rc;
}

int ctl_lease_keep_alive(struct command_context *ctx, struct ms_err *err)
{
    struct client_lease lease = {0};
    int rc = command_context_parse_lease(ctx->arguments->operands[0], &lease.id, err);

    if (rc == MS_OK) {
        rc = client_lease_renew(&lease, &ctx->client, err);
    }
    if (rc == MS_OK) {
        output_fields(&ctx->output, fields_of(&lease));
        rc = output_flush(&ctx->output, err);
    }
    if (arguments_has(ctx->arguments, OPTION_ONCE)) {
        return rc;
    }
    while (rc == MS_OK || (rc == MS_EUNAVAILABLE && !client_has_passed(lease.expires_at))) {
        rc = client_pause(&ctx->client, lease.renew_at, err);
        if (rc == MS_OK) {
            rc = client_lease_renew(&lease, &ctx->client, err);
        }
    }
    return rc;
}

static int read_keys(const struct v3_lease_time_to_live_response *response, struct records *keys,
                     struct ms_err *err)
{
    int rc = MS_OK;

    for (size_t i = 0; rc == MS_OK && i < response->keys.count; i++) {
        rc = records_add(keys, &(struct v3_key_value){.key = response->keys.items[i]}, false, err);
    }
    return rc;
}

static int show_lease(struct command_context *ctx, uint64_t id, bool with_keys, struct ms_err *err)
{
    json_t *request = message_with(client_lease_request(id), "keys", json_boolean(with_keys));
    json_t *response = NULL;
    int rc = client_call(&ctx->client, CLIENT_IDEMPOTENT, V3_CALL_LEASE_TIME_TO_LIVE, request,
                         &response, err);
    const struct client_lease lease = {.id = id, .ttl_s = message_get(response, "grantedTTL")};
    struct records keys = {0};

    if (rc == MS_OK && lease.ttl_s == 0) {
        rc = ms_err_set(err, MS_ENOENT, 0, "lease %016" PRIx64 " not found", id);
    }
    if (rc == MS_OK) {
        output_fields(&ctx->output, message_with(fields_of(&lease), "remaining",
                                                 message_number(message_get(response, "TTL"))));
        rc = read_keys(ctx->client.response.fields, &keys, err);
    }
    for (size_t i = 0; i < keys.count; i++) {
        if (ctx->output.format == OUTPUT_TABLE) {
            (void)quote_print(stdout, keys.at[i].key);
            (void)putchar('\n');
        } else {
            output_row(&ctx->output, &keys.at[i], false);
        }
    }
    records_fini(&keys);
    json_decref(response);
    return rc;
}

int ctl_lease_show(struct command_context *ctx, struct ms_err *err)
{
    uint64_t id;
    int rc = command_context_parse_lease(ctx->arguments->operands[0], &id, err);

    return rc == MS_OK ? show_lease(ctx, id, true, err) : rc;
}

int ctl_lease_list(struct command_context *ctx, struct ms_err *err)
{
    json_t *response = NULL;
    int rc = client_call(&ctx->client, CLIENT_IDEMPOTENT, V3_CALL_LEASE_LEASES, json_object(),
                         &response, err);
    const json_t *leases = json_object_get(response, "leases");

    for (size_t i = 0; rc == MS_OK && i < json_array_size(leases); i++) {
        rc = show_lease(ctx, message_get(json_array_get(leases, i), "ID"), false, err);
        /* MS_ENOENT is not an error here: the lease expired after the list of leases was read. */
        rc = rc == MS_ENOENT ? MS_OK : rc;
    }
    json_decref(response);
    return rc;
}

int ctl_lease_revoke(struct command_context *ctx, struct ms_err *err)
{
    uint64_t id;
    int rc = command_context_parse_lease(ctx->arguments->operands[0], &id, err);

    if (rc == MS_OK) {
        rc = client_call(&ctx->client, CLIENT_ONCE, V3_CALL_LEASE_REVOKE, client_lease_request(id),
                         NULL, err);
    }
    if (rc == MS_OK) {
        output_fields(&ctx->output, json_pack("{so}", "revoked", record_lease_to_json(id)));
    }
    return rc;
}
