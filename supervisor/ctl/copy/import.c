/*
 * The command `metastorectl import`, for files written by `export`. Only one line and one batch are
 * in memory at a time, so the input can be a pipe and can have any size.
 */
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <string.h>
#include <unistd.h>

#include "supervisor/ctl/client/message.h"
#include "supervisor/ctl/copy/batch.h"
#include "supervisor/ctl/copy/commands.h"
#include "supervisor/ctl/copy/lease_mirror.h"

struct import {
    struct command_context *ctx;
    struct batch batch;
    struct lease_mirror leases;
    uint64_t line_number;
};

static int import_line(struct import *import, struct bytes line, struct ms_err *err)
{
    struct record record;
    struct ms_err why;
    uint64_t ttl_s;
    int rc;

    import->line_number++;
    if (line.len_bytes == 0) {
        return MS_OK;
    }
    if (record_parse(line, &record, &ttl_s, &why) != MS_OK) {
        return ms_err_set(err, why.status, 0, "line %" PRIu64 ": %s", import->line_number,
                          why.text);
    }
    rc = lease_mirror_ensure(&import->leases,
                             (struct client_lease){.id = record.lease, .ttl_s = ttl_s}, err);
    if (rc == MS_OK) {
        rc = batch_add(&import->batch, &record, err);
    }
    record_fini(&record);
    progress_show_keys(&import->ctx->progress, "importing", import->batch.written, 0);
    return rc == MS_OK ? lease_mirror_renew(&import->leases, err) : rc;
}

static int import_lines(struct import *import, int fd, struct ms_err *err)
{
    struct buffer input = {.limit_bytes = COMMAND_INPUT_BYTES_MAX};
    bool is_at_end = false;
    int rc = MS_OK;

    while (rc == MS_OK && !is_at_end) {
        struct bytes line;

        rc = buffer_take_line(&input, &line) ? import_line(import, line, err)
                                             : buffer_read(&input, fd, &is_at_end, err);
    }
    if (rc == MS_OK) {
        rc = import_line(import, buffer_take_rest(&input), err);
    }
    buffer_fini(&input);
    return rc == MS_OK ? batch_flush(&import->batch, err) : rc;
}

static int import_from(struct command_context *ctx, int fd, struct ms_err *err)
{
    struct import import = {
        .ctx = ctx, .batch.client = &ctx->client, .leases.target = &ctx->client};
    struct ms_err why;
    const int rc = import_lines(&import, fd, &why);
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

int ctl_import(struct command_context *ctx, struct ms_err *err)
{
    const char *path = ctx->arguments->operands[0];
    int fd;
    int rc;

    if (path == NULL && arguments_has(ctx->arguments, OPTION_FROM)) {
        return ctl_migrate(ctx, err);
    }
    rc = arguments_forbid(ctx->arguments, OPTIONS_MIRROR, "a file import", err);
    if (rc != MS_OK) {
        return rc;
    }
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
