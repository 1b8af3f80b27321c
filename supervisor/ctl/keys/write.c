/*
 * The commands `metastorectl put`, `del` and `txn`.
 */
#include <stdio.h>

#include "supervisor/ctl/client/lease.h"
#include "supervisor/ctl/client/message.h"
#include "supervisor/ctl/keys/commands.h"
#include "supervisor/ctl/keys/txn_parser.h"

/* Adds the revision of the transaction whose response the client holds. */
static json_t *with_revision(json_t *fields, const struct client *client)
{
    const struct v3_txn_response *response = client->response.fields;

    return message_with(fields, "revision",
                        message_number(message_header_revision(response->header)));
}

/* ---- put ------------------------------------------------------------------------------------- */

static int put(struct command_context *ctx, struct ms_bytes value, uint64_t lease,
               struct ms_err *err)
{
    struct v3_put_request request = {.key = ms_bytes_of_text(ctx->arguments->operands[0]),
                                     .value = value,
                                     .lease = (int64_t)lease};
    const struct v3_request_op operation = {.which = V3_REQUEST_PUT, .request_put = &request};
    json_t *fields;

    MS_TRY(command_context_write(ctx, operation, err));
    fields = with_revision(json_object(), &ctx->client);
    output_fields(&ctx->output,
                  lease != 0 ? message_with(fields, "lease", record_lease_to_json(lease)) : fields);
    return MS_OK;
}

static int put_with_new_lease(struct command_context *ctx, struct ms_bytes value,
                              struct ms_err *err)
{
    struct client_lease lease = {.ttl_s = ctx->arguments->number[OPTION_TTL]};
    struct ms_err why;
    int rc;

    MS_TRY(client_lease_grant(&lease, &ctx->client, err));
    rc = put(ctx, value, lease.id, err);
    if ((rc == MS_EBUSY || rc == MS_EINVAL) &&
        client_lease_revoke(&lease, &ctx->client, &why) != MS_OK) {
        (void)fprintf(stderr,
                      "warning: cannot revoke an unused lease; it will expire by itself: %s\n",
                      why.text);
    }
    return rc;
}

int ctl_put(struct command_context *ctx, struct ms_err *err)
{
    const struct arguments *arguments = ctx->arguments;
    struct ms_bytes value = arguments_operand(arguments, 1);
    struct buffer input = {0};
    uint64_t lease = 0;
    int rc;

    if (arguments_has(arguments, OPTION_LEASE)) {
        MS_TRY(command_context_parse_lease(arguments->text[OPTION_LEASE], &lease, err));
    }
    if (arguments->operands[1] == NULL) {
        MS_TRY_GOTO(out, command_context_read_input(&input, err));
        value = buffer_take_rest(&input);
    }
    rc = arguments_has(arguments, OPTION_TTL) ? put_with_new_lease(ctx, value, err)
                                              : put(ctx, value, lease, err);
out:
    buffer_fini(&input);
    return rc;
}

/* ---- del ------------------------------------------------------------------------------------- */

static int delete_keys(struct command_context *ctx, uint64_t *deleted, struct ms_err *err)
{
    struct query keys = command_context_range(ctx, false);
    const struct v3_txn_response *response;
    struct v3_delete_range_request request = {0};
    const struct v3_request_op operation = {.which = V3_REQUEST_DELETE_RANGE,
                                            .request_delete_range = &request};
    struct v3_arena arena;
    int rc;

    v3_arena_init(&arena, SIZE_MAX);
    MS_TRY_GOTO(out, query_resolve(&keys, &arena, err));
    request.key = keys.request.key;
    request.range_end = keys.request.range_end;
    MS_TRY_GOTO(out, command_context_write(ctx, operation, err));
    response = ctx->client.response.fields;
    if (response->responses.count > 0 &&
        response->responses.items[0].which == V3_RESPONSE_DELETE_RANGE) {
        *deleted = (uint64_t)response->responses.items[0].response_delete_range->deleted;
    }
out:
    v3_arena_fini(&arena);
    return rc;
}

int ctl_del(struct command_context *ctx, struct ms_err *err)
{
    const char *key = ctx->arguments->operands[0];
    uint64_t deleted = 0;

    /*
     * Reject an empty key, which an unset shell variable can produce by accident. With --prefix, an
     * empty key would delete the whole store.
     */
    if (key[0] == '\0') {
        return ms_err_set(err, MS_EUSAGE, 0, "the key is empty");
    }
    MS_TRY(delete_keys(ctx, &deleted, err));
    if (deleted == 0 && !arguments_has(ctx->arguments, OPTION_PREFIX)) {
        return ms_err_set(err, MS_ENOENT, 0, "key %s not found", key);
    }
    output_fields(&ctx->output, with_revision(json_pack("{so}", "deleted", message_number(deleted)),
                                              &ctx->client));
    return MS_OK;
}

/* ---- txn ------------------------------------------------------------------------------------- */

static int print_reads(struct command_context *ctx, const struct v3_txn_response *response,
                       struct ms_err *err)
{
    struct records found = {0};
    int rc = MS_OK;

    for (size_t i = 0; i < response->responses.count; i++) {
        rc = records_of_range(&found, message_txn_range(response, i), err);
        output_fit(&ctx->output, &found);
        for (size_t j = 0; j < found.count; j++) {
            output_row(&ctx->output, &found.at[j], true);
        }
        if (rc != MS_OK) {
            break;
        }
    }
    records_fini(&found);
    return rc;
}

int ctl_txn(struct command_context *ctx, struct ms_err *err)
{
    const struct v3_txn_response *response;
    const char *branch;
    struct message request = {0};
    struct buffer input;
    int rc;

    MS_TRY_GOTO(out, command_context_read_input(&input, err));
    MS_TRY_GOTO(out, txn_parser_parse(buffer_take_rest(&input), &request, err));
    MS_TRY_GOTO(out, client_invoke(&ctx->client, CLIENT_ONCE, V3_CALL_TXN, request.fields, err));
    response = ctx->client.response.fields;
    branch = response->succeeded ? "then" : "else";
    output_fields(&ctx->output, with_revision(json_pack("{ss}", "branch", branch), &ctx->client));
    MS_TRY_GOTO(out, print_reads(ctx, response, err));
    if (!response->succeeded) {
        rc = ms_err_set(err, MS_EBUSY, 0, "a condition of the transaction was false");
    }
out:
    message_fini(&request);
    buffer_fini(&input);
    return rc;
}
