/*
 * The commands `metastorectl lock` and `metastorectl elect`. An election is a lock whose key has a
 * value.
 *
 * The command can run a program while it holds the lock. It releases the lock when all of that
 * program's processes have exited (supervisor/ctl/cli/job.h).
 *
 * If the lease cannot be renewed, the program must stop before another client acquires the lock.
 * The program first gets SIGTERM. It gets SIGKILL at the earliest time that the lease could expire.
 */
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "common/base/clock.h"
#include "common/os/file.h"
#include "supervisor/ctl/cli/exits.h"
#include "supervisor/ctl/cli/job.h"
#include "supervisor/ctl/cli/signals.h"
#include "supervisor/ctl/client/message.h"
#include "supervisor/ctl/client/mutex.h"
#include "supervisor/ctl/keys/commands.h"

#define DEFAULT_TTL_S 10

/* ---- acquiring and holding ------------------------------------------------------------------- */

static int acquire(struct command_context *ctx, struct client_mutex *mutex, struct ms_err *err)
{
    const struct arguments *arguments = ctx->arguments;
    const struct ms_instant until =
        arguments_has(arguments, OPTION_WAIT)
            ? ms_clock_add_ms(ms_clock_now(), arguments->number[OPTION_WAIT] * 1000)
            : CLIENT_NEVER;
    int rc;

    MS_TRY_GOTO(out, client_mutex_enqueue(mutex, arguments_operand(arguments, 1), err));
    while (!mutex->is_holder) {
        rc = client_mutex_poll(mutex, until, err);
        progress_show(&ctx->progress, "waiting for the lock", 0, 0);
        if (rc != MS_OK) {
            break;
        }
    }
out:
    progress_end(&ctx->progress);
    return rc == MS_EAGAIN ? ms_err_set(err, MS_EBUSY, 0, "%s is held by another client",
                                        arguments->operands[0])
                           : rc;
}

/*
 * Waits while holding the lock, until a signal arrives or the time `until` is reached. On MS_OK,
 * *number is the signal number, or 0 if no signal arrived.
 */
static int hold_until(struct client_mutex *mutex, struct ms_instant until, int *number,
                      struct ms_err *err)
{
    for (;;) {
        const int rc = client_mutex_poll(mutex, until, err);

        if (rc != MS_OK) {
            *number = ctl_signals_read(mutex->client->interrupt_fd);
            return rc == MS_EINTR || rc == MS_EAGAIN ? MS_OK : rc;
        }
    }
}

static int hold_without_program(struct command_context *ctx, struct client_mutex *mutex,
                                struct ms_err *err)
{
    const struct record own = {.key = ms_bytes_of_text(mutex->key),
                               .mod_revision = mutex->revision,
                               .lease = mutex->lease.id};
    int number;

    if (ctx->output.format == OUTPUT_JSON) {
        output_row(&ctx->output, &own, false);
    } else {
        (void)puts(mutex->key);
    }
    MS_TRY(output_flush(&ctx->output, err));
    return hold_until(mutex, CLIENT_NEVER, &number, err);
}

/*
 * Waits until all processes of the job have exited or the time `until` is reached. Signals that
 * arrive in the meantime are discarded.
 */
static void await_job(const struct client *client, struct job *job, struct ms_instant until)
{
    while (!job_is_gone(job) && !client_has_passed(until)) {
        if (client_pause(client, until, NULL) == MS_EINTR) {
            (void)ctl_signals_read(client->interrupt_fd);
        }
    }
}

static void stop_job(const struct client_mutex *mutex, struct job *job)
{
    job_stop(job, SIGTERM);
    await_job(mutex->client, job, mutex->lease.expires_at);
    job_stop(job, SIGKILL);
    await_job(mutex->client, job, CLIENT_NEVER);
}

static int hold_for_program(struct command_context *ctx, struct client_mutex *mutex,
                            struct ms_err *err)
{
    const struct child_options options = {
        .argv = ctx->arguments->program,
        .event = ctx->arguments->syntax->name,
        .key = ms_bytes_of_text(mutex->key),
        .revision = mutex->revision,
        /*
         * Give the child its own process group, unless standard input is a terminal. Only the
         * foreground process group may read from a terminal, so the child must then stay in this
         * process's group.
         */
        .new_process_group = isatty(STDIN_FILENO) != 1,
        .awaits_group = true,
    };
    struct job job;
    int rc = MS_OK;

    MS_TRY(ctl_signals_extend(ctx->client.interrupt_fd, true, err));
    MS_TRY(job_start(&job, &options, err));
    while (!job_is_gone(&job)) {
        int number;

        rc = hold_until(mutex, CLIENT_NEVER, &number, err);
        if (rc != MS_OK) {
            stop_job(mutex, &job);
            break;
        }
        if (number != 0 && number != SIGCHLD) {
            job_signal(&job, number);
        }
    }
    ctx->exit_status = job.status;
    MS_TRY(rc);
    /*
     * Report an error if the lease has expired, because the program may have run without the lock.
     * The lease can expire if metastorectl was suspended.
     */
    if (client_has_passed(mutex->lease.expires_at)) {
        return ms_err_set(err, MS_EPEER, 0, "lost %s: its lease has expired", mutex->key);
    }
    return MS_OK;
}

static int contend(struct command_context *ctx, const char *prefix, struct ms_err *err)
{
    const struct arguments *arguments = ctx->arguments;
    struct client *client = &ctx->client;
    struct client_mutex mutex = {
        .client = client,
        .prefix = prefix,
        .lease.ttl_s =
            arguments_has(arguments, OPTION_TTL) ? arguments->number[OPTION_TTL] : DEFAULT_TTL_S,
    };
    struct ms_err why;
    int rc;

    MS_TRY_GOTO(out, ctl_signals_open(&client->interrupt_fd, err));
    MS_TRY_GOTO(out, ctl_signals_extend(client->interrupt_fd, false, err));
    rc = acquire(ctx, &mutex, err);
    if (rc == MS_EINTR) {
        ctx->exit_status = EXIT_OF_SIGNAL(ctl_signals_read(client->interrupt_fd));
        rc = MS_OK;
        goto out;
    }
    if (rc != MS_OK) {
        goto out;
    }
    rc = arguments->program != NULL ? hold_for_program(ctx, &mutex, err)
                                    : hold_without_program(ctx, &mutex, err);
out:
    ms_file_close(client->interrupt_fd);
    client->interrupt_fd = -1;
    if (client_mutex_release(&mutex, &why) != MS_OK && rc != MS_EPEER) {
        (void)fprintf(stderr,
                      "warning: cannot release the lock; it remains held until its lease expires: "
                      "%s\n",
                      why.text);
    }
    return rc;
}

/* ---- observing an election ------------------------------------------------------------------- */

static int wait_for_change(struct command_context *ctx, const char *prefix, uint64_t revision,
                           struct ms_err *err)
{
    struct client_watcher watcher;
    int rc;

    client_watcher_init(&watcher, &ctx->client, query_prefix(ms_bytes_of_text(prefix)),
                        revision + 1);
    rc = client_watcher_next(&watcher, CLIENT_NEVER, err);
    client_watcher_fini(&watcher);
    return rc == MS_ECOMPACTED ? MS_OK : rc;
}

static int observe(struct command_context *ctx, const char *prefix, struct ms_err *err)
{
    const bool follows = arguments_has(ctx->arguments, OPTION_FOLLOW);
    struct page page = {0};
    uint64_t shown = 0;
    int rc;

    do {
        MS_TRY_GOTO(out, client_mutex_read_holder(&ctx->client, prefix, &page, err));
        if (page.records.count > 0 && page.records.at[0].mod_revision != shown) {
            shown = page.records.at[0].mod_revision;
            output_value(&ctx->output, &page.records.at[0]);
            if (follows && ctx->output.format == OUTPUT_RAW) {
                (void)putchar('\n');
            }
            MS_TRY_GOTO(out, output_flush(&ctx->output, err));
        }
        if (follows) {
            MS_TRY_GOTO(out, wait_for_change(ctx, prefix, page.revision, err));
        }
    } while (follows);
    if (shown == 0) {
        rc = ms_err_set(err, MS_ENOENT, 0, "%s has no leader", ctx->arguments->operands[0]);
    }
out:
    records_fini(&page.records);
    return rc;
}

/* ---- the commands ---------------------------------------------------------------------------- */

typedef int queue_fn(struct command_context *ctx, const char *prefix, struct ms_err *err);

static int with_prefix(struct command_context *ctx, queue_fn *run, struct ms_err *err)
{
    const char *name = ctx->arguments->operands[0];
    char *prefix;
    int rc;

    if (name[0] == '\0') {
        return ms_err_set(err, MS_EUSAGE, 0, "the lock or election name is empty");
    }
    if (asprintf(&prefix, "%s/", name) < 0) {
        return ms_err_set(err, MS_ENOMEM, 0, "out of memory");
    }
    ctx->client.known.follows_restore_ms = ms_clock_wall_ms();
    rc = run(ctx, prefix, err);
    free(prefix);
    return rc;
}

int ctl_lock(struct command_context *ctx, struct ms_err *err)
{
    return with_prefix(ctx, contend, err);
}

int ctl_elect(struct command_context *ctx, struct ms_err *err)
{
    const struct arguments *arguments = ctx->arguments;

    if (arguments->operands[1] != NULL) {
        MS_TRY(arguments_forbid(arguments, OPTION(FOLLOW), "a VALUE", err));
        return with_prefix(ctx, contend, err);
    }
    if (arguments->program != NULL || (arguments->given & (OPTION(TTL) | OPTION(WAIT))) != 0) {
        return ms_err_set(err, MS_EUSAGE, 0,
                          "campaigning in an election requires a VALUE argument");
    }
    return with_prefix(ctx, observe, err);
}
