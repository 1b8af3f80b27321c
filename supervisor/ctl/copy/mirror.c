/*
 * The command `metastorectl import --from`. Makes the target store equal to a live source store and
 * keeps the target in sync. The source is never modified. There are three phases:
 *
 *   copy    Scans both stores (the source at a fixed revision) and writes the differences.
 *   follow  Applies the source's later changes. Prints "equal" whenever it has caught up.
 *   verify  After a stop signal, scans both stores again and compares them without writing.
 *
 * The command returns to the copy phase if a write has an unknown outcome, or if the source has
 * compacted changes that were not copied yet. Repeating that phase is safe, because it assumes
 * nothing about the target's contents.
 */
#include <inttypes.h>
#include <stdio.h>

#include "common/clock.h"
#include "common/file.h"
#include "supervisor/ctl/cli/credentials.h"
#include "supervisor/ctl/cli/signals.h"
#include "supervisor/ctl/client/message.h"
#include "supervisor/ctl/client/scan.h"
#include "supervisor/ctl/client/watcher.h"
#include "supervisor/ctl/copy/batch.h"
#include "supervisor/ctl/copy/commands.h"
#include "supervisor/ctl/copy/lease_mirror.h"
#include "supervisor/ctl/keys/quote.h"

/*
 * After this much time without a change in the source store, the command checks whether the source
 * and target stores are equal.
 */
#define QUIET_MS 200

/* If copying the source store is interrupted this many times in a row, the command gives up. */
#define COPIES_MAX 5

#define DIFFERENCES_NAMED_MAX 10

struct mirror {
    /* Command context, whose client is connected to the target store. */
    struct command_context *ctx;
    struct client source;
    struct bytes prefix;
    struct batch batch;
    struct lease_mirror leases;
    /*
     * Descriptor that delivers stop signals. It is -1 until the source store has been copied
     * completely for the first time.
     */
    int signal_fd;
    /*
     * All changes up to this revision of the source store have been written to the target store or
     * are waiting in the write batch.
     */
    uint64_t revision;
    uint64_t keys; /* Number of keys in the source store when they were last counted. */
    uint64_t differences;
    /*
     * True if the command's last report was "equal" (the two stores match), and nothing has changed
     * since.
     */
    bool is_equal;
};

static int report(struct mirror *mirror, const char *state, struct ms_err *err)
{
    progress_end(&mirror->ctx->progress);
    output_fields(&mirror->ctx->output,
                  json_pack("{ss so so}", "state", state, "keys", message_number(mirror->keys),
                            "revision", message_number(mirror->revision)));
    return output_flush(&mirror->ctx->output, err);
}

/*
 * Adds a group of changes to the pending batch of writes, after ensuring that the leases of those
 * changes exist in the target store.
 */
static int apply(struct mirror *mirror, const struct record *changes, size_t count,
                 struct ms_err *err)
{
    int rc = lease_mirror_renew(&mirror->leases, err);

    for (size_t i = 0; rc == MS_OK && i < count; i++) {
        rc = lease_mirror_ensure(&mirror->leases, changes[i].lease, NULL, err);
    }
    return rc == MS_OK ? batch_add(&mirror->batch, changes, count, err) : rc;
}

static int count_keys(struct mirror *mirror, struct client *client, struct page *page,
                      struct ms_err *err)
{
    json_t *request = message_with(message_prefix(mirror->prefix), "count_only", json_true());
    int rc = scan_page(client, request, page, err);

    records_fini(&page->records);
    return rc;
}

/* ---- copy and verify ------------------------------------------------------------------------- */

/* Called with each change that would make the target match the source. */
typedef int difference_fn(struct mirror *mirror, const struct record *change, struct ms_err *err);

struct walk {
    struct scan source;
    struct scan target;
    /* Next key-value pair of the source store, or NULL at the end of the scan. */
    const struct record *wanted;
    /* Next key-value pair of the target store, or NULL at the end of the scan. */
    const struct record *found;
    difference_fn *on_difference;
};

/*
 * Performs one step of comparing the two stores, which are both scanned in key order. Processes the
 * smaller of the two current keys and advances past that key.
 */
static int step(struct mirror *mirror, struct walk *walk, struct ms_err *err)
{
    const struct record *wanted = walk->wanted;
    const struct record *found = walk->found;
    const int order = wanted == NULL  ? 1
                      : found == NULL ? -1
                                      : bytes_compare(wanted->key, found->key);
    int rc;

    if (order > 0) {
        rc = walk->on_difference(mirror, &(struct record){.key = found->key, .is_deletion = true},
                                 err);
    } else if (order < 0 || wanted->lease != found->lease ||
               bytes_compare(wanted->value, found->value) != 0) {
        rc = walk->on_difference(mirror, wanted, err);
    } else {
        rc = lease_mirror_ensure(&mirror->leases, wanted->lease, NULL, err);
    }
    if (rc == MS_OK && order <= 0) {
        mirror->keys++;
        rc = scan_next(&walk->source, &walk->wanted, err);
    }
    if (rc == MS_OK && order >= 0) {
        rc = scan_next(&walk->target, &walk->found, err);
    }
    return rc == MS_OK ? lease_mirror_renew(&mirror->leases, err) : rc;
}

/*
 * Compares the target with the source at mirror->revision. If mirror->revision is 0, it is first
 * set to the source's current revision.
 */
static int compare(struct mirror *mirror, const char *what, difference_fn *on_difference,
                   struct ms_err *err)
{
    struct walk walk = {.on_difference = on_difference};
    int rc;

    scan_init(
        &walk.source, &mirror->source,
        message_with(message_prefix(mirror->prefix), "revision", message_number(mirror->revision)));
    scan_init(&walk.target, &mirror->ctx->client, message_prefix(mirror->prefix));
    mirror->keys = 0;
    rc = scan_next(&walk.source, &walk.wanted, err);
    if (rc == MS_OK) {
        rc = scan_next(&walk.target, &walk.found, err);
    }
    while (rc == MS_OK && (walk.wanted != NULL || walk.found != NULL)) {
        rc = step(mirror, &walk, err);
        progress_show_keys(&mirror->ctx->progress, what, mirror->keys, walk.source.total);
    }
    mirror->revision = walk.source.revision;
    scan_fini(&walk.target);
    scan_fini(&walk.source);
    return rc;
}

static int fix_difference(struct mirror *mirror, const struct record *change, struct ms_err *err)
{
    return apply(mirror, change, 1, err);
}

static int copy(struct mirror *mirror, struct ms_err *err)
{
    int rc;

    batch_fini(&mirror->batch);
    mirror->revision = 0;
    mirror->is_equal = false;
    rc = compare(mirror, "copying", fix_difference, err);
    return rc == MS_OK ? batch_flush(&mirror->batch, err) : rc;
}

static int report_difference(struct mirror *mirror, const struct record *change, struct ms_err *err)
{
    (void)err;
    if (++mirror->differences <= DIFFERENCES_NAMED_MAX) {
        progress_end(&mirror->ctx->progress);
        (void)fputs("differs: ", stderr);
        (void)quote_print(stderr, change->key);
        (void)fputc('\n', stderr);
    }
    return MS_OK;
}

static int verify(struct mirror *mirror, struct ms_err *err)
{
    int rc = compare(mirror, "verifying", report_difference, err);

    if (rc == MS_OK && mirror->differences > 0) {
        rc = ms_err_set(err, MS_ECORRUPT, 0,
                        "%" PRIu64 " keys differ from revision %" PRIu64 " of the source",
                        mirror->differences, mirror->revision);
    }
    return rc == MS_OK ? report(mirror, "verified", err) : rc;
}

/* ---- follow ---------------------------------------------------------------------------------- */

static int apply_revisions(struct mirror *mirror, const struct client_watcher *watcher,
                           struct ms_err *err)
{
    const struct records *changes = &watcher->changes;
    int rc = MS_OK;

    for (size_t first = 0, end = 1; rc == MS_OK && end <= changes->count; end++) {
        if (end == changes->count ||
            changes->at[end].mod_revision != changes->at[first].mod_revision) {
            rc = apply(mirror, &changes->at[first], end - first, err);
            first = end;
        }
    }
    mirror->revision = watcher->next_revision - 1;
    mirror->is_equal &= changes->count == 0;
    progress_show_keys(&mirror->ctx->progress, "following", mirror->batch.written, 0);
    return rc;
}

/*
 * Prints "equal" if the target store has caught up with the source store. The check has two steps.
 * First, if no source key is newer than mirror->revision, all puts have been copied. Second, if
 * both stores also have the same number of keys, all deletes have been copied.
 *
 * Two simpler checks would not work. A quiet watch on the source store proves nothing, because the
 * watch might be lagging. The revisions of the two stores cannot be compared, because writes
 * outside the copied prefix also raise the source's revision.
 */
static int check_equal(struct mirror *mirror, struct ms_err *err)
{
    struct page source = {0};
    struct page target = {0};
    int rc = count_keys(mirror, &mirror->source, &source, err);

    if (rc == MS_OK && source.revision != mirror->revision) {
        json_t *newer = message_with(message_prefix(mirror->prefix), "min_mod_revision",
                                     message_number(mirror->revision + 1));

        rc = scan_page(&mirror->source, message_with(newer, "limit", message_number(1)), &source,
                       err);
    }
    if (rc == MS_OK) {
        rc = count_keys(mirror, &mirror->ctx->client, &target, err);
    }
    if (rc == MS_OK && source.records.count == 0 && source.total == target.total) {
        mirror->is_equal = true;
        mirror->revision = source.revision;
        mirror->keys = source.total;
        rc = report(mirror, "equal", err);
    } else if (rc == MS_OK && source.revision == mirror->revision) {
        rc = ms_err_set(err, MS_ECORRUPT, 0,
                        "the target has %" PRIu64 " keys instead of %" PRIu64 "; another "
                        "client is writing to it",
                        target.total, source.total);
    }
    records_fini(&source.records);
    return rc;
}

/*
 * Runs one iteration of the follow phase, which applies the source store's new changes to the
 * target. To keep up with a busy source, changes are collected in a batch as long as more changes
 * are immediately available.
 */
static int follow_once(struct mirror *mirror, struct client_watcher *watcher, struct ms_err *err)
{
    const bool has_pending = mirror->batch.operations != NULL;
    int rc = client_watcher_next(watcher,
                                 ms_clock_add_ms(ms_clock_now(), has_pending ? 0 : QUIET_MS), err);

    if (rc == MS_OK) {
        rc = apply_revisions(mirror, watcher, err);
    } else if (rc == MS_EAGAIN && has_pending) {
        rc = batch_flush(&mirror->batch, err);
    } else if (rc == MS_EAGAIN) {
        rc = mirror->is_equal ? MS_OK : check_equal(mirror, err);
    }
    return rc == MS_OK ? lease_mirror_renew(&mirror->leases, err) : rc;
}

/* Applies to the target store all changes up to the source store's current revision. */
static int catch_up(struct mirror *mirror, struct client_watcher *watcher, struct ms_err *err)
{
    const uint64_t timeout_ms = mirror->source.options.timeout_ms;
    struct ms_instant last_change = ms_clock_now();
    struct page now = {0};
    int rc = count_keys(mirror, &mirror->source, &now, err);

    mirror->is_equal = false;
    while (rc == MS_OK && mirror->revision < now.revision) {
        rc = follow_once(mirror, watcher, err);
        if (watcher->changes.count > 0) {
            last_change = ms_clock_now();
        } else if (client_has_passed(ms_clock_add_ms(last_change, timeout_ms))) {
            /*
             * The watch has delivered no changes for a whole timeout, so stop waiting. The final
             * comparison of the two stores reports any remaining differences.
             */
            mirror->revision = now.revision;
        }
    }
    return rc == MS_OK ? batch_flush(&mirror->batch, err) : rc;
}

/*
 * Runs the follow phase, which applies the source store's new changes to the target. Signals are
 * checked only between loop iterations, so that a signal never interrupts a write.
 */
static int follow(struct mirror *mirror, struct ms_err *err)
{
    struct client_watcher watcher;
    int rc = mirror->signal_fd < 0 ? ctl_signals_open(&mirror->signal_fd, err) : MS_OK;

    client_watcher_init(&watcher, &mirror->source, message_prefix(mirror->prefix),
                        mirror->revision + 1);
    if (rc == MS_OK) {
        rc = report(mirror, "copied", err);
    }
    while (rc == MS_OK && !ctl_signals_pending(mirror->signal_fd)) {
        rc = follow_once(mirror, &watcher, err);
    }
    if (rc == MS_OK) {
        rc = catch_up(mirror, &watcher, err);
    }
    if (rc == MS_OK) {
        (void)ctl_signals_read(mirror->signal_fd);
        /*
         * The caller compares the two stores next. Allow another stop signal to abort that
         * comparison.
         */
        mirror->source.interrupt_fd = mirror->signal_fd;
    }
    client_watcher_fini(&watcher);
    return rc;
}

/* ---- the command ----------------------------------------------------------------------------- */

static int check_target(struct mirror *mirror, struct ms_err *err)
{
    struct page source = {0};
    struct page target = {0};
    int rc = count_keys(mirror, &mirror->source, &source, err);

    if (rc == MS_OK) {
        rc = count_keys(mirror, &mirror->ctx->client, &target, err);
    }
    if (rc != MS_OK) {
        return rc;
    }
    /*
     * The source and the target must be different clusters. Otherwise each copied change would
     * appear as a new change in the source and be copied again forever.
     */
    if (source.cluster_id == target.cluster_id) {
        return ms_err_set(err, MS_EUSAGE, 0, "source and target have the same cluster id");
    }
    if (target.total > 0 && !arguments_has(mirror->ctx->arguments, OPTION_REPLACE)) {
        return ms_err_set(err, MS_EBUSY, 0,
                          "the target already has %" PRIu64 " keys in this range; use "
                          "--replace to overwrite or delete them",
                          target.total);
    }
    return MS_OK;
}

static int copy_and_follow(struct mirror *mirror, struct ms_err *err)
{
    for (unsigned copies = 1;; copies++) {
        int rc = copy(mirror, err);

        if (rc == MS_OK && !arguments_has(mirror->ctx->arguments, OPTION_ONCE)) {
            copies = 0;
            rc = follow(mirror, err);
        }
        if ((rc != MS_ETIMEDOUT && rc != MS_ECOMPACTED) || copies == COPIES_MAX) {
            return rc;
        }
        progress_end(&mirror->ctx->progress);
        (void)fprintf(stderr, "warning: comparing all keys again: %s\n", err->text);
    }
}

int ctl_mirror(struct command_context *ctx, struct ms_err *err)
{
    const char *const *text = ctx->arguments->text;
    struct credentials credentials;
    int rc = credentials_load(&credentials, ctx->arguments, CREDENTIALS_OF_SOURCE, err);
    const struct client_options options = {
        .endpoints = text[OPTION_FROM],
        .tls = {.cacert = text[OPTION_FROM_CACERT],
                .cert = text[OPTION_FROM_CERT],
                .key = text[OPTION_FROM_KEY]},
        .user = credentials.is_set ? credentials.user : NULL,
        .password = credentials.password,
        .user_option = options_row(OPTION_FROM_USER)->flag,
        .timeout_ms = ctx->client.options.timeout_ms,
    };
    struct mirror mirror = {
        .ctx = ctx,
        .prefix = bytes_of(text[OPTION_FROM_PREFIX]),
        .batch.client = &ctx->client,
        .leases = {.target = &ctx->client, .source = &mirror.source},
        .signal_fd = -1,
    };

    if (rc == MS_OK) {
        rc = client_init(&mirror.source, &options, err);
    }
    if (rc == MS_OK) {
        rc = check_target(&mirror, err);
    }
    if (rc == MS_OK) {
        rc = copy_and_follow(&mirror, err);
    }
    if (rc == MS_OK) {
        rc = verify(&mirror, err);
    }
    ms_file_close(mirror.signal_fd);
    lease_mirror_fini(&mirror.leases);
    batch_fini(&mirror.batch);
    client_fini(&mirror.source);
    return rc;
}
