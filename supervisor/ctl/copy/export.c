/*
 * The command `metastorectl export`. Prints one line per key in the format of record.h. All keys
 * are read at the same revision. The first line also holds the number of keys, so that an import
 * can tell whether the export is complete.
 */
#include <inttypes.h>
#include <sys/param.h>

#include "supervisor/ctl/client/lease.h"
#include "supervisor/ctl/client/message.h"
#include "supervisor/ctl/client/scan.h"
#include "supervisor/ctl/copy/commands.h"

/*
 * Prints one record. *last caches the most recent lease lookup, because consecutive keys often
 * share a lease. export_keys is the total number of keys in the export if this is the first record,
 * and 0 otherwise.
 */
static int export_record(struct command_context *ctx, const struct record *record,
                         uint64_t export_keys, struct client_lease *last, struct ms_err *err)
{
    json_t *line;

    if (record->lease != 0 && record->lease != last->id) {
        MS_TRY(client_lease_get_ttl(&ctx->client, record->lease, &last->ttl_s, err));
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
    if (export_keys != 0) {
        line = message_with(line, RECORD_EXPORT_KEYS, message_number(export_keys));
    }
    output_json(&ctx->output, line);
    return output_check(&ctx->output, err);
}

int ctl_export(struct command_context *ctx, struct ms_err *err)
{
    struct client_lease last = {0};
    struct scan scan;
    uint64_t count = 0;
    int rc;

    scan_init(&scan, &ctx->client, command_context_range(ctx, true));
    for (;;) {
        const struct record *record = NULL;

        MS_TRY_GOTO(out, scan_next(&scan, &record, err));
        if (record == NULL) {
            break;
        }
        rc = export_record(ctx, record, ++count == 1 ? scan.total : 0, &last, err);
        if (!ctx->output.is_terminal) {
            progress_show_keys(&ctx->progress, "exporting", count, scan.total);
        }
        if (rc != MS_OK) {
            goto out;
        }
    }
    if (count != scan.total) {
        rc =
            ms_err_set(err, MS_EPROTO, 0, "the server announced %" PRIu64 " keys but sent %" PRIu64,
                       scan.total, count);
    } else if (count == 0) {
        output_json(&ctx->output, json_pack("{si}", RECORD_EXPORT_KEYS, 0));
    }
out:
    scan_fini(&scan);
    return rc;
}
