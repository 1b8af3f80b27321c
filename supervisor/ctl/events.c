#include "supervisor/ctl/events.h"

#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "common/base/ascii.h"
#include "common/base/clock.h"
#include "common/base/decimal.h"
#include "common/base/exit_codes.h"
#include "common/node/files.h"
#include "common/os/dir.h"
#include "common/status/member_names.h"
#include "supervisor/admin/events.h"
#include "supervisor/ctl/admin/commands.h"

#define SOURCES_MAX ARGUMENTS_MAX

static const enum option_id filter_options[] = {OPTION_SINCE_TIME, OPTION_UNTIL, OPTION_KIND,
                                                OPTION_LIMIT};
#define FILTER_OPTION_COUNT (sizeof(filter_options) / sizeof(filter_options[0]))

/* The events of several nodes. The strings of the events point into `lists` and `clients`. */
struct merge {
    struct ms_event_filter filter;
    struct v3_events_response all;
    size_t source_count;
    struct ms_event_list *lists[SOURCES_MAX];
    struct client *clients[MS_STATUS_MEMBERS_MAX];
    struct identity cluster; /* of the endpoints that have responded */
    json_t *unreachable;     /* endpoints that failed; NULL if no endpoints are queried */
};

static int parse_filter(const struct arguments *arguments, struct ms_event_filter *out,
                        struct ms_err *err)
{
    const char *words[2 * FILTER_OPTION_COUNT];
    size_t count = 0;

    for (size_t i = 0; i < FILTER_OPTION_COUNT; i++) {
        if (arguments_has(arguments, filter_options[i])) {
            words[count++] = options_row(filter_options[i])->flag;
            words[count++] = arguments->text[filter_options[i]];
        }
    }
    return admin_events_parse(words, count, ms_clock_wall_ms(), out, err);
}

static int out_of_memory(struct ms_err *err)
{
    return ms_err_set(err, MS_ENOMEM, 0, "out of memory while collecting events");
}

/* ---- merging ---- */

static int merge_add(struct merge *merge, const struct v3_events_response *more, struct ms_err *err)
{
    const size_t count = merge->all.events.count;
    struct v3_node_event *items =
        reallocarray(merge->all.events.items, count + more->events.count + 1, sizeof(*items));

    if (items == NULL) {
        return out_of_memory(err);
    }
    for (size_t i = 0; i < more->events.count; i++) {
        items[count + i] = more->events.items[i];
    }
    if (more->events.count > 0) {
        ms_member_names_add(more->events.items[more->events.count - 1].node, more->node_name, "");
    }
    merge->all.events.items = items;
    merge->all.events.count += more->events.count;
    merge->all.more = merge->all.more || more->more;
    merge->source_count++;
    return MS_OK;
}

static int compare_events(const void *one, const void *other)
{
    const struct v3_node_event *a = one;
    const struct v3_node_event *b = other;

    if (a->time_ms != b->time_ms) {
        return a->time_ms < b->time_ms ? -1 : 1;
    }
    if (a->node != b->node) {
        return a->node < b->node ? -1 : 1;
    }
    return (a->sequence > b->sequence) - (a->sequence < b->sequence);
}

static int merge_print(const struct merge *merge, bool json, struct ms_err *err)
{
    struct v3_events_response shown = merge->all;
    struct v3_node_event *items = shown.events.items;
    size_t count = 0;

    /*
     * Do not sort the events of a single node. Their order is right even if its clock was set back.
     */
    if (merge->source_count > 1) {
        qsort(items, shown.events.count, sizeof(*items), compare_events);
    }
    /* Remove duplicate events, because two endpoints may belong to the same member. */
    for (size_t i = 0; i < shown.events.count; i++) {
        if (count == 0 || compare_events(&items[count - 1], &items[i]) != 0) {
            items[count++] = items[i];
        }
    }
    shown.events.count = count;
    if (merge->filter.limit != 0 && count > merge->filter.limit) {
        shown.events.items += count - merge->filter.limit;
        shown.events.count = merge->filter.limit;
        shown.more = true;
    }
    if (admin_events_render(&shown, merge->unreachable, json, stdout) != MS_OK ||
        fflush(stdout) != 0) {
        return ms_err_set(err, MS_EIO, errno, "cannot write the output");
    }
    return MS_OK;
}

static void merge_fini(struct merge *merge)
{
    for (size_t i = 0; i < SOURCES_MAX; i++) {
        free(merge->lists[i]);
    }
    for (size_t i = 0; i < MS_STATUS_MEMBERS_MAX && merge->clients[i] != NULL; i++) {
        client_fini(merge->clients[i]);
        free(merge->clients[i]);
    }
    free(merge->all.events.items);
    json_decref(merge->unreachable);
}

/* ---- data directories ---- */

/*
 * Copies the node's name from its latest start or stop (supervisor/node/events.c), because reading
 * the membership would take a storage engine. Overwrites *list.
 */
static struct ms_bytes find_node_name(const struct ms_event_page *page, struct ms_event_list *list,
                                      char dst[static MS_EVENT_MESSAGE_BYTES])
{
    const struct ms_event_filter newest = {.kinds = 1u << MS_EVENT_NODE, .limit = 1};
    struct v3_events_response found = {0};
    struct v3_node_event *event;

    ms_event_page_query(page, &newest, list, &found);
    event = found.events.items;
    if (found.events.count == 0 || !ms_bytes_skip(&event->message, "member ")) {
        return ms_bytes_of(NULL, 0);
    }
    (void)snprintf(dst, MS_EVENT_MESSAGE_BYTES, "%.*s", (int)event->message.len_bytes,
                   ms_bytes_chars(event->message));
    return ms_member_name_in(dst, event->node);
}

/* Adds the events in the directory `name` below at_fd. Returns MS_ENOENT if it has none. */
static int add_node_dir(struct merge *merge, int at_fd, const char *name, struct ms_err *err)
{
    struct v3_events_response events = {0};
    struct ms_event_page *page;
    struct ms_event_list *list;
    char message[MS_EVENT_MESSAGE_BYTES];
    size_t corrupt_slots = 0;
    int dir_fd;
    int rc;

    if (merge->source_count == SOURCES_MAX) {
        return ms_err_set(err, MS_EFULL, 0, "too many data directories (maximum %d)", SOURCES_MAX);
    }
    dir_fd = openat(at_fd, name, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (dir_fd < 0) {
        return ms_err_set(err, MS_EIO, errno, "cannot open data dir %s", name);
    }
    page = malloc(sizeof(*page));
    list = malloc(sizeof(*list));
    rc = page != NULL && list != NULL ? ms_event_page_load(dir_fd, name, page, &corrupt_slots, err)
                                      : out_of_memory(err);
    (void)close(dir_fd);
    if (rc != MS_OK) {
        goto out;
    }
    events.node_name = find_node_name(page, list, message);
    ms_event_page_query(page, &merge->filter, list, &events);
    merge->lists[merge->source_count] = list;
    list = NULL;
    rc = merge_add(merge, &events, err);
out:
    if (corrupt_slots > 0) {
        (void)fprintf(stderr, "warning: skipped %zu corrupt entries of %s/%s\n", corrupt_slots,
                      name, MS_NODE_FILE_EVENTS);
    }
    free(list);
    free(page);
    return rc;
}

/* Adds the events of a node's directory, or of the numbered directories in a --data-dir. */
static int add_directory(struct merge *merge, const char *path, struct ms_err *err)
{
    const size_t count_before = merge->source_count;
    int rc = add_node_dir(merge, AT_FDCWD, path, err);
    struct ms_dir dir;
    uint64_t id;

    if (rc != MS_ENOENT) {
        return rc;
    }
    dir = ms_dir_open(AT_FDCWD, path);
    while (ms_dir_next(&dir)) {
        if (ms_decimal_parse(dir.name, strlen(dir.name), &id)) {
            rc = add_node_dir(merge, dir.fd, dir.name, err);
            if (rc != MS_OK && rc != MS_ENOENT) {
                break;
            }
        }
    }
    MS_TRY(ms_dir_close(&dir, rc == MS_ENOENT ? MS_OK : rc, path, err));
    if (merge->source_count == count_before) {
        return ms_err_set(err, MS_EIO, 0, "%s has no file \"%s\"; specify a node's data directory",
                          path, MS_NODE_FILE_EVENTS);
    }
    return MS_OK;
}

static int show_directories(const struct arguments *arguments, struct ms_err *err)
{
    struct merge merge = {.source_count = 0};
    int rc;

    MS_TRY(arguments_forbid(arguments, OPTIONS_CONNECTION | OPTION(SOCKET), "a directory", err));
    MS_TRY(parse_filter(arguments, &merge.filter, err));
    for (size_t i = 0; i < arguments->operand_count; i++) {
        MS_TRY_GOTO(out, add_directory(&merge, arguments->operands[i], err));
    }
    rc = merge_print(&merge, arguments_want_json(arguments), err);
out:
    merge_fini(&merge);
    return rc;
}

/* ---- the admin socket ---- */

/* Builds the command line. Times are sent resolved, because the node may be in another zone. */
static int make_line(const struct arguments *arguments, const struct ms_event_filter *filter,
                     char line[static ADMIN_LINE_BYTES_MAX], struct ms_err *err)
{
    size_t used = (size_t)snprintf(line, ADMIN_LINE_BYTES_MAX, "events%s",
                                   arguments_want_json(arguments) ? " --json" : "");

    for (size_t i = 0; i < FILTER_OPTION_COUNT; i++) {
        const char *flag = options_row(filter_options[i])->flag;
        const char *value = arguments->text[filter_options[i]];
        char resolved[MS_CLOCK_TIME_BYTES + sizeof(".000")];

        if (value == NULL) {
            continue;
        }
        if (filter_options[i] == OPTION_SINCE_TIME || filter_options[i] == OPTION_UNTIL) {
            const uint64_t ms =
                filter_options[i] == OPTION_UNTIL ? filter->until_ms : filter->since_ms;

            (void)ms_clock_format_time(ms / 1000, resolved);
            (void)snprintf(strchrnul(resolved, 'Z'), sizeof(".000Z"), ".%03uZ",
                           (unsigned)(ms % 1000));
            value = resolved;
        }
        if (used + strlen(flag) + strlen(value) + sizeof("  \n") > ADMIN_LINE_BYTES_MAX) {
            return ms_err_set(err, MS_EUSAGE, 0, "the value of %s is too long", flag);
        }
        used += (size_t)snprintf(line + used, ADMIN_LINE_BYTES_MAX - used, " %s %s", flag, value);
    }
    memcpy(line + used, "\n", sizeof("\n"));
    return MS_OK;
}

static int show_local(const struct arguments *arguments, struct ms_err *err)
{
    char line[ADMIN_LINE_BYTES_MAX];
    struct ms_event_filter filter;
    struct ms_err why;
    int rc;

    MS_TRY(parse_filter(arguments, &filter, err));
    MS_TRY(make_line(arguments, &filter, line, err));
    rc = ctl_admin_send(arguments, line, &why);
    if (rc == MS_OK) {
        return MS_OK;
    }
    return ms_err_set(err, rc, 0, "%s%s", why.text,
                      why.sys_errno == ENOENT || why.sys_errno == ECONNREFUSED
                          ? "; for a stopped node, run \"metastorectl events DIR\""
                          : "");
}

int ctl_events_local(const struct arguments *arguments)
{
    struct ms_err err = {0};
    const int rc = arguments->operand_count > 0 ? show_directories(arguments, &err)
                                                : show_local(arguments, &err);

    if (rc == MS_EUSAGE) {
        return arguments_usage_error(arguments, err.text);
    }
    if (rc != MS_OK) {
        (void)fprintf(stderr, "error: %s\n", err.text);
    }
    return rc == MS_OK ? MS_EXIT_OK : MS_EXIT_CANNOT_RUN;
}

/* ---- the client API ---- */

/*
 * Fetches the events of one endpoint and adds them to `merge`. Initializes `client` for that
 * endpoint alone, so that the request cannot fail over to another member.
 */
static int add_endpoint(struct merge *merge, const struct client_options *options,
                        struct client *client, struct ms_err *err)
{
    const struct ms_event_filter *filter = &merge->filter;
    struct ms_bytes kinds[MS_EVENT_KIND_COUNT];
    struct v3_events_request request = {.since_ms = filter->since_ms,
                                        .until_ms = filter->until_ms,
                                        .kinds.items = kinds,
                                        .limit = filter->limit};
    int rc;

    MS_TRY(client_init(client, options, err));
    for (uint32_t kind = 0; kind < MS_EVENT_KIND_COUNT; kind++) {
        if ((filter->kinds & (1u << kind)) != 0) {
            kinds[request.kinds.count++] = ms_bytes_of_text(ms_event_kind_name(kind));
        }
    }
    client->sends_password = true;
    client->known = merge->cluster;
    rc = client_invoke(client, CLIENT_LOCAL, V3_CALL_EVENTS, &request, err);
    if (rc == MS_EVERSION) {
        return ms_err_set(
            err, rc, 0,
            "the node keeps no event history; it runs etcd or an older release of metastore");
    }
    MS_TRY(rc);
    merge->cluster = client->known;
    return merge_add(merge, client->response.fields, err);
}

/* Adds an endpoint's error to the JSON, and prints it as a warning if `warns` is set. */
static int report_unreachable(struct merge *merge, const char *endpoint, const struct ms_err *why,
                              bool warns)
{
    const size_t url_bytes = strlen(endpoint);
    const bool has_url = strncmp(why->text, endpoint, url_bytes) == 0 &&
                         strncmp(why->text + url_bytes, ": ", 2) == 0;
    char text[MS_ERR_TEXT_BYTES];

    (void)snprintf(text, sizeof(text), "%s", why->text + (has_url ? url_bytes + 2 : 0));
    ms_ascii_sanitize(text);
    if (warns) {
        (void)fprintf(stderr, "warning: cannot get the events of %s: %s\n", endpoint, text);
    }
    return json_array_append_new(merge->unreachable,
                                 json_pack("{ss*ss}", "endpoint", endpoint, "error", text)) == 0
               ? MS_OK
               : MS_ENOMEM;
}

static int add_endpoints(struct merge *merge, const struct client *all, struct ms_err *err)
{
    const struct ms_instant deadline = ms_clock_add_ms(ms_clock_now(), all->options.timeout_ms);
    int rc = MS_OK;

    for (size_t i = 0; i < all->endpoint_count; i++) {
        struct client_options options = all->options;

        /* An endpoint that never responds must leave time for the remaining ones. */
        options.timeout_ms =
            ms_clock_elapsed_ms(ms_clock_now(), deadline) / (all->endpoint_count - i) + 1;
        options.endpoints = all->endpoints[i];
        merge->clients[i] = malloc(sizeof(struct client));
        if (merge->clients[i] == NULL) {
            return out_of_memory(err);
        }
        rc = add_endpoint(merge, &options, merge->clients[i], err);
        if (rc != MS_OK &&
            report_unreachable(merge, all->endpoints[i], err, all->endpoint_count > 1) != MS_OK) {
            return out_of_memory(err);
        }
    }
    if (merge->source_count > 0) {
        return MS_OK;
    }
    return all->endpoint_count > 1 ? ms_err_set(err, rc, 0, "no endpoint returned its events") : rc;
}

int ctl_events_remote(struct command_context *ctx, struct ms_err *err)
{
    struct merge merge = {.source_count = 0};
    int rc;

    if (ctx->arguments->operand_count > 0) {
        return show_directories(ctx->arguments, err);
    }
    MS_TRY(parse_filter(ctx->arguments, &merge.filter, err));
    merge.unreachable = json_array();
    MS_TRY_GOTO(out, add_endpoints(&merge, &ctx->client, err));
    rc = merge_print(&merge, arguments_want_json(ctx->arguments), err);
out:
    merge_fini(&merge);
    return rc;
}
