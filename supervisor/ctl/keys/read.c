/*
 * The commands `metastorectl get` and `metastorectl list`.
 */
#include "supervisor/ctl/client/message.h"
#include "supervisor/ctl/client/scan.h"
#include "supervisor/ctl/keys/commands.h"

int ctl_get(struct command_context *ctx, struct ms_err *err)
{
    struct page page = {0};
    const int rc = scan_page(&ctx->client, command_context_range(ctx, false), &page, err);
    const bool is_found = page.records.count > 0;

    if (is_found) {
        output_value(&ctx->output, &page.records.at[0]);
    }
    records_fini(&page.records);
    MS_TRY(rc);
    return is_found
               ? MS_OK
               : ms_err_set(err, MS_ENOENT, 0, "key %s not found", ctx->arguments->operands[0]);
}

static int count_keys(struct command_context *ctx, struct ms_err *err)
{
    struct query query = command_context_range(ctx, true);
    struct page page = {0};
    int rc;

    query.request.count_only = true;
    MS_TRY_GOTO(out, scan_page(&ctx->client, query, &page, err));
    output_fields(&ctx->output, json_pack("{so}", "count", message_number(page.total)));
out:
    records_fini(&page.records);
    return rc;
}

int ctl_list(struct command_context *ctx, struct ms_err *err)
{
    const uint64_t limit = ctx->arguments->number[OPTION_LIMIT];
    const bool keys_only =
        arguments_has(ctx->arguments, OPTION_KEYS_ONLY) || ctx->output.format == OUTPUT_RAW;
    struct query query = command_context_range(ctx, true);
    struct scan scan;
    int rc = MS_OK;

    if (arguments_has(ctx->arguments, OPTION_COUNT)) {
        return count_keys(ctx, err);
    }
    query.request.keys_only = keys_only;
    scan_init(&scan, &ctx->client, query);
    for (uint64_t count = 0; limit == 0 || count < limit; count++) {
        const struct record *record = NULL;

        MS_TRY_GOTO(out, scan_next(&scan, &record, err));
        if (record == NULL) {
            break;
        }
        if (record == scan.page.records.at) {
            output_fit(&ctx->output, &scan.page.records);
        }
        output_row(&ctx->output, record, !keys_only);
        MS_TRY_GOTO(out, output_check(&ctx->output, err));
    }
out:
    scan_fini(&scan);
    return rc;
}
