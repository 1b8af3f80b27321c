/*
 * The command `metastorectl import --from`. Makes the target store equal to a live source store and
 * keeps the target in sync. The source is never modified. There are three phases:
 *
 *   copy    Writes the users and roles, the leases, and the keys that differ.
 *   follow  Applies the source's later changes. Prints "equal" whenever it has caught up.
 *   finish  After a stop signal, compares all keys again, and hands the target over to the clients.
 *
 * The command returns to the copy phase if a write has an unknown outcome, or if the source has
 * compacted changes that were not copied yet. Repeating that phase is safe, because it assumes
 * nothing about the target's contents.
 */
#include <inttypes.h>
#include <stdio.h>

#include "common/os/file.h"
#include "supervisor/ctl/cli/signals.h"
#include "supervisor/ctl/copy/commands.h"
#include "supervisor/ctl/copy/copier.h"
#include "supervisor/ctl/copy/users.h"
#include "supervisor/ctl/keys/quote.h"

/* If copying the source store is interrupted this many times in a row, the command gives up. */
#define COPIES_MAX 5

#define DIFFERENCES_NAMED_MAX 10

struct migration {
    /* Command context, whose client is connected to the target store. */
    struct command_context *ctx;
    struct copy_source_login source;
    struct copier copier;
    struct copy_users users;
    /*
     * Descriptor that delivers stop signals. It is -1 until the source store has been copied
     * completely for the first time.
     */
    int signal_fd;
    bool is_stopping; /* True if the command should stop waiting for source changes. */
    bool is_idle;     /* True while the command waits for changes after printing "equal". */
    uint64_t differences;
};

/* ---- output ---- */

static int report(struct migration *migration, const char *state, struct ms_err *err)
{
    const struct copier *copier = &migration->copier;

    progress_end(&migration->ctx->progress);
    output_fields(&migration->ctx->output,
                  json_pack("{ss so so}", "state", state, "keys", message_number(copier->keys),
                            "revision", message_number(copier->revision)));
    return output_flush(&migration->ctx->output, err);
}

static void warn(void *ctx, const char *text)
{
    const struct migration *migration = ctx;

    progress_end(&migration->ctx->progress);
    (void)fprintf(stderr, "warning: %s\n", text);
}

/*
 * Updates the progress line. The source and target clients call this while they wait, so the line
 * is updated even during a stall.
 */
static void show_progress(void *ctx)
{
    const struct migration *migration = ctx;
    const struct copier_activity *activity = &migration->copier.activity;

    if (!migration->is_idle) {
        progress_show_count(&migration->ctx->progress, activity->what, activity->done,
                            activity->total, activity->unit);
    }
}

static int on_download(void *ctx, uint64_t done, uint64_t total, struct ms_err *err)
{
    struct copier *copier = &((struct migration *)ctx)->copier;

    copier->activity = (struct copier_activity){"reading the source's snapshot for its users", "MB",
                                                done / 1000000, total / 1000000};
    show_progress(ctx);
    return copy_leases_hold(&copier->leases, err);
}

static int on_user_written(void *ctx, uint64_t done, uint64_t total, struct ms_err *err)
{
    struct copier *copier = &((struct migration *)ctx)->copier;

    copier->activity = (struct copier_activity){"copying users and roles", "changes", done, total};
    return copy_leases_hold(&copier->leases, err);
}

static int report_difference(void *ctx, const struct record *change, struct ms_err *err)
{
    struct migration *migration = ctx;

    (void)err;
    if (++migration->differences <= DIFFERENCES_NAMED_MAX) {
        progress_end(&migration->ctx->progress);
        (void)fputs("differs: ", stderr);
        (void)quote_print(stderr, change->key);
        (void)fputc('\n', stderr);
    }
    return MS_OK;
}

/* ---- checks before the first write ---- */

static int check_target(struct migration *migration, struct ms_err *err)
{
    int rc =
        copy_source_check_distinct(&migration->copier.source, migration->copier.sink.client, err);

    if (rc == MS_OK) {
        rc = copier_count(&migration->copier, err);
    }
    if (rc == MS_OK && migration->copier.keys > 0 &&
        !arguments_has(migration->ctx->arguments, OPTION_REPLACE)) {
        return ms_err_set(
            err, MS_EBUSY, 0,
            "the target already has %" PRIu64 " keys in this range; use "
            "--replace to overwrite or delete them, or to resume an interrupted import",
            migration->copier.keys);
    }
    return rc;
}

/* ---- the phases ---- */

/* Users and roles belong to the whole store, so they are not copied with --from-prefix. */
static int sync_users(struct migration *migration, struct ms_err *err)
{
    return migration->copier.source.prefix.len_bytes == 0 ? copy_users_sync(&migration->users, err)
                                                          : MS_OK;
}

/*
 * Applies the source's changes in a loop. Signals are checked only between iterations, so that a
 * signal never interrupts a write.
 */
static int follow(struct migration *migration, struct ms_err *err)
{
    struct copier *copier = &migration->copier;
    uint64_t reported_changes = UINT64_MAX;
    int rc = migration->signal_fd < 0 ? ctl_signals_open(&migration->signal_fd, err) : MS_OK;

    if (rc == MS_OK) {
        rc = copier_count(copier, err);
    }
    if (rc == MS_OK) {
        rc = report(migration, "copied", err);
    }
    while (rc == MS_OK && !ctl_signals_pending(migration->signal_fd)) {
        rc = copier_follow(copier, err);
        migration->is_idle = copier->is_equal;
        if (rc == MS_OK && copier->is_equal && copier->sink.written != reported_changes) {
            reported_changes = copier->sink.written;
            rc = report(migration, "equal", err);
        }
    }
    migration->is_idle = false;
    if (rc == MS_OK) {
        (void)ctl_signals_read(migration->signal_fd);
        /* Allow another stop signal to abort the comparison that comes next. */
        migration->source.client.interrupt_fd = migration->signal_fd;
        migration->is_stopping = true;
    }
    return rc;
}

static int finish(struct migration *migration, struct ms_err *err)
{
    struct copier *copier = &migration->copier;
    int rc = copier_catch_up(copier, err);

    migration->differences = 0;
    if (rc == MS_OK) {
        rc = copier_verify(copier, report_difference, migration, err);
    }
    if (rc == MS_OK && migration->differences > 0) {
        return ms_err_set(err, MS_ECORRUPT, 0,
                          "%" PRIu64 " keys differ from revision %" PRIu64 " of the source",
                          migration->differences, copier->revision);
    }
    if (rc == MS_OK) {
        rc = sync_users(migration, err);
    }
    if (rc == MS_OK) {
        rc = copier_catch_up(copier, err);
    }
    if (rc == MS_OK) {
        rc = copier_count(copier, err);
    }
    return rc == MS_OK ? copy_leases_release(&copier->leases, err) : rc;
}

static int copy_follow_and_finish(struct migration *migration, struct ms_err *err)
{
    for (unsigned copies = 1;; copies++) {
        int rc = copier_copy(&migration->copier, err);

        if (rc == MS_OK && !migration->is_stopping) {
            rc = sync_users(migration, err);
        }
        if (rc == MS_OK && !migration->is_stopping) {
            copies = 0;
            rc = follow(migration, err);
        }
        if (rc == MS_OK) {
            rc = finish(migration, err);
        }
        if (!copier_can_recover(rc) || copies == COPIES_MAX) {
            return rc;
        }
        progress_end(&migration->ctx->progress);
        (void)fprintf(stderr, "warning: comparing all keys again: %s\n", err->text);
    }
}

static int run(struct migration *migration, struct ms_err *err)
{
    const struct connection_ticker ticker = {show_progress, migration};
    int rc;

    migration->copier.activity = (struct copier_activity){.what = "connecting", .unit = "keys"};
    migration->source.client.ticker = ticker;
    migration->ctx->client.ticker = ticker;
    progress_log(&migration->ctx->progress);
    rc = check_target(migration, err);
    if (rc == MS_OK && migration->copier.source.prefix.len_bytes > 0) {
        rc = copy_users_skip(&migration->users, err);
    }
    if (rc == MS_OK) {
        rc = copy_follow_and_finish(migration, err);
    }
    /*
     * Enable authentication on the target last. From then on the target requires credentials, which
     * this command may not have.
     */
    if (rc == MS_OK) {
        rc = copy_users_enable(&migration->users, err);
    }
    migration->ctx->client.ticker = (struct connection_ticker){.tick = NULL};
    return rc == MS_OK ? report(migration, "verified", err) : rc;
}

int ctl_migrate(struct command_context *ctx, struct ms_err *err)
{
    struct migration migration = {
        .ctx = ctx,
        .users = {.source = &migration.copier.source,
                  .sink = &migration.copier.sink,
                  .may_replace = arguments_has(ctx->arguments, OPTION_REPLACE),
                  .on_download = on_download,
                  .on_write = on_user_written,
                  .warn = warn,
                  .ctx = &migration},
        .signal_fd = -1,
        .is_stopping = arguments_has(ctx->arguments, OPTION_ONCE),
    };
    const struct copy_source source = {&migration.source.client,
                                       bytes_of(ctx->arguments->text[OPTION_FROM_PREFIX])};
    int rc;

    copier_init(&migration.copier, &source, &ctx->client);
    rc = copy_source_login_init(&migration.source, ctx->arguments, err);
    if (rc == MS_OK) {
        rc = run(&migration, err);
    }
    ms_file_close(migration.signal_fd);
    copy_users_fini(&migration.users);
    copier_fini(&migration.copier);
    client_fini(&migration.source.client);
    return rc;
}
