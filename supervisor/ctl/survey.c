#include "supervisor/ctl/survey.h"

#include <inttypes.h>
#include <stdio.h>

#include "common/status/member_names.h"

/*
 * Counts the member that responds at `url`. Several URLs may lead to one member. `advertiser` is 0
 * for an endpoint.
 */
static int ask_url(const struct client *model, const char *url, node_id advertiser,
                   struct survey *survey, struct ms_err *err)
{
    const struct v3_response_header *header;
    struct client client;
    int rc;

    MS_TRY_GOTO(out, client_init_advertised(&client, model, url, advertiser, err));
    client.sends_password = true;
    client.options.timeout_ms = model->options.timeout_ms / survey->member_count + 1;
    MS_TRY_GOTO(out, client_invoke(&client, CLIENT_LOCAL, survey->call, survey->request, err));
    header = message_header(&client.response);
    for (size_t i = 0; header != NULL && i < survey->member_count; i++) {
        struct survey_member *member = &survey->members[i];

        if (member->id == header->member_id && member->period_s == 0) {
            member->period_s = survey->take(survey->ctx, client.response.fields) / 1000 + 1;
            survey->counted++;
        }
    }
out:
    client_fini(&client);
    return rc == MS_EVERSION
               ? ms_err_set(err, rc, 0, "the server is etcd or an older release of metastore")
               : rc;
}

/* Tries the URLs that a member advertises, until it is counted. */
static void ask_member(const struct client *model, const struct v3_member *listed,
                       struct survey *survey, struct survey_member *member)
{
    struct ms_err why = {.text = "its client URL is unknown"};

    for (size_t i = 0; member->period_s == 0 && i < listed->client_urls.count; i++) {
        const struct ms_bytes text = listed->client_urls.items[i];
        char url[MS_CLIENT_URLS_BYTES];

        (void)snprintf(url, sizeof(url), "%.*s", (int)text.len_bytes, ms_bytes_chars(text));
        if (ask_url(model, url, member->id, survey, &why) == MS_OK && member->period_s == 0) {
            (void)ms_err_set(&why, MS_EPROTO, 0, "%s leads to another member", url);
        }
    }
    (void)message_quote(ms_bytes_of_text(why.text), MS_EIO, &member->why_not);
}

/* Leaves the member list in client->response. */
static int list_members(struct client *client, struct survey *survey, struct ms_err *err)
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
        survey->members[survey->member_count++] = (struct survey_member){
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

int survey_run(struct survey *survey, struct command_context *ctx, struct ms_err *err)
{
    struct client *client = &ctx->client;
    const struct v3_member_list_response *list;
    int rc = MS_OK;

    MS_TRY(list_members(client, survey, err));
    list = client->response.fields;
    /* The endpoints come first, because they may be tunnels to members that are out of reach. */
    for (size_t i = 0; i < client->endpoint_count; i++) {
        rc = ask_url(client, client->endpoints[i], 0, survey, err);
    }
    for (size_t i = 0; !arguments_has(ctx->arguments, OPTION_LOCAL) && i < survey->member_count;
         i++) {
        ask_member(client, &list->members.items[i], survey, &survey->members[i]);
    }
    if (survey->counted > 0) {
        name_unstarted(client);
        return MS_OK;
    }
    MS_TRY(rc);
    return ms_err_set(err, MS_EUNAVAILABLE, 0, "no current member responded");
}

static json_t *members_json(const struct survey *survey)
{
    json_t *list = json_array();

    for (size_t i = 0; i < survey->member_count; i++) {
        const struct survey_member *member = &survey->members[i];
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

json_t *survey_add_json(const struct survey *survey, json_t *object)
{
    return message_with(message_with(object, "members", members_json(survey)), "complete",
                        json_boolean(survey->counted == survey->member_count));
}

void survey_print(const struct survey *survey, const char *subject)
{
    (void)printf("%s on %s%zu of %zu members\n", subject,
                 survey->counted < survey->member_count ? "only " : "", survey->counted,
                 survey->member_count);
    for (size_t i = 0; i < survey->member_count; i++) {
        const struct survey_member *member = &survey->members[i];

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
