/*
 * The command `metastorectl export`. Prints one line per key in the format of record.h. All keys
 * are read at the same revision.
 */
#include <sys/param.h>

#include "supervisor/ctl/client/lease.h"
#include "supervisor/ctl/client/message.h"
#include "supervisor/ctl/client/scan.h"
#include "supervisor/ctl/copy/commands.h"

/*
 * Prints one record. *last caches the most recent lease lookup, because consecutive keys often
 * share a lease.
 */
static int export_record(struct command_context *ctx, const struct record *record,
                         struct client_lease *last, struct ms_err *err)
{
    json_t *line;

    if (record->lease != 0 && record->lease != last->id) {
        int rc = client_lease_get_ttl(&ctx->client, record->lease, &last->ttl_s, err);

        if (rc != MS_OK) {
            return rc;
        }
        last->id = record->lease;
    }
    line = record_to_json(record, true);
    if (record->lease != 0) {
        /*
         * Write a TTL of at least 1 second, which is the smallest valid TTL. The lease existed at
         * the exported revision, but it may have expired since then.
         */
        line = message_with(line, "ttl", message_number(MAX(last->ttl_s, 1)));
    }
    output_json(&ctx->output, line);
    return output_check(&ctx->output, err);
}

int ctl_export(struct command_context *ctx, struct ms_err *err)
{
    struct client_lease last = {0};
    struct scan scan;
    int rc = MS_OK;

    scan_init(&scan, &ctx->client, command_context_range(ctx, true));
    for (uint64_t count = 1; rc == MS_OK; count++) {
        const struct record *record = NULL;

        rc = scan_next(&scan, &record, err);
        if (record == NULL) {
            break;
        }
        rc = export_record(ctx, record, &last, err);
        if (!ctx->output.is_terminal) {
            progress_show_keys(&ctx->progress, "exporting", count, scan.total);
        }
    }
    scan_fini(&scan);
    return rc;
}
