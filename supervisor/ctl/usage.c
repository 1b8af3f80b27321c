#include "supervisor/ctl/usage.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "common/base/decimal.h"
#include "common/os/file.h"
#include "common/read/usage.h"
#include "common/status/member_names.h"
#include "supervisor/ctl/keys/quote.h"
#include "supervisor/ctl/offline/restore_point.h"

#define ROWS_DEFAULT 10

/* `du` reads every key, so it may take this many times --timeout. */
#define SCAN_TIMEOUTS 30

/* The sum of the responses. Only `top` has members. */
struct tally {
    struct ms_usage usage;
    size_t member_count;
    size_t counted;
    struct tally_member {
        node_id id;
        uint64_t period_s; /* 0 if the member is not counted */
        struct ms_err why_not;
    } members[MS_STATUS_MEMBERS_MAX];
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

static json_t *members_json(const struct tally *tally)
{
    json_t *list = json_array();

    for (size_t i = 0; i < tally->member_count; i++) {
        const struct tally_member *member = &tally->members[i];
        json_t *object = json_pack("{s:s, s:o, s:s*}", "name", MS_MEMBER(member->id),
                                   "period_seconds", message_number(member->period_s), "error",
                                   member->period_s == 0 ? member->why_not.text : NULL);

        if (json_array_append_new(list, object) != 0) {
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
        object = message_with(object, "members", members_json(tally));
        object =
            message_with(object, "complete", json_boolean(tally->counted == tally->member_count));
    }
    return object;
}

static void print_members(const struct tally *tally)
{
    (void)printf("Load on %s%zu of %zu members\n",
                 tally->counted < tally->member_count ? "only " : "", tally->counted,
                 tally->member_count);
    for (size_t i = 0; i < tally->member_count; i++) {
        const struct tally_member *member = &tally->members[i];

        if (member->period_s > 0) {
            (void)printf("  member %s: the last %" PRIu64 " s\n", MS_MEMBER(member->id),
                         member->period_s);
        } else {
            (void)printf("  member %s is not counted: %s\n", MS_MEMBER(member->id),
                         member->why_not.text);
        }
    }
    (void)putchar('\n');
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
            print_members(&tally);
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

/*
 * Counts the member that responds at `url`. Several URLs may lead to one member. `advertiser` is 0
 * for an endpoint.
 */
static int sample_url(const struct client *model, const char *url, node_id advertiser,
                      const struct v3_usage_request *request, struct tally *tally,
                      struct ms_err *err)
{
    const struct v3_usage_response *response;
    struct client client;
    int rc;

    MS_TRY_GOTO(out, client_init_advertised(&client, model, url, advertiser, err));
    client.sends_password = true;
    client.options.timeout_ms = model->options.timeout_ms / tally->member_count + 1;
    MS_TRY_GOTO(out, client_invoke(&client, CLIENT_LOCAL, V3_CALL_TOP, request, err));
    response = client.response.fields;
    for (size_t i = 0; response->header != NULL && i < tally->member_count; i++) {
        struct tally_member *member = &tally->members[i];

        if (member->id == response->header->member_id && member->period_s == 0) {
            member->period_s = response->period_ms / 1000 + 1;
            tally->counted++;
            ms_usage_merge(&tally->usage, response);
        }
    }
out:
    client_fini(&client);
    return rc == MS_EVERSION
               ? ms_err_set(err, rc, 0, "the server is etcd or an older release of metastore")
               : rc;
}

/* Tries the URLs that a member advertises, until it is counted. */
static void sample_member(const struct client *model, const struct v3_member *listed,
                          const struct v3_usage_request *request, struct tally *tally,
                          struct tally_member *member)
{
    struct ms_err why = {.text = "its client URL is unknown"};

    for (size_t i = 0; member->period_s == 0 && i < listed->client_urls.count; i++) {
        const struct ms_bytes text = listed->client_urls.items[i];
        char url[MS_CLIENT_URLS_BYTES];

        (void)snprintf(url, sizeof(url), "%.*s", (int)text.len_bytes, ms_bytes_chars(text));
        if (sample_url(model, url, member->id, request, tally, &why) == MS_OK &&
            member->period_s == 0) {
            (void)ms_err_set(&why, MS_EPROTO, 0, "%s leads to another member", url);
        }
    }
    (void)message_quote(ms_bytes_of_text(why.text), MS_EIO, &member->why_not);
}

/* Leaves the member list in client->response. */
static int list_members(struct client *client, struct tally *tally, struct ms_err *err)
{
    const struct v3_member_list_response *list;

    /* A login may need a quorum. */
    client->sends_password = true;
    MS_TRY(client_invoke(client, CLIENT_LOCAL, V3_CALL_MEMBER_LIST,
                         &(struct v3_member_list_request){0}, err));
    list = client->response.fields;
    if (list->header == NULL || list->members.count == 0 ||
        list->members.count > MS_STATUS_MEMBERS_MAX) {
        return ms_err_set(err, MS_EPROTO, 0, "the server sent an invalid member list");
    }
    client->cluster_id = list->header->cluster_id;
    ms_member_names_begin();
    for (size_t i = 0; i < list->members.count; i++) {
        ms_member_names_add(list->members.items[i].id, list->members.items[i].name, "");
        tally->members[tally->member_count++] = (struct tally_member){
            .id = list->members.items[i].id, .why_not.text = "no URL in --endpoints reached it"};
    }
    return MS_OK;
}

/*
 * Loads the names of members that have not started, which only the cluster's status has. If the
 * request fails, the output shows their ids.
 */
static void name_unstarted(struct client *client)
{
    const struct v3_member_list_response *list = client->response.fields;
    const struct v3_cluster_status_request request = {};
    bool is_needed = false;
    struct ms_err err;

    for (size_t i = 0; i < list->members.count; i++) {
        is_needed = is_needed || list->members.items[i].name.len_bytes == 0;
    }
    if (is_needed &&
        client_invoke(client, CLIENT_LOCAL, V3_CALL_CLUSTER_STATUS, &request, &err) == MS_OK) {
        ms_member_names_load(client->response.fields);
    }
}

static int sample_cluster(struct command_context *ctx, const struct v3_usage_request *request,
                          struct tally *tally, struct ms_err *err)
{
    struct client *client = &ctx->client;
    const struct v3_member_list_response *list;
    int rc = MS_OK;

    MS_TRY(list_members(client, tally, err));
    list = client->response.fields;
    /* The endpoints come first, because they may be tunnels to members that are out of reach. */
    for (size_t i = 0; i < client->endpoint_count; i++) {
        rc = sample_url(client, client->endpoints[i], 0, request, tally, err);
    }
    for (size_t i = 0; !arguments_has(ctx->arguments, OPTION_LOCAL) && i < tally->member_count;
         i++) {
        sample_member(client, &list->members.items[i], request, tally, &tally->members[i]);
    }
    if (tally->counted > 0) {
        name_unstarted(client);
        return MS_OK;
    }
    MS_TRY(rc);
    return ms_err_set(err, MS_EUNAVAILABLE, 0, "no current member responded");
}

int ctl_top(struct command_context *ctx, struct ms_err *err)
{
    return show(ctx, sample_cluster, true, err);
}
