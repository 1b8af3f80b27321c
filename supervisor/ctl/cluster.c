#include "supervisor/ctl/cluster.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "supervisor/admin/execute.h"
#include "supervisor/ctl/admin/commands.h"

#define ERROR_PREFIX "error: "

/* Like client_invoke(), but skips the endpoints whose server is too old to support the method. */
static int invoke(struct client *client, enum client_call kind, enum v3_call_id method,
                  const void *request, struct ms_err *err)
{
    for (size_t i = 0; i < client->endpoint_count; i++) {
        const int rc = client_invoke(client, kind, method, request, err);

        if (rc != MS_EVERSION) {
            return rc;
        }
        (void)ms_err_set(err, rc, 0,
                         "%s does not support this command; upgrade the node to metastore 0.2.0 "
                         "or later, or use its admin socket",
                         client->endpoints[client->current]);
        client_next_endpoint(client);
    }
    return MS_EVERSION;
}

static int get_status(void *ctx, struct v3_arena *arena, struct admin_status *out,
                      struct ms_err *err)
{
    static const struct v3_cluster_status_request request;
    struct client *client = ctx;

    (void)arena;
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
    return MS_OK;
}

/* Sends a membership request. On MS_OK, the caller frees *response, which can be NULL. */
static int change_member(struct client *client, struct admin_request *admin, char **response,
                         struct ms_err *err)
{
    const struct v3_change_member_request request = {.operation =
                                                         (int32_t)admin->member.header.operation,
                                                     .id = admin->member.header.id,
                                                     .peer_url = v3_text(admin->member.peer_url)};
    const int rc = invoke(client, CLIENT_ONCE, V3_CALL_CHANGE_MEMBER, &request, err);
    const struct v3_change_member_response *result = client->response.fields;
    struct ms_err message;

    if (rc == MS_ETIMEDOUT) {
        const struct ms_err why = *err;

        return ms_err_set(err, rc, 0, "the outcome is unknown; check \"member list\": %s",
                          why.text);
    }
    if (rc == MS_OK) {
        (void)message_quote(bytes_of_span(result->message), MS_EIO, &message);
        *response = admin_member_response(admin, MS_MEMBER_OK, result->id, message.text);
    }
    return rc;
}

/* Prints a response of the admin protocol without its final empty line, or returns its error. */
static int print_response(const char *response, struct ms_err *err)
{
    if (response == NULL) {
        return ms_err_set(err, MS_ENOMEM, 0, "out of memory while formatting the response");
    }
    if (strncmp(response, ERROR_PREFIX, strlen(ERROR_PREFIX)) == 0) {
        const char *text = response + strlen(ERROR_PREFIX);

        return ms_err_set(err, MS_EIO, 0, "%.*s", (int)strcspn(text, "\n"), text);
    }
    if (fwrite(response, strlen(response) - 1, 1, stdout) != 1 || fflush(stdout) != 0) {
        return ms_err_set(err, MS_EIO, errno, "cannot write the output");
    }
    return MS_OK;
}

int ctl_cluster(struct command_context *ctx, struct ms_err *err)
{
    static const struct admin_actions actions = {.get_status = get_status};
    struct admin_request request = {0};
    char line[ADMIN_LINE_BYTES_MAX];
    char *response = NULL;
    int rc = ctl_admin_line(ctx->arguments, line, err);

    if (rc != MS_OK) {
        return rc;
    }
    line[strcspn(line, "\n")] = '\0';
    /* If admin_execute() runs out of memory, `response` stays NULL. */
    if (admin_execute(line, strlen(line), &actions, &ctx->client, &response, &request) ==
        MS_EAGAIN) {
        rc = change_member(&ctx->client, &request, &response, err);
    }
    if (rc == MS_OK) {
        rc = print_response(response, err);
    }
    free(response);
    return rc == MS_OK || rc == MS_EUSAGE ? rc : MS_EIO;
}
