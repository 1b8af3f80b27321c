/*
 * The commands `metastorectl watch` and `metastorectl history`.
 */
#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "supervisor/ctl/cli/child.h"
#include "supervisor/ctl/client/message.h"
#include "supervisor/ctl/client/scan.h"
#include "supervisor/ctl/client/watcher.h"
#include "supervisor/ctl/keys/commands.h"

/* ---- watch ----------------------------------------------------------------------------------- */

static int run_program(struct command_context *ctx, const struct record *change, struct ms_err *err)
{
    const struct child_options options = {
        .argv = ctx->arguments->program,
        .event = change->is_deletion ? "delete" : "put",
        .key = ms_bytes_chars(change->key),
        .revision = change->mod_revision,
        .input = change->value.data,
        .input_bytes = change->value.len_bytes,
    };
    struct child child = {0};

    /*
     * Skip a key that contains a NUL byte. The child program receives the key in an environment
     * variable, which would be cut off at that byte.
     */
    if (strlen(ms_bytes_chars(change->key)) < change->key.len_bytes) {
        (void)fprintf(stderr, "warning: revision %" PRIu64 ": a key with a zero byte is skipped\n",
                      change->mod_revision);
        return MS_OK;
    }
    MS_TRY(child_start(&child, &options, err));
    MS_TRY(child_reap(&child, err));
    ctx->exit_status = child.status;
    return MS_OK;
}

static int report_change(struct command_context *ctx, const struct record *change,
                         struct ms_err *err)
{
    if (ctx->arguments->program != NULL) {
        return run_program(ctx, change, err);
    }
    output_change(&ctx->output, change);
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

/* ---- history --------------------------------------------------------------------------------- */

/*
 * State of the `history` command, which lists a key's changes, including deletions. The changes
 * come from a watch that starts at the oldest available revision. The watch misses the key's oldest
 * remaining version if that version was written before the compact revision. A separate read
 * therefore fetches that version.
 */
struct history {
    struct command_context *ctx;
    /*
     * Oldest revision from which to read the history. If the server reports that this revision has
     * been compacted, the field is advanced.
     */
    uint64_t oldest;
    uint64_t shown; /* Revision of the last key version that was printed. */
};

static void show(struct history *history, const struct records *changes)
{
    for (size_t i = 0; i < changes->count; i++) {
        if (changes->at[i].mod_revision > history->shown) {
            history->shown = changes->at[i].mod_revision;
            output_change(&history->ctx->output, &changes->at[i]);
        }
    }
}

static int show_oldest(struct history *history, struct ms_err *err)
{
    struct query query = command_context_range(history->ctx, false);
    struct page page = {0};
    int rc;

    query.request.revision = (int64_t)history->oldest;
    rc = scan_page(&history->ctx->client, query, &page, err);
    show(history, &page.records);
    records_fini(&page.records);
    /*
     * Ignore MS_ECOMPACTED here. The watch that starts after this read will report the compaction
     * revision.
     */
    return rc == MS_ECOMPACTED ? MS_OK : rc;
}

/*
 * Prints all changes to the key from revision history->oldest onward. Returns MS_EAGAIN if that
 * revision has been compacted, in which case history->oldest has been advanced.
 */
static int show_since_oldest(struct history *history, struct ms_err *err)
{
    struct client_watcher watcher;
    int rc;

    client_watcher_init(&watcher, &history->ctx->client, command_context_range(history->ctx, false),
                        history->oldest);
    watcher.request_progress = true;
    do {
        MS_TRY_GOTO(out, client_watcher_next(&watcher, CLIENT_NEVER, err));
        show(history, &watcher.changes);
    } while (watcher.changes.count > 0);
out:
    if (rc == MS_ECOMPACTED && watcher.compact_revision > history->oldest) {
        history->oldest = watcher.compact_revision;
        rc = MS_EAGAIN;
    }
    client_watcher_fini(&watcher);
    return rc;
}

int ctl_history(struct command_context *ctx, struct ms_err *err)
{
    struct history history = {.ctx = ctx, .oldest = 1};
    int rc;

    do {
        MS_TRY(show_oldest(&history, err));
        rc = show_since_oldest(&history, err);
    } while (rc == MS_EAGAIN);
    MS_TRY(rc);
    if (history.shown == 0) {
        return ms_err_set(err, MS_ENOENT, 0, "key %s has not changed since revision %" PRIu64,
                          ctx->arguments->operands[0], history.oldest);
    }
    return MS_OK;
}
