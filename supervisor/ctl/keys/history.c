/*
 * The commands `metastorectl history` and `metastorectl deleted`. Both start at revision 1, and
 * learn from the resulting error where the history begins.
 */
#include "supervisor/ctl/client/history.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "common/base/array.h"
#include "supervisor/ctl/keys/commands.h"
#include "supervisor/ctl/keys/selection.h"

struct listing {
    struct output *output;
    struct client_history history;
    struct client_times times;
    uint64_t shown; /* The revision of the last change that was printed. */
};

static struct listing listing_of(struct command_context *ctx, struct query keys)
{
    return (struct listing){.output = &ctx->output,
                            .history = {&ctx->client, keys, .first = 1},
                            .times.client = &ctx->client};
}

static int show(struct listing *listing, const struct record *change, struct ms_err *err)
{
    const struct v3_time_span *span;
    char time[MS_CLOCK_TIME_BYTES] = "";

    MS_TRY(client_times_seek(&listing->times, change->mod_revision, &span, err));
    if (span != NULL && span->first_revision <= change->mod_revision) {
        (void)ms_clock_format_time(span->time_s, time);
    }
    output_change(listing->output, change, time);
    listing->shown = change->mod_revision;
    return output_check(listing->output, err);
}

static int show_version(void *ctx, const struct record *change, struct ms_err *err)
{
    struct listing *listing = ctx;

    return change->mod_revision > listing->shown ? show(listing, change, err) : MS_OK;
}

/* Prints the version that the key had when the history began, which a replay would miss. */
static int show_oldest(struct listing *listing, struct ms_err *err)
{
    struct query query = listing->history.keys;
    struct page page = {0};
    int rc;

    query.request.revision = (int64_t)listing->history.first;
    MS_TRY_GOTO(out, scan_page(listing->history.client, query, &page, err));
    if (page.records.count > 0) {
        rc = show_version(listing, page.records.at, err);
    }
out:
    records_fini(&page.records);
    return rc == MS_ECOMPACTED ? MS_OK : rc; /* The replay finds the compact revision. */
}

int ctl_history(struct command_context *ctx, struct ms_err *err)
{
    struct listing listing = listing_of(ctx, command_context_range(ctx, false));
    uint64_t oldest;
    int rc;

    do {
        oldest = listing.history.first;
        MS_TRY_GOTO(out, client_history_extend(&listing.history, err));
        MS_TRY_GOTO(out, show_oldest(&listing, err));
        rc = client_history_replay(&listing.history, show_version, &listing, err);
    } while (rc == MS_ECOMPACTED);
    if (rc != MS_OK) {
        goto out;
    }
    if (listing.shown == 0) {
        rc = ms_err_set(err, MS_ENOENT, 0, "key %s has not existed since revision %" PRIu64 "%s",
                        ctx->arguments->operands[0], oldest,
                        oldest > 1 ? ", and the earlier history is compacted" : "");
    }
out:
    message_fini(&listing.times.page);
    return rc;
}

static int by_revision_and_key(const void *one, const void *other)
{
    const struct record *a = one;
    const struct record *b = other;
    const int order = ms_array_compare_u64(&a->mod_revision, &b->mod_revision);

    return order != 0 ? order : ms_bytes_compare(a->key, b->key);
}

static int show_deletions(struct listing *listing, const struct selection *selection,
                          struct records *changes, struct ms_err *err)
{
    if (changes->count > 0) {
        qsort(changes->at, changes->count, sizeof(changes->at[0]), by_revision_and_key);
    }
    for (size_t i = 0; i < changes->count; i++) {
        const struct record *change = &changes->at[i];

        if (!change->is_deletion || !selection_has(selection, change->key)) {
            continue;
        }
        if (listing->output->format == OUTPUT_RAW) {
            output_row(listing->output, change, false);
        } else {
            MS_TRY(show(listing, change, err));
        }
    }
    return MS_OK;
}

static int list_deletions(struct command_context *ctx, const struct selection *selection,
                          struct ms_err *err)
{
    struct listing listing = listing_of(ctx, selection->range);
    struct records changes = {0};
    uint64_t oldest;
    int rc;

    do {
        oldest = listing.history.first;
        MS_TRY_GOTO(out, client_history_extend(&listing.history, err));
        rc = client_history_latest(&listing.history, false, &changes, err);
    } while (rc == MS_ECOMPACTED);
    if (rc != MS_OK) {
        goto out;
    }
    if (oldest > 1) {
        (void)fprintf(stderr, "deletions before revision %" PRIu64 " have been compacted\n",
                      oldest);
    }
    rc = show_deletions(&listing, selection, &changes, err);
out:
    records_fini(&changes);
    message_fini(&listing.times.page);
    return rc;
}

int ctl_deleted(struct command_context *ctx, struct ms_err *err)
{
    struct selection selection;
    int rc;

    MS_TRY_GOTO(out, selection_of_patterns(&selection, ctx->arguments->operands,
                                           ctx->arguments->operand_count, err));
    rc = list_deletions(ctx, &selection, err);
out:
    selection_fini(&selection);
    return rc;
}
