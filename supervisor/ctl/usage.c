#include "supervisor/ctl/usage.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "common/base/decimal.h"
#include "common/os/file.h"
#include "common/read/usage.h"
#include "supervisor/ctl/keys/quote.h"
#include "supervisor/ctl/offline/restore_point.h"
#include "supervisor/ctl/survey.h"

#define ROWS_DEFAULT 10

/* `du` reads every key, so it may take this many times --timeout. */
#define SCAN_TIMEOUTS 30

/* The sum of the responses. Only `top` has members. */
struct tally {
    struct ms_usage usage;
    struct survey survey;
};

/* ---- output ---- */

static json_t *row_json(const struct v3_usage_row *row, bool is_load)
{
    const struct ms_bytes name = row->name;
    json_t *object = quote_is_text(name)
                         ? json_pack("{s:s%}", "name", ms_bytes_chars(name), name.len_bytes)
                         : json_pack("{s:o}", "name_base64", message_bytes(name));

    object = message_with(object, is_load ? "requests" : "keys",
                          message_number(is_load ? row->requests : row->keys));
    object = message_with(object, is_load ? "bytes" : "live_bytes",
                          message_number(is_load ? row->bytes : row->live_bytes));
    return message_with(object, is_load ? "events" : "history_bytes",
                        message_number(is_load ? row->events : row->history_bytes));
}

static json_t *list_json(const struct v3_usage_row *rows, size_t count, bool is_load)
{
    json_t *list = json_array();

    for (size_t i = 0; i < count; i++) {
        if (json_array_append_new(list, row_json(&rows[i], is_load)) != 0) {
            json_decref(list);
            return NULL;
        }
    }
    return list;
}

static json_t *report_json(const struct v3_usage_response *report, const struct tally *tally,
                           bool is_load)
{
    json_t *object =
        json_pack("{s:o, s:o, s:o, s:o}", "total", row_json(report->total, is_load), "prefixes",
                  list_json(report->prefixes.items, report->prefixes.count, is_load), "subprefixes",
                  list_json(report->subprefixes.items, report->subprefixes.count, is_load), "keys",
                  list_json(report->keys.items, report->keys.count, is_load));

    if (is_load) {
        object = message_with(object, "clients",
                              list_json(report->clients.items, report->clients.count, true));
        object = message_with(object, "exact_keys", json_boolean(report->has_exact_keys));
        object = message_with(object, "exact_clients", json_boolean(report->has_exact_clients));
        object = survey_add_json(&tally->survey, object);
    }
    return object;
}

static void print_heading(const char *name, bool is_load)
{
    (void)printf("%10s %10s %10s  %s\n", is_load ? "REQUESTS" : "KEYS", is_load ? "BYTES" : "LIVE",
                 is_load ? "EVENTS" : "HISTORY", name);
}

static void print_row(const struct v3_usage_row *row, const char *indent, bool is_load,
                      bool is_exact)
{
    char sizes[2][MS_DECIMAL_SIZE_BYTES];

    if (is_load) {
        const char *mark = is_exact ? "" : "~";
        char cells[3][sizeof("~18446744073709551615") + MS_DECIMAL_SIZE_BYTES];

        (void)snprintf(cells[0], sizeof(cells[0]), "%s%" PRIu64, mark, row->requests);
        (void)snprintf(cells[1], sizeof(cells[1]), "%s%s", mark,
                       ms_decimal_format_size(row->bytes, sizes[0]));
        (void)snprintf(cells[2], sizeof(cells[2]), "%s%" PRIu64, mark, row->events);
        (void)printf("%10s %10s %10s  %s", cells[0], cells[1], cells[2], indent);
    } else {
        (void)printf("%10" PRIu64 " %10s %10s  %s", row->keys,
                     ms_decimal_format_size(row->live_bytes, sizes[0]),
                     ms_decimal_format_size(row->history_bytes, sizes[1]), indent);
    }
    (void)quote_print(stdout, row->name);
    (void)putchar('\n');
}

static void print_list(const char *name, const struct v3_usage_row *rows, size_t count,
                       bool is_load, bool is_exact)
{
    if (count > 0) {
        (void)putchar('\n');
        print_heading(name, is_load);
    }
    for (size_t i = 0; i < count; i++) {
        print_row(&rows[i], "", is_load, is_exact);
    }
}

static void print_text(const struct v3_usage_response *report, bool is_load)
{
    struct v3_usage_row total = *report->total;

    print_heading("PREFIX", is_load);
    for (size_t i = 0; i < report->prefixes.count; i++) {
        const struct ms_bytes parent = report->prefixes.items[i].name;

        print_row(&report->prefixes.items[i], "", is_load, report->has_exact_keys);
        for (size_t k = 0; k < report->subprefixes.count; k++) {
            const struct v3_usage_row *child = &report->subprefixes.items[k];

            if (child->name.len_bytes > parent.len_bytes &&
                memcmp(child->name.data, parent.data, parent.len_bytes) == 0) {
                print_row(child, "  ", is_load, report->has_exact_keys);
            }
        }
    }
    total.name = ms_bytes_of_text("total");
    print_row(&total, "", is_load, report->has_exact_clients);
    print_list("KEY", report->keys.items, report->keys.count, is_load, report->has_exact_keys);
    print_list("CLIENT", report->clients.items, report->clients.count, is_load,
               report->has_exact_clients);
    if (is_load && !(report->has_exact_keys && report->has_exact_clients)) {
        (void)puts("\n~ marks an estimate from samples, which may miss rarely used keys.");
    }
}

/* Adds responses to `tally`. `request` asks for the maximum number of rows. */
typedef int gather_fn(struct command_context *ctx, const struct v3_usage_request *request,
                      struct tally *tally, struct ms_err *err);

static int show(struct command_context *ctx, gather_fn *gather, bool is_load, struct ms_err *err)
{
    const struct arguments *arguments = ctx->arguments;
    struct v3_usage_request request = {
        .prefix = ms_bytes_of_text(arguments->operand_count > 0 ? arguments->operands[0] : ""),
        .limit =
            arguments_has(arguments, OPTION_LIMIT) ? arguments->number[OPTION_LIMIT] : ROWS_DEFAULT,
        .by = (enum v3_usage_measure)arguments->number[OPTION_BY]};
    struct v3_usage_response report = {0};
    struct v3_arena arena;
    struct tally tally = {0};
    int rc;

    if (request.limit > MS_USAGE_ROWS_MAX) {
        return ms_err_set(err, MS_EUSAGE, 0, "--limit must not exceed %d", MS_USAGE_ROWS_MAX);
    }
    ms_usage_init(&tally.usage, &request);
    v3_arena_init(&arena, MS_USAGE_TABLE_BYTES);
    request.limit = MS_USAGE_ROWS_MAX;
    rc = gather(ctx, &request, &tally, err);
    progress_end(&ctx->progress);
    if (rc != MS_OK) {
        goto out;
    }
    if (ms_usage_report(&tally.usage, &arena, &report) != MS_OK) {
        rc = ms_err_set(err, MS_ENOMEM, 0, "out of memory");
    } else if (ctx->output.format == OUTPUT_JSON) {
        output_json(&ctx->output, report_json(&report, &tally, is_load));
    } else {
        if (is_load) {
            survey_print(&tally.survey, "Load");
        }
        print_text(&report, is_load);
    }
out:
    v3_arena_fini(&arena);
    ms_usage_fini(&tally.usage);
    return rc;
}

/* ---- du ---- */

static void on_tick(void *ctx)
{
    progress_show(ctx, "measuring", 0, 0);
}

static int request_usage(struct command_context *ctx, const struct v3_usage_request *request,
                         struct ms_usage *usage, struct ms_err *err)
{
    struct client *client = &ctx->client;

    MS_TRY(client_find_node(client, err));
    client->options.timeout_ms =
        MIN(client->options.timeout_ms * SCAN_TIMEOUTS, OPTION_SECONDS_MAX * 1000);
    client->ticker = (struct connection_ticker){on_tick, &ctx->progress};
    MS_TRY(client_invoke(client, CLIENT_IDEMPOTENT, V3_CALL_DISK_USAGE, request, err));
    ms_usage_merge(usage, client->response.fields);
    return MS_OK;
}

static int measure_cluster(struct command_context *ctx, const struct v3_usage_request *request,
                           struct tally *tally, struct ms_err *err)
{
    const int rc = request_usage(ctx, request, &tally->usage, err);

    return rc == MS_EVERSION
               ? ms_err_set(
                     err, rc, 0,
                     "the server is etcd or an older release of metastore; run \"etcdctl snapshot save\", and pass the file with --file")
               : rc;
}

static int read_report(int fd, struct ms_usage *usage, struct ms_err *err)
{
    struct buffer encoded = {.limit_bytes = COMMAND_INPUT_BYTES_MAX};
    struct message report = {0};
    bool is_at_end = false;
    int rc;

    while (!is_at_end) {
        MS_TRY_GOTO(out, buffer_read(&encoded, fd, &is_at_end, err));
    }
    MS_TRY_GOTO(out, message_decode(&report, &v3_usage_response_type, buffer_peek(&encoded), err));
    ms_usage_merge(usage, report.fields);
out:
    message_fini(&report);
    buffer_fini(&encoded);
    return rc;
}

static int measure_source(struct restore_source_env *env, struct ms_offline_request *request,
                          struct ms_usage *usage, struct ms_err *err)
{
    const uint64_t wanted = env->arguments->number[OPTION_TO_REVISION];
    struct ms_offline_response done;
    uint64_t cluster_id;
    uint64_t revision;
    int fd = -1;
    int rc;

    MS_TRY(restore_point_load(env, request->file, &revision, &cluster_id, err));
    if (wanted != 0 && wanted != revision) {
        return ms_err_set(err, MS_EINVAL, 0,
                          "%s has revision %" PRIu64
                          "; another one needs a directory or S3 prefix with backups",
                          request->file, revision);
    }
    MS_TRY(restore_source_scratch(env, &fd, err));
    request->work = MS_OFFLINE_DISK_USAGE;
    MS_TRY_GOTO(out, restore_source_run(env, request, fd, &done, err));
    rc = read_report(fd, usage, err);
out:
    ms_file_close(fd);
    return rc;
}

static int measure_file(struct command_context *ctx, const struct v3_usage_request *request,
                        struct tally *tally, struct ms_err *err)
{
    const char *file = ctx->arguments->text[OPTION_FILE];
    struct ms_offline_request offline = {0};
    struct restore_source_env env;
    int rc;

    if (strlen(file) >= sizeof(offline.file) ||
        request->prefix.len_bytes >= sizeof(offline.prefix)) {
        return ms_err_set(err, MS_EUSAGE, 0, "the file's name or the prefix is too long");
    }
    memcpy(offline.file, file, strlen(file) + 1);
    memcpy(offline.prefix, request->prefix.data, request->prefix.len_bytes);
    MS_TRY_GOTO(out, restore_source_init(&env, ctx->arguments, ms_file_temporary_dir(), err));
    rc = measure_source(&env, &offline, &tally->usage, err);
out:
    restore_source_fini(&env);
    /* The other exit statuses describe a cluster. */
    return rc == MS_OK || rc == MS_EUSAGE ? rc : MS_EIO;
}

int ctl_du(struct command_context *ctx, struct ms_err *err)
{
    if (arguments_has(ctx->arguments, OPTION_FILE)) {
        return show(ctx, measure_file, false, err);
    }
    MS_TRY(arguments_forbid(ctx->arguments, OPTIONS_POINT | OPTION(BACKUP_KEY_FILE),
                            "a running cluster", err));
    return show(ctx, measure_cluster, false, err);
}

/* ---- top ---- */

static uint64_t take_load(void *ctx, const void *fields)
{
    const struct v3_usage_response *response = fields;

    ms_usage_merge(ctx, response);
    return response->period_ms;
}

static int sample_cluster(struct command_context *ctx, const struct v3_usage_request *request,
                          struct tally *tally, struct ms_err *err)
{
    tally->survey = (struct survey){
        .call = V3_CALL_TOP, .request = request, .take = take_load, .ctx = &tally->usage};
    return survey_run(&tally->survey, ctx, err);
}

int ctl_top(struct command_context *ctx, struct ms_err *err)
{
    return show(ctx, sample_cluster, true, err);
}
