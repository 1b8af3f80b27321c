/*
 * The command `metastorectl watch`.
 */
#include <inttypes.h>
#include <stdio.h>

#include "supervisor/ctl/cli/job.h"
#include "supervisor/ctl/client/message.h"
#include "supervisor/ctl/client/watcher.h"
#include "supervisor/ctl/keys/commands.h"

static int run_program(struct command_context *ctx, const struct record *change, struct ms_err *err)
{
    const struct child_options options = {
        .argv = ctx->arguments->program,
        .event = change->is_deletion ? "delete" : "put",
        .key = change->key,
        .revision = change->mod_revision,
        .input = &change->value,
    };
    struct job job;

    MS_TRY(job_start(&job, &options, err));
    job_wait(&job);
    ctx->exit_status = job.status;
    return MS_OK;
}

static int report_change(struct command_context *ctx, const struct record *change,
                         struct ms_err *err)
{
    if (ctx->arguments->program != NULL) {
        return run_program(ctx, change, err);
    }
    output_change(&ctx->output, change, NULL);
    return output_flush(&ctx->output, err);
}

int ctl_watch(struct command_context *ctx, struct ms_err *err)
{
    const struct arguments *arguments = ctx->arguments;
    uint64_t left =
        arguments_has(arguments, OPTION_LIMIT) ? arguments->number[OPTION_LIMIT] : UINT64_MAX;
    size_t position = 0;
    struct client_watcher watcher;
    int rc = MS_OK;

    client_watcher_init(&watcher, &ctx->client,
                        command_context_range(ctx, !arguments_has(arguments, OPTION_EXACT)),
                        arguments->number[OPTION_SINCE]);
    while (left > 0 && ctx->exit_status == 0) {
        if (position < watcher.changes.count) {
            MS_TRY_GOTO(out, report_change(ctx, &watcher.changes.at[position++], err));
            left--;
        } else {
            MS_TRY_GOTO(out, client_watcher_next(&watcher, CLIENT_NEVER, err));
            position = 0;
        }
    }
out:
    if (rc == MS_EUNAVAILABLE && watcher.next_revision != 0) {
        (void)fprintf(stderr, "to resume without missing changes, use --since %" PRIu64 "\n",
                      watcher.next_revision);
    }
    client_watcher_fini(&watcher);
    return rc;
}
