/*
 * The backup commands. metastorectl, not the node, writes the backup file. The file is therefore
 * created with the user's permissions, a relative path starts at the user's working directory, and
 * no encryption key is sent to or from the node.
 */
#include "supervisor/ctl/backup/commands.h"

#include <errno.h>
#include <inttypes.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "common/base/exit_codes.h"
#include "common/os/file.h"
#include "supervisor/backup/cipher.h"
#include "supervisor/backup/job.h"
#include "supervisor/ctl/cli/local.h"
#include "supervisor/ctl/cli/result.h"
#include "supervisor/ctl/cli/signals.h"
#include "supervisor/ctl/client/download.h"

struct command {
    const struct arguments *arguments;
    struct ms_cluster_keys keys;
    struct progress progress;
    struct backup_options options;
    struct backup_result result;
};

static bool is_stdout(const struct command *command)
{
    return command->options.file == NULL && command->options.dir == NULL;
}

static int read_destination(struct command *command, struct ms_err *err)
{
    const struct arguments *arguments = command->arguments;
    const char *operand = arguments->operands[0];
    struct backup_options *options = &command->options;

    options->dir = arguments->text[OPTION_BACKUP_DIR];
    options->keep = arguments->number[OPTION_BACKUP_KEEP];
    options->file = operand != NULL && strcmp(operand, "-") != 0 ? operand : NULL;
    if ((operand == NULL) == (options->dir == NULL)) {
        return ms_err_set(err, MS_EUSAGE, 0, "usage: metastorectl %s", arguments->syntax->usage);
    }
    if (options->dir == NULL && options->keep != 0) {
        return ms_err_set(err, MS_EUSAGE, 0, "--backup-keep requires --backup-dir");
    }
    if (is_stdout(command) && isatty(STDOUT_FILENO) == 1) {
        return ms_err_set(err, MS_EUSAGE, 0,
                          "cannot write a backup to a terminal; redirect standard output");
    }
    return MS_OK;
}

/* Initializes *command from the arguments, and loads the keys. Call end() even after an error. */
static int begin(struct command *command, const struct arguments *arguments, struct ms_err *err)
{
    /*
     * Without the option, read the same environment variable as a node does. A manual backup taken
     * inside a node's container then uses the same key as the node's scheduled backups.
     */
    const char *key_file = arguments_has(arguments, OPTION_BACKUP_KEY_FILE)
                               ? arguments->text[OPTION_BACKUP_KEY_FILE]
                               : getenv("METASTORE_BACKUP_KEY_FILE");
    struct backup_monitor *monitor = &command->options.monitor;

    memset(command, 0, sizeof(*command));
    command->arguments = arguments;
    command->options.source = BACKUP_SOURCE_CLI;
    command->options.keys = &command->keys;
    *monitor = (struct backup_monitor){progress_callback, &command->progress, .cancel_fd = -1};
    progress_begin(&command->progress);
    MS_TRY(read_destination(command, err));
    if (key_file != NULL &&
        (key_file[0] != '\0' || arguments_has(arguments, OPTION_BACKUP_KEY_FILE))) {
        MS_TRY(backup_keys_load(key_file, true, &command->keys, err));
    }
    if (!is_stdout(command)) {
        return ctl_signals_open(&monitor->cancel_fd, err);
    }
    /*
     * A backup to standard output leaves nothing to clean up. Do not block the termination signals,
     * so that they can end the process even during a blocked write.
     */
    (void)signal(SIGPIPE, SIG_IGN);
    (void)signal(SIGXFSZ, SIG_IGN);
    return MS_OK;
}

static bool print_json(const struct command *command, FILE *out)
{
    const struct backup_result *result = &command->result;
    json_t *deleted = command->options.dir != NULL ? message_number(result->deleted) : NULL;
    json_t *info =
        json_pack("{s:I, s:I, s:I, s:I, s:o, s:o*}", "index", (json_int_t)result->file.index,
                  "term", (json_int_t)result->term, "revision", (json_int_t)result->file.revision,
                  "bytes", (json_int_t)result->file.size_bytes, "file", ctl_json_name(result->path),
                  "deleted", deleted);
    const bool is_printed = json_dumpf(info, out, JSON_COMPACT) == 0 && fputc('\n', out) != EOF;

    json_decref(info);
    return is_printed;
}

static bool print_text(const struct backup_result *result, FILE *out)
{
    return fprintf(out,
                   "%s: index %" PRIu64 ", term %" PRIu64 ", revision %" PRIu64 ", %" PRIu64
                   " bytes\n",
                   result->path, result->file.index, result->term, result->file.revision,
                   result->file.size_bytes) >= 0 &&
           (result->deleted == 0 ||
            fprintf(out, "old backups deleted: %" PRIu64 "\n", result->deleted) >= 0);
}

/*
 * Prints the result if the backup is complete, and frees the resources. Returns the command's
 * status.
 */
static int end(struct command *command, int rc, struct ms_err *err)
{
    FILE *out = is_stdout(command) ? stderr : stdout;

    progress_end(&command->progress);
    explicit_bzero(&command->keys, sizeof(command->keys));
    ms_file_close(command->options.monitor.cancel_fd);
    if (command->result.is_complete) {
        const bool is_printed = arguments_want_json(command->arguments)
                                    ? print_json(command, out)
                                    : print_text(&command->result, out);

        if ((!is_printed || fflush(out) != 0) && rc == MS_OK) {
            return ms_err_set(err, MS_EIO, errno,
                              "the backup was written, but printing the result failed");
        }
    }
    return rc;
}

int ctl_backup(const struct arguments *arguments)
{
    char socket_path[LOCAL_SOCKET_BYTES];
    struct backup_socket node = {.path = local_socket(arguments, socket_path),
                                 .is_local = arguments_has(arguments, OPTION_LOCAL)};
    struct command command;
    struct ms_err err = {0};
    int rc;

    MS_TRY_GOTO(out, begin(&command, arguments, &err));
    rc = backup_job_run(&command.options, backup_from_socket, &node, &command.result, &err);
out:
    rc = end(&command, rc, &err);
    if (rc == MS_EUSAGE) {
        return arguments_usage_error(arguments, err.text);
    }
    return rc == MS_OK ? MS_EXIT_OK : ctl_failure(&err);
}

/* ---- through the client API ------------------------------------------------------------------ */

struct remote {
    struct command *command;
    struct client *client;
    struct backup_job *job;
    bool has_begun;
    bool has_job_failed;
    bool can_retry; /* True if the failure may be limited to the current endpoint. */
};

static int on_part(void *ctx, struct ms_bytes part, uint64_t total_bytes, struct ms_err *err)
{
    struct remote *remote = ctx;
    int rc;

    if (part.len_bytes > 0 && !remote->has_begun) {
        remote->has_begun = true;
        MS_TRY_GOTO(out, backup_job_begin(remote->job, total_bytes, err));
    }
    if (!remote->has_begun) {
        progress_show(&remote->command->progress, "waiting for the snapshot", 0, 0);
        return MS_OK;
    }
    rc = backup_job_write(remote->job, part.data, part.len_bytes, err);
out:
    remote->has_job_failed = rc != MS_OK;
    return rc;
}

static int from_endpoint(void *ctx, struct backup_job *job, struct ms_err *err)
{
    struct remote *remote = ctx;
    struct client *client = remote->client;
    const struct v3_backup_request request = {
        .local = arguments_has(remote->command->arguments, OPTION_LOCAL),
        .stores_plaintext = remote->command->keys.count == 0};
    struct ms_err cause = {0};
    int rc;

    MS_TRY(request.local ? client_invoke(client, CLIENT_LOCAL, V3_CALL_STATUS,
                                         &(struct v3_status_request){}, err)
                         : client_find_node(client, err));
    remote->job = job;
    rc = client_download(client, request.local ? CLIENT_LOCAL : CLIENT_IDEMPOTENT, V3_CALL_BACKUP,
                         &request, on_part, remote, &cause);
    if (rc == MS_OK || remote->has_job_failed) {
        *err = cause;
        return rc;
    }
    remote->can_retry = rc == MS_EPERM ? client_handle_denial(client, &cause) : rc != MS_EINTR;
    return ms_err_set(err, rc == MS_EDROPPED ? MS_EUNAVAILABLE : rc, 0,
                      "cannot download a backup from %s: %s", client->endpoints[client->current],
                      rc == MS_EVERSION ? "the server is etcd or an older release of metastore; "
                                          "use \"etcdctl snapshot save\""
                                        : cause.text);
}

/*
 * Makes at most one attempt per endpoint. Does not retry once data has been written to standard
 * output, because that data cannot be taken back.
 */
static int download(struct command *command, struct client *client, struct ms_err *err)
{
    for (size_t attempt = 1;; attempt++) {
        struct remote remote = {.command = command, .client = client};
        const int rc =
            backup_job_run(&command->options, from_endpoint, &remote, &command->result, err);

        /* If the snapshot is corrupt, another member may still have a valid one. */
        if (!(remote.can_retry || rc == MS_ECORRUPT) || command->result.has_output ||
            attempt == client->endpoint_count) {
            return rc;
        }
        progress_end(&command->progress);
        (void)fprintf(stderr, "warning: %s; trying the next endpoint\n", err->text);
        client_next_endpoint(client);
    }
}

int ctl_backup_remote(struct command_context *ctx, struct ms_err *err)
{
    struct command command;
    int rc;

    MS_TRY_GOTO(out, begin(&command, ctx->arguments, err));
    ctx->client.interrupt_fd = command.options.monitor.cancel_fd;
    /*
     * --local must work without a quorum, but a login may need one. Send the password with the
     * request instead.
     */
    ctx->client.sends_password = arguments_has(ctx->arguments, OPTION_LOCAL);
    rc = download(&command, &ctx->client, err);
    ctx->client.interrupt_fd = -1;
    if (rc == MS_OK && arguments_has(ctx->arguments, OPTION_LOCAL)) {
        (void)fputs("warning: this backup lacks the log entries that the member has not applied; "
                    "to include them, run the command on the member with -S\n",
                    stderr);
    }
out:
    rc = end(&command, rc, err);
    /*
     * Report all other errors as MS_EIO, because their exit statuses would be misleading for a
     * backup.
     */
    return rc == MS_OK || rc == MS_EUSAGE || rc == MS_EUNAVAILABLE ? rc : MS_EIO;
}
