/*
 * The command `metastorectl import`, for files written by `export`. The input is read twice: first
 * to check all of it, and then to write it. A pipe is copied to a temporary file for this purpose.
 * Only one line and one batch are in memory at a time, so the input can have any size.
 */
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "common/kv/command.h"
#include "common/os/file.h"
#include "supervisor/ctl/client/message.h"
#include "supervisor/ctl/client/trial.h"
#include "supervisor/ctl/copy/batch.h"
#include "supervisor/ctl/copy/commands.h"
#include "supervisor/ctl/copy/input.h"
#include "supervisor/ctl/copy/lease_mirror.h"

#define INCOMPLETE_ADVICE "; export again, or pass --unchecked if the file was edited on purpose"

/* One pass over the input. */
struct import {
    struct command_context *ctx;
    bool writes; /* False while the input is only checked. */
    struct client_trial trial;
    struct batch batch;
    struct lease_mirror leases;
    uint64_t line_number;
    uint64_t keys;
    /* The input may be several concatenated exports. These fields describe the current one. */
    bool is_in_export;
    uint64_t export_keys;
    uint64_t keys_before_export;
};

static bool is_checked(const struct command_context *ctx)
{
    return !arguments_has(ctx->arguments, OPTION_UNCHECKED);
}

static int end_export(const struct import *import, struct ms_err *err)
{
    const uint64_t found = import->keys - import->keys_before_export;

    if (!is_checked(import->ctx) || !import->is_in_export || found == import->export_keys) {
        return MS_OK;
    }
    return ms_err_set(
        err, MS_EINVAL, 0,
        "the export %s: it has %" PRIu64 " keys instead of %" PRIu64 INCOMPLETE_ADVICE,
        found < import->export_keys ? "is incomplete" : "was edited", found, import->export_keys);
}

static int write_record(struct import *import, const struct record_line *line, struct ms_err *err)
{
    const struct client_lease lease = {.id = line->record.lease, .ttl_s = line->ttl_s};

    MS_TRY(lease_mirror_ensure(&import->leases, lease, err));
    MS_TRY(batch_add(&import->batch, &line->record, err));
    return lease_mirror_renew(&import->leases, err);
}

static int check_record(struct import *import, const struct record_line *line, struct ms_err *err)
{
    if (line->ttl_s > MS_LEASE_TTL_MAX_S) {
        (void)ms_err_set(err, MS_EINVAL, 0, "its \"ttl\" is above %" PRIu64 " seconds",
                         (uint64_t)MS_LEASE_TTL_MAX_S);
        return client_trial_blame(line->record.key, import->line_number, err);
    }
    return client_trial_add(&import->trial, &line->record, import->line_number, err);
}

static int import_line(void *ctx, struct ms_bytes text, bool has_newline, struct ms_err *err)
{
    struct import *import = ctx;
    struct record_line line;
    struct ms_err why;
    int rc = MS_OK;

    import->line_number++;
    if (text.len_bytes == 0) {
        return MS_OK;
    }
    if (record_parse(text, &line, &why) != MS_OK) {
        return ms_err_set(err, why.status, 0, "line %" PRIu64 "%s: %s", import->line_number,
                          has_newline ? "" : " is invalid or incomplete", why.text);
    }
    if (line.starts_export) {
        MS_TRY_GOTO(out, end_export(import, err));
        import->is_in_export = true;
        import->export_keys = line.export_keys;
        import->keys_before_export = import->keys;
    }
    if (!has_newline && import->is_in_export && is_checked(import->ctx)) {
        rc = ms_err_set(err, MS_EINVAL, 0,
                        "the export is incomplete: line %" PRIu64
                        " does not end with a newline" INCOMPLETE_ADVICE,
                        import->line_number);
        goto out;
    }
    if (line.record.key.len_bytes > 0) {
        import->keys++;
        rc = import->writes ? write_record(import, &line, err) : check_record(import, &line, err);
    }
out:
    record_fini(&line.record);
    progress_show_keys(&import->ctx->progress, import->writes ? "importing" : "checking",
                       import->writes ? import->batch.written : import->keys, 0);
    return rc;
}

static int import_lines(struct import *import, int fd, int *copy_fd, struct ms_err *err)
{
    MS_TRY(import->writes ? copy_input_each_line(fd, import_line, import, err)
                          : copy_input_check(fd, import_line, import, copy_fd, err));
    MS_TRY(end_export(import, err));
    if (import->keys == 0 && !import->is_in_export && is_checked(import->ctx)) {
        return ms_err_set(
            err, MS_EINVAL, 0,
            "the input is empty, but a complete export has at least one line; export again");
    }
    return import->writes ? batch_flush(&import->batch, err)
                          : client_trial_finish(&import->trial, err);
}

/* ---- the command ----------------------------------------------------------------------------- */

static int write_all(struct command_context *ctx, int fd, struct ms_err *err)
{
    struct import import = {
        .ctx = ctx, .writes = true, .batch.client = &ctx->client, .leases.target = &ctx->client};
    struct ms_err why;
    const int rc = import_lines(&import, fd, NULL, &why);
    const uint64_t count = import.batch.written;

    lease_mirror_fini(&import.leases);
    batch_fini(&import.batch);
    if (rc != MS_OK) {
        return ms_err_set(err, rc, 0, "%s (%" PRIu64 " keys were imported before the error)",
                          why.text, count);
    }
    progress_end(&ctx->progress);
    output_fields(&ctx->output, json_pack("{so}", "imported", message_number(count)));
    return MS_OK;
}

/*
 * Checks all input. Copies it to *copy_fd, which the caller closes, unless it is a regular file.
 * With --unchecked, only a regular file is checked, so that a stream needs no temporary space.
 */
static int check_input(struct command_context *ctx, int fd, int *copy_fd, struct ms_err *err)
{
    struct import import = {.ctx = ctx, .trial.client = &ctx->client};
    const int rc =
        is_checked(ctx) || copy_input_is_file(fd) ? import_lines(&import, fd, copy_fd, err) : MS_OK;

    client_trial_fini(&import.trial);
    return rc;
}

static int import_from(struct command_context *ctx, int fd, struct ms_err *err)
{
    struct ms_err why;
    int copy_fd = -1;
    int rc = check_input(ctx, fd, &copy_fd, &why);

    if (rc != MS_OK) {
        (void)ms_err_set(err, rc, 0, "%s (nothing was imported)", why.text);
        goto out;
    }
    rc = write_all(ctx, copy_fd >= 0 ? copy_fd : fd, err);
out:
    ms_file_close(copy_fd);
    return rc;
}

int ctl_import(struct command_context *ctx, struct ms_err *err)
{
    const char *path = ctx->arguments->operands[0];
    int fd;
    int rc;

    if (path == NULL && arguments_has(ctx->arguments, OPTION_FROM)) {
        MS_TRY(arguments_forbid(ctx->arguments, OPTION(UNCHECKED), "--from", err));
        return ctl_migrate(ctx, err);
    }
    MS_TRY(arguments_forbid(ctx->arguments, OPTIONS_MIGRATE, "a file import", err));
    if (path == NULL || strcmp(path, "-") == 0) {
        return import_from(ctx, STDIN_FILENO, err);
    }
    fd = open(path, O_RDONLY | O_CLOEXEC);
    if (fd < 0) {
        return ms_err_set(err, MS_EIO, errno, "cannot open %s", path);
    }
    rc = import_from(ctx, fd, err);
    (void)close(fd);
    return rc;
}
