#include "supervisor/ctl/cluster.h"

#include <stdio.h>

#include "common/status/member_names.h"
#include "supervisor/admin/execute.h"
#include "supervisor/ctl/admin/commands.h"

/* Like client_invoke(), but skips the endpoints whose server is too old to support the method. */
static int invoke(struct client *client, enum client_call kind, enum v3_call_id method,
                  const void *request, struct ms_err *err)
{
    for (size_t i = 0; i < client->endpoint_count; i++) {
        const int rc = client_invoke(client, kind, method, request, err);

        if (rc != MS_EVERSION) {
            return rc;
        }
        (void)ms_err_set(
            err, rc, 0,
            "%s does not support this command; it runs etcd or an older release of metastore",
            client->endpoints[client->current]);
        client_next_endpoint(client);
    }
    return MS_EVERSION;
}

/* On MS_OK, *out points into the client's last response. */
static int get_status(struct client *client, struct admin_status *out, struct ms_err *err)
{
    static const struct v3_cluster_status_request request;

    client->sends_password = true;
    /* If a node lacks current information, for example because it is starting, ask the next one. */
    for (size_t left = client->endpoint_count; left > 0; left--) {
        if (invoke(client, CLIENT_LOCAL, V3_CALL_CLUSTER_STATUS, &request, err) != MS_OK) {
            return MS_EIO;
        }
        out->cluster = *(const struct v3_cluster_status_response *)client->response.fields;
        if (out->cluster.health == NULL || out->cluster.node == NULL) {
            return ms_err_set(err, MS_EPROTO, 0, "%s sent an incomplete status",
                              client->endpoints[client->current]);
        }
        if (!admin_status_is_unknown(out->cluster.health)) {
            break;
        }
        client_next_endpoint(client);
    }
    ms_member_names_load(&out->cluster);
    return MS_OK;
}

static int show_status(struct client *client, const struct admin_definition *definition, bool json,
                       FILE *to, struct ms_err *err)
{
    struct admin_status status = {0};

    MS_TRY(get_status(client, &status, err));
    if (definition->render(&status, json, to) != MS_OK) {
        return ms_err_set(err, MS_ENOMEM, 0, "out of memory while formatting the response");
    }
    return MS_OK;
}

static int change_member(struct client *client, const struct ms_control_member_request *change,
                         bool json, FILE *to, struct ms_err *err)
{
    const struct v3_change_member_request request = {.operation = (int32_t)change->header.operation,
                                                     .id = change->header.id,
                                                     .peer_url =
                                                         ms_bytes_of_text(change->peer_url)};
    const int rc = invoke(client, CLIENT_ONCE, V3_CALL_CHANGE_MEMBER, &request, err);
    const struct v3_change_member_response *result = client->response.fields;
    char line[MS_ERR_TEXT_BYTES];
    struct ms_err message;

    if (rc == MS_ETIMEDOUT) {
        const struct ms_err why = *err;

        return ms_err_set(err, rc, 0, "the outcome is unknown; check \"member list\": %s",
                          why.text);
    }
    if (rc == MS_OK) {
        (void)message_quote(result->message, MS_EIO, &message);
        admin_member_describe(&change->header, json, result->id, message.text, line);
        (void)fprintf(to, "%s\n", line);
    }
    return rc;
}

int ctl_cluster_execute(struct client *client, const struct admin_command *command, FILE *to,
                        struct ms_err *err)
{
    const struct admin_definition *definition = admin_execute_find(command, err);
    struct ms_control_member_request change;

    if (definition == NULL) {
        return MS_EIO;
    }
    if (definition->render != NULL) {
        return show_status(client, definition, command->json, to, err);
    }
    if (!ms_member_is_add(definition->operation) && command->word_count > 2) {
        /* Even a number needs the members' names, because it could be one of them. */
        MS_TRY(get_status(client, &(struct admin_status){0}, err));
        client->sends_password = false;
    }
    MS_TRY(admin_member_parse(definition->operation, command->words + 2, command->word_count - 2,
                              &change, err));
    return change_member(client, &change, command->json, to, err);
}

int ctl_cluster(struct command_context *ctx, struct ms_err *err)
{
    struct admin_command command;
    int rc;

    MS_TRY(ctl_admin_command(ctx->arguments, &command, err));
    rc = ctl_cluster_execute(&ctx->client, &command, stdout, err);
    return rc == MS_OK || rc == MS_EUSAGE ? rc : MS_EIO;
}
