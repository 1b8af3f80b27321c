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

#define ROWS_DEFAULT 10

/* `du` reads every key, so it may take this many times --timeout. */
#define SCAN_TIMEOUTS 30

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

static json_t *report_json(const struct v3_usage_response *report, bool is_load)
{
    json_t *object =
        json_pack("{s:o, s:o, s:o, s:o}", "total", row_json(report->total, is_load), "prefixes",
                  list_json(report->prefixes.items, report->prefixes.count, is_load), "subprefixes",
                  list_json(report->subprefixes.items, report->subprefixes.count, is_load), "keys",
                  list_json(report->keys.items, report->keys.count, is_load));

    return is_load ? message_with(object, "clients",
                                  list_json(report->clients.items, report->clients.count, true))
                   : object;
}

static void print_heading(const char *name, bool is_load)
{
    (void)printf("%10s %10s %10s  %s\n", is_load ? "REQUESTS" : "KEYS", is_load ? "BYTES" : "LIVE",
                 is_load ? "EVENTS" : "HISTORY", name);
}

static void print_row(const struct v3_usage_row *row, const char *indent, bool is_load)
{
    char sizes[2][MS_DECIMAL_SIZE_BYTES];

    if (is_load) {
        (void)printf("%10" PRIu64 " %10s %10" PRIu64 "  %s", row->requests,
                     ms_decimal_format_size(row->bytes, sizes[0]), row->events, indent);
    } else {
        (void)printf("%10" PRIu64 " %10s %10s  %s", row->keys,
                     ms_decimal_format_size(row->live_bytes, sizes[0]),
                     ms_decimal_format_size(row->history_bytes, sizes[1]), indent);
    }
    (void)quote_print(stdout, row->name);
    (void)putchar('\n');
}

static void print_list(const char *name, const struct v3_usage_row *rows, size_t count,
                       bool is_load)
{
    if (count > 0) {
        (void)putchar('\n');
        print_heading(name, is_load);
    }
    for (size_t i = 0; i < count; i++) {
        print_row(&rows[i], "", is_load);
    }
}

static void print_text(const struct v3_usage_response *report, bool is_load)
{
    struct v3_usage_row total = *report->total;

    print_heading("PREFIX", is_load);
    for (size_t i = 0; i < report->prefixes.count; i++) {
        const struct ms_bytes parent = report->prefixes.items[i].name;

        print_row(&report->prefixes.items[i], "", is_load);
        for (size_t k = 0; k < report->subprefixes.count; k++) {
            const struct v3_usage_row *child = &report->subprefixes.items[k];

            if (child->name.len_bytes > parent.len_bytes &&
                memcmp(child->name.data, parent.data, parent.len_bytes) == 0) {
                print_row(child, "  ", is_load);
            }
        }
    }
    total.name = ms_bytes_of_text("total");
    print_row(&total, "", is_load);
    print_list("KEY", report->keys.items, report->keys.count, is_load);
    print_list("CLIENT", report->clients.items, report->clients.count, is_load);
}

/* Adds responses to `usage`. `request` asks for the maximum number of rows. */
typedef int gather_fn(struct command_context *ctx, const struct v3_usage_request *request,
                      struct ms_usage *usage, struct ms_err *err);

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
    struct ms_usage usage;
    int rc;

    if (request.limit > MS_USAGE_ROWS_MAX) {
        return ms_err_set(err, MS_EUSAGE, 0, "--limit must not exceed %d", MS_USAGE_ROWS_MAX);
    }
    ms_usage_init(&usage, &request);
    v3_arena_init(&arena, MS_USAGE_TABLE_BYTES);
    request.limit = MS_USAGE_ROWS_MAX;
    rc = gather(ctx, &request, &usage, err);
    progress_end(&ctx->progress);
    if (rc != MS_OK) {
        goto out;
    }
    if (ms_usage_report(&usage, &arena, &report) != MS_OK) {
        rc = ms_err_set(err, MS_ENOMEM, 0, "out of memory");
    } else if (ctx->output.format == OUTPUT_JSON) {
        output_json(&ctx->output, report_json(&report, is_load));
    } else {
        print_text(&report, is_load);
    }
out:
    v3_arena_fini(&arena);
    ms_usage_fini(&usage);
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
                           struct ms_usage *usage, struct ms_err *err)
{
    const int rc = request_usage(ctx, request, usage, err);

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
    struct restore_point point;
    struct source source;
    int fd = -1;
    int rc;

    MS_TRY_GOTO(out,
                restore_point_open(env, (char *[]){request->file}, 1, NULL, &source, &point, err));
    if (source.info.last_index > source.info.index) {
        (void)fprintf(stderr, "warning: the log entries after index %" PRIu64 " are not counted\n",
                      source.info.index);
    }
    request->work = MS_OFFLINE_REPLAY_BASE;
    MS_TRY_GOTO(out, restore_source_run(env, request, source.fd, &source.info, err));
    MS_TRY_GOTO(out, restore_source_scratch(env, &fd, err));
    request->work = MS_OFFLINE_DISK_USAGE;
    MS_TRY_GOTO(out, restore_source_run(env, request, fd, &source.info, err));
    rc = read_report(fd, usage, err);
out:
    ms_file_close(fd);
    ms_file_close(source.fd);
    return rc;
}

static int measure_file(struct command_context *ctx, const struct v3_usage_request *request,
                        struct ms_usage *usage, struct ms_err *err)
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
    (void)snprintf(offline.scratch_dir, sizeof(offline.scratch_dir), "%s", ms_file_temporary_dir());
    MS_TRY_GOTO(out, restore_source_init(&env, ctx->arguments, offline.scratch_dir, err));
    rc = measure_source(&env, &offline, usage, err);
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

/* Returns true for the first endpoint of a member. `seen` ends with a 0. */
static bool is_new_member(uint64_t *seen, const struct v3_response_header *header)
{
    const uint64_t member = header != NULL ? header->member_id : 0;

    for (; *seen != 0; seen++) {
        if (*seen == member) {
            return false;
        }
    }
    *seen = member;
    return true;
}

/* Initializes `client`, and leaves the response in it. */
static int request_sample(struct client *client, const struct client_options *options,
                          const struct v3_usage_request *request, struct ms_err *err)
{
    MS_TRY(client_init(client, options, err));
    /* A login may need a quorum. */
    client->sends_password = true;
    return client_invoke(client, CLIENT_LOCAL, V3_CALL_TOP, request, err);
}

static int sample_endpoints(struct command_context *ctx, const struct v3_usage_request *request,
                            struct ms_usage *usage, struct ms_err *err)
{
    const struct client *all = &ctx->client;
    uint64_t seen[MS_STATUS_MEMBERS_MAX + 1] = {0};
    size_t responses = 0;
    int rc = MS_OK;

    for (size_t i = 0; i < all->endpoint_count; i++) {
        struct client_options options = all->options;
        struct client client;

        options.endpoints = all->endpoints[i];
        options.timeout_ms /= all->endpoint_count;
        rc = request_sample(&client, &options, request, err);
        if (rc == MS_EVERSION) {
            (void)ms_err_set(err, rc, 0, "the server is etcd or an older release of metastore");
        }
        if (rc == MS_OK) {
            const struct v3_usage_response *response = client.response.fields;

            responses++;
            if (is_new_member(seen, response->header)) {
                ms_usage_merge(usage, response);
            }
        } else if (all->endpoint_count > 1) {
            (void)fprintf(stderr, "warning: %s is not counted: ", options.endpoints);
            (void)quote_print(stderr, ms_bytes_of_text(err->text));
            (void)fputc('\n', stderr);
        }
        client_fini(&client);
    }
    return responses > 0 ? MS_OK : rc;
}

int ctl_top(struct command_context *ctx, struct ms_err *err)
{
    return show(ctx, sample_endpoints, true, err);
}
