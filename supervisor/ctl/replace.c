#include "supervisor/ctl/replace.h"

#include <inttypes.h>
#include <poll.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/ascii.h"
#include "common/base/exit_codes.h"
#include "common/config/peer_url.h"
#include "common/node/node_id.h"
#include "common/status/member_names.h"
#include "supervisor/ctl/admin/commands.h"
#include "supervisor/ctl/cli/result.h"
#include "supervisor/ctl/cluster.h"

/* Less than the time for which a removed node keeps responding by default. */
#define POLL_MS 150

struct replacement {
    const struct arguments *arguments;
    struct client *client; /* NULL for the admin socket. */
    json_t *response;      /* The node's last response, or NULL. */
    node_id id;            /* The member that the operator has named. */
    bool is_new;           /* True if that member is already the new one. */
    json_t *shown;         /* The next_step that was printed last, or NULL. */
    struct progress progress;
};

static const struct admin_command list_members = {
    .json = true, .words = {"member", "list"}, .word_count = 2};

static int execute(struct replacement *r, const struct admin_command *command, struct ms_err *err)
{
    char *text = NULL;
    size_t text_bytes = 0;
    FILE *stream = open_memstream(&text, &text_bytes);
    int rc;

    if (stream == NULL) {
        return ms_err_set(err, MS_ENOMEM, 0, "out of memory");
    }
    rc = r->client != NULL ? ctl_cluster_execute(r->client, command, stream, err)
                           : ctl_admin_execute(r->arguments, command, stream, err);
    json_decref(r->response);
    r->response = fclose(stream) == 0 ? json_loadb(text, text_bytes, 0, NULL) : NULL;
    free(text);
    return rc;
}

/* Returns a field of a member, or "" if it is not a string. */
static const char *text_of(const json_t *member, const char *field)
{
    const char *text = json_string_value(json_object_get(member, field));

    return text != NULL ? text : "";
}

/* Returns a field of a member, or 0. A large number is a string. */
static uint64_t number_of(const json_t *member, const char *field)
{
    const json_t *value = json_object_get(member, field);

    return json_is_integer(value) ? (uint64_t)json_integer_value(value)
                                  : strtoull(text_of(member, field), NULL, 10);
}

/* Returns the successor of member `id`, or else that member, or else NULL. */
static json_t *find_newest(const json_t *members, node_id id)
{
    json_t *found = NULL;

    for (size_t i = 0; i < json_array_size(members); i++) {
        json_t *member = json_array_get(members, i);

        if (ms_node_id_succeeds(number_of(member, "id"), id)) {
            return member;
        }
        found = number_of(member, "id") == id ? member : found;
    }
    return found;
}

/* Sets r->id. While a member and its successor share a name, the name means the successor. */
static int resolve(struct replacement *r, struct ms_err *err)
{
    MS_TRY(execute(r, &list_members, err));
    ms_member_names_begin();
    for (size_t i = 0; i < json_array_size(r->response); i++) {
        const json_t *member = json_array_get(r->response, i);
        const node_id id = number_of(member, "id");
        const bool is_newest = find_newest(r->response, id) == member;

        ms_member_names_add(id, ms_bytes_of_text(is_newest ? text_of(member, "name") : ""), "");
    }
    return ms_member_resolve(r->arguments->operands[0], &r->id, err);
}

static int request(struct replacement *r, struct ms_err *err)
{
    char *const *operands = r->arguments->operands;
    char id[sizeof("0xffffffffffffffff")];
    char url[MS_PEER_URL_BYTES];
    struct admin_command command = {
        .json = true, .words = {"member", "replace", id}, .word_count = 3};
    node_id literal;

    (void)snprintf(id, sizeof(id), "0x%" PRIx64, r->id);
    if (r->arguments->operand_count > 1) {
        if (ms_peer_urls_normalize(operands[1], url) != MS_OK) {
            return ms_err_set(err, MS_EINVAL, 0, "invalid peer URL: expected http://HOST:PORT");
        }
        command.words[command.word_count++] = url;
    }
    /* Unlike a name, an id cannot come to mean the successor when the command is repeated. */
    if (ms_node_id_parse(operands[0], &literal) && literal == r->id) {
        command.words[command.word_count++] = "--force";
    } else {
        r->is_new = text_of(find_newest(r->response, r->id), "next_step")[0] != '\0';
    }
    return execute(r, &command, err);
}

static void show_progress(struct replacement *r, const json_t *member)
{
    FILE *out = arguments_want_json(r->arguments) ? stderr : stdout;
    json_t *step = json_object_get(member, "next_step");
    const uint64_t applied = number_of(member, "applied");

    if (json_is_string(step) && !json_equal(step, r->shown)) {
        progress_end(&r->progress);
        for (const char *at = json_string_value(step); *at != '\0'; at++) {
            (void)fputc(*at == '\n' || ms_ascii_is_printable(*at) ? *at : '?', out);
        }
        (void)fputc('\n', out);
        (void)fflush(out);
        json_decref(r->shown);
        r->shown = json_incref(step);
    }
    progress_show_count(&r->progress, "waiting", applied, applied + number_of(member, "lag"),
                        "entries applied");
}

/* A read replica has no promotion that would show that it has caught up. */
static bool has_joined(const json_t *member)
{
    return text_of(member, "next_step")[0] == '\0' &&
           (strcmp(text_of(member, "role"), "voter") == 0 ||
            json_is_true(json_object_get(member, "can_serve")));
}

/* Waits until the new member has joined. Tolerates nodes that restart or lag, for --timeout. */
static int await(struct replacement *r, const json_t **out, struct ms_err *err)
{
    struct ms_instant seen_at = ms_clock_now();
    struct ms_err why;

    do {
        const int rc = execute(r, &list_members, &why);
        const json_t *member = find_newest(r->response, r->id);

        if (member != NULL && (r->is_new || number_of(member, "id") != r->id)) {
            if (has_joined(member)) {
                *out = member;
                return MS_OK;
            }
            show_progress(r, member);
            seen_at = ms_clock_now();
        }
        if (rc == MS_OK) {
            (void)ms_err_set(err, MS_EIO, 0, "the new member is no longer in the member list");
        } else {
            (void)ms_err_set(
                err, MS_EIO, 0,
                "the replacement continues; to follow it, repeat this command on another member: %s",
                why.text);
        }
        (void)poll(NULL, 0, POLL_MS);
    } while (ms_clock_elapsed_ms(seen_at, ms_clock_now()) / 1000 <
             r->arguments->number[OPTION_TIMEOUT]);
    return MS_EIO;
}

static int replace(const struct arguments *arguments, struct client *client, struct ms_err *err)
{
    struct replacement r = {.arguments = arguments, .client = client};
    const json_t *member = NULL;
    int rc;

    progress_begin(&r.progress);
    MS_TRY_GOTO(out, resolve(&r, err));
    MS_TRY_GOTO(out, request(&r, err));
    MS_TRY_GOTO(out, await(&r, &member, err));
    progress_end(&r.progress);
    if (arguments_want_json(arguments)) {
        (void)ctl_json_print(member);
    } else {
        (void)printf("Member %s was replaced by a new %s with the id %" PRIu64 ".\n",
                     arguments->operands[0], text_of(member, "role"), number_of(member, "id"));
    }
out:
    progress_end(&r.progress);
    json_decref(r.response);
    json_decref(r.shown);
    return rc;
}

int ctl_replace_local(const struct arguments *arguments)
{
    struct ms_err err = {0};

    return replace(arguments, NULL, &err) == MS_OK ? MS_EXIT_OK : ctl_failure(&err);
}

int ctl_replace_remote(struct command_context *ctx, struct ms_err *err)
{
    return replace(ctx->arguments, &ctx->client, err) == MS_OK ? MS_OK : MS_EIO;
}
