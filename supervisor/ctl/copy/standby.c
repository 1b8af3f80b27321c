/*
 * Implements standby.h and the commands `metastorectl mirror promote` and `metastorectl mirror
 * demote`.
 */
#include "supervisor/ctl/copy/standby.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <sys/random.h>

#include "common/clock.h"
#include "supervisor/ctl/copy/attach.h"
#include "supervisor/ctl/copy/commands.h"

static enum v3_call_id method_of(enum ms_mirror_action action)
{
    if (action == MS_MIRROR_PROMOTE || action == MS_MIRROR_FORCE_PROMOTE) {
        return V3_CALL_PROMOTE_STANDBY;
    }
    return action == MS_MIRROR_DEMOTE ? V3_CALL_DEMOTE_CLUSTER : V3_CALL_MIRROR;
}

int copy_standby_call(struct client *client, const struct ms_import *request,
                      struct copy_standby *out, struct ms_err *err)
{
    uint8_t position[MS_STANDBY_POSITION_BYTES_MAX];
    struct v3_import_mirror mirror = {
        .action = request->mirror.action,
        .epoch = request->mirror.epoch,
        .position = {position, ms_standby_position_encode(&request->mirror.position, position)}};
    const struct v3_import_request message = {.floor = request->floor, .mirror = &mirror};
    const struct v3_import_response *response;
    const int rc =
        client_invoke(client, CLIENT_IDEMPOTENT, method_of(request->mirror.action), &message, err);

    if (rc == MS_EVERSION || (rc == MS_EINVAL && message_error_has(err, "not capable"))) {
        return ms_err_set(err, MS_EVERSION, 0,
                          "%s cannot be a standby; it must be a metastore cluster at cluster "
                          "version 3 or later",
                          client->endpoints[client->current]);
    }
    if (rc == MS_EPERM && message_error_has(err, "permission denied")) {
        return ms_err_set(err, rc, 0, "permission denied: the user of %s needs the root role",
                          client->endpoints[client->current]);
    }
    if (rc != MS_OK) {
        return rc;
    }
    response = client->response.fields;
    if (response->header == NULL ||
        !ms_standby_decode(response->standby.data, response->standby.len_bytes, &out->state)) {
        return ms_err_set(err, MS_EPROTO, 0, "%s sent an invalid standby state",
                          client->endpoints[client->current]);
    }
    out->cluster_id = response->header->cluster_id;
    out->revision = message_header_revision(response->header);
    return MS_OK;
}

int copy_standby_read(struct client *client, struct copy_standby *out, struct ms_err *err)
{
    static const struct ms_import request = {.mirror.action = MS_MIRROR_READ};

    return copy_standby_call(client, &request, out, err);
}

int copy_standby_disarm(struct client *client, struct ms_err *err)
{
    const struct v3_alarm_request get = {.action = V3_ALARM_GET, .alarm = V3_ALARM_NOSPACE};
    struct message response = {0};
    int rc = client_read(client, V3_CALL_ALARM, &get, &response, err);
    const struct v3_alarm_response *list = response.fields;

    for (size_t i = 0; rc == MS_OK && i < list->alarms.count; i++) {
        const struct v3_alarm_request disarm = {.action = V3_ALARM_DEACTIVATE,
                                                .member_id = list->alarms.items[i].member_id,
                                                .alarm = list->alarms.items[i].alarm};

        rc = client_invoke(client, CLIENT_IDEMPOTENT, V3_CALL_ALARM, &disarm, err);
    }
    message_fini(&response);
    return rc;
}

int copy_standby_new_id(uint64_t *id, struct ms_err *err)
{
    return getrandom(id, sizeof(*id), 0) == (ssize_t)sizeof(*id)
               ? MS_OK
               : ms_err_set(err, MS_EIO, errno, "cannot get a random number");
}

/* ---- commands ---- */

int ctl_mirror_promote(struct command_context *ctx, struct ms_err *err)
{
    const bool is_forced = arguments_has(ctx->arguments, OPTION_FORCE);
    const struct ms_import request = {.floor = ctx->arguments->number[OPTION_MIN_REVISION],
                                      .mirror.action =
                                          is_forced ? MS_MIRROR_FORCE_PROMOTE : MS_MIRROR_PROMOTE};
    struct copy_standby standby = {.revision = 0};
    int rc = copy_standby_call(&ctx->client, &request, &standby, err);

    if (rc == MS_EINVAL && message_error_has(err, "standby is inconsistent")) {
        return ms_err_set(err, MS_EBUSY, 0,
                          "cannot promote the standby: it is inconsistent, because a copy of the "
                          "source is incomplete; let the mirror finish, or use --force to accept "
                          "missing and outdated data");
    }
    if (rc != MS_OK) {
        return rc;
    }
    if (standby.state.role != MS_STANDBY_PROMOTED) {
        return ms_err_set(err, MS_EINVAL, 0, "cannot promote %s: the cluster is not a standby",
                          ctx->client.endpoints[ctx->client.current]);
    }
    if (standby.revision <= request.floor) {
        return ms_err_set(err, MS_EINVAL, 0,
                          "cannot apply --min-revision: the cluster was promoted earlier; run "
                          "\"mirror demote\", and then promote it again");
    }
    /* The promotion has compacted the history. If that is not enough, the next put tells. */
    rc = copy_standby_disarm(&ctx->client, err);
    if (rc != MS_OK) {
        const struct ms_err why = *err;

        return ms_err_set(err, rc, 0,
                          "the standby is promoted, but may have a NOSPACE alarm; repeat the "
                          "command: %s",
                          why.text);
    }
    if ((standby.state.position.flags & MS_STANDBY_INCONSISTENT) != 0) {
        (void)fputs("warning: the copy was incomplete, so keys or users may be missing or "
                    "outdated\n",
                    stderr);
    }
    output_fields(&ctx->output, json_pack("{ss so so}", "state", "promoted", "revision",
                                          message_number(standby.revision), "source_revision",
                                          message_number(standby.state.position.revision)));
    return MS_OK;
}

static int read_source_id(struct command_context *ctx, uint64_t *source_id, struct ms_err *err)
{
    struct copy_source_login login = {.client.channel = NULL};
    const struct copy_source source = {&login.client, bytes_of("")};
    struct copier copier;
    int rc = copy_source_login_init(&login, ctx->arguments, err);

    copier_init(&copier, &source, &ctx->client);
    if (rc == MS_OK) {
        rc = copy_attach_check_endpoints(&login.client, err);
    }
    if (rc == MS_OK) {
        rc = copy_attach_identify_source(&copier, source_id, err);
    }
    copier_fini(&copier);
    client_fini(&login.client);
    return rc;
}

int ctl_mirror_demote(struct command_context *ctx, struct ms_err *err)
{
    struct ms_import request = {.mirror.action = MS_MIRROR_DEMOTE};
    struct copy_standby standby = {.revision = 0};
    uint64_t *source_id = &request.mirror.position.source_id;
    int rc = copy_standby_new_id(&request.mirror.position.mirror_id, err);

    if (rc == MS_OK) {
        rc = copy_attach_check_endpoints(&ctx->client, err);
    }
    if (rc == MS_OK) {
        rc = arguments_has(ctx->arguments, OPTION_FROM)
                 ? read_source_id(ctx, source_id, err)
                 : arguments_forbid(ctx->arguments, OPTIONS_SOURCE, "a demotion without --from",
                                    err);
    }
    if (rc == MS_OK) {
        rc = copy_standby_call(&ctx->client, &request, &standby, err);
    }
    if (rc == MS_OK) {
        output_fields(&ctx->output, json_pack("{ss so so}", "state", "demoted", "revision",
                                              message_number(standby.revision), "source_cluster_id",
                                              json_sprintf("%" PRIx64, *source_id)));
    }
    return rc;
}
