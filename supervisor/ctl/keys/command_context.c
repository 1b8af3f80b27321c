#include "supervisor/ctl/keys/command_context.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "supervisor/ctl/cli/credentials.h"
#include "supervisor/ctl/cli/exits.h"
#include "supervisor/ctl/cli/local.h"
#include "supervisor/ctl/client/message.h"
#include "supervisor/ctl/keys/quote.h"

static int exit_status_of(int status)
{
    static const int statuses[] = {
#define EXIT_STATUS(number, of, meaning) [number] = (of),
        EXIT_LIST(EXIT_STATUS)
#undef EXIT_STATUS
    };

    for (size_t number = 0; number < sizeof(statuses) / sizeof(statuses[0]); number++) {
        if (statuses[number] == status) {
            return (int)number;
        }
    }
    return EXIT_FAILURE;
}

/*
 * Prints an error message. The text may contain a key or a server message, so the text is quoted if
 * it has unprintable bytes.
 */
static void print_error(const char *text)
{
    if (quote_is_text(ms_bytes_of_text(text))) {
        (void)fprintf(stderr, "error: %s\n", text);
        return;
    }
    (void)fputs("error: ", stderr);
    (void)quote_print(stderr, ms_bytes_of_text(text));
    (void)fputc('\n', stderr);
}

/* Flushes the output. Returns the command's error in preference to that of the output. */
static int end_output(struct command_context *ctx, int status, struct ms_err *err)
{
    progress_end(&ctx->progress);
    if (status != MS_OK) {
        (void)output_flush(&ctx->output, NULL);
        return status;
    }
    return output_flush(&ctx->output, err);
}

int command_context_run(data_command_fn *command, const struct arguments *arguments)
{
    const char *const *text = arguments->text;
    char local[LOCAL_ENDPOINTS_BYTES] = "";
    struct credentials credentials = {.is_set = false};
    struct client_options options = {
        .endpoints = text[OPTION_ENDPOINTS] != NULL ? text[OPTION_ENDPOINTS] : local,
        .tls = {.cacert = text[OPTION_CACERT], .cert = text[OPTION_CERT], .key = text[OPTION_KEY]},
        .password = credentials.password,
        .user_option = options_row(OPTION_USER)->flag,
        .timeout_ms = arguments->number[OPTION_TIMEOUT] * 1000,
    };
    struct command_context ctx = {.arguments = arguments};
    struct ms_err err = {0};
    int rc = options.endpoints == local ? local_endpoints(local, &err) : MS_OK;

    output_init(&ctx.output, arguments_has(arguments, OPTION_JSON)
                                 ? OUTPUT_JSON
                                 : (enum output_format)arguments->number[OPTION_OUTPUT]);
    ctx.output.is_chosen = arguments_has(arguments, OPTION_OUTPUT);
    progress_begin(&ctx.progress);
    if (rc != MS_OK) {
        goto out;
    }
    MS_TRY_GOTO(out, credentials_load(&credentials, arguments, CREDENTIALS_OF_ENDPOINTS, &err));
    options.user = credentials.is_set ? credentials.user : NULL;
    options.other_password = credentials_other_password(&credentials);
    MS_TRY_GOTO(out, client_init(&ctx.client, &options, &err));
    rc = command(&ctx, &err);
out:
    rc = end_output(&ctx, rc, &err);
    client_fini(&ctx.client);
    if (rc == MS_OK) {
        return ctx.exit_status;
    }
    if (rc == MS_EUSAGE) {
        return arguments_usage_error(arguments, err.text);
    }
    print_error(err.text);
    return exit_status_of(rc);
}

struct query command_context_range(const struct command_context *ctx, bool is_prefix)
{
    const struct arguments *arguments = ctx->arguments;
    const struct ms_bytes key = arguments_operand(arguments, 0);
    struct query query =
        is_prefix || arguments_has(arguments, OPTION_PREFIX) ? query_prefix(key) : query_key(key);

    if (arguments_has(arguments, OPTION_REVISION)) {
        query.request.revision = (int64_t)arguments->number[OPTION_REVISION];
    }
    query.request.serializable = arguments_has(arguments, OPTION_LOCAL);
    return query;
}

int command_context_read_input(struct buffer *input, struct ms_err *err)
{
    bool is_at_end = false;

    *input = (struct buffer){.limit_bytes = COMMAND_INPUT_BYTES_MAX};
    if (isatty(STDIN_FILENO) == 1) {
        (void)fputs("reading from standard input; press Ctrl-D to finish\n", stderr);
    }
    while (!is_at_end) {
        MS_TRY(buffer_read(input, STDIN_FILENO, &is_at_end, err));
    }
    return MS_OK;
}

int command_context_parse_lease(const char *text, uint64_t *out, struct ms_err *err)
{
    if (!record_lease_parse(ms_bytes_of_text(text), out)) {
        return ms_err_set(err, MS_EUSAGE, 0,
                          "invalid lease id \"%.64s\": expected a hexadecimal number", text);
    }
    return MS_OK;
}

int command_context_write(struct command_context *ctx, struct v3_request_op operation,
                          struct ms_err *err)
{
    const struct arguments *arguments = ctx->arguments;
    const char *key = arguments->operands[0];
    const uint64_t revision = arguments->number[OPTION_IF_REVISION];
    const bool has_condition = revision != 0 || arguments_has(arguments, OPTION_IF_ABSENT);
    struct v3_compare condition = message_compare_revision(ms_bytes_of_text(key), revision);
    const struct v3_txn_request request = {.compare = {&condition, has_condition ? 1 : 0},
                                           .success = {&operation, 1}};
    const int rc = client_invoke(&ctx->client, CLIENT_ONCE, V3_CALL_TXN, &request, err);
    const struct v3_txn_response *response = ctx->client.response.fields;

    if (rc != MS_OK || response->succeeded) {
        return rc;
    }
    if (revision == 0) {
        return ms_err_set(err, MS_EBUSY, 0, "%s already exists", key);
    }
    return ms_err_set(err, MS_EBUSY, 0, "%s is not at revision %" PRIu64, key, revision);
}
