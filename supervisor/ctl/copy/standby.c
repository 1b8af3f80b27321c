#include "supervisor/ctl/copy/standby.h"

#include <errno.h>
#include <sys/random.h>

static enum v3_call_id method_of(enum ms_mirror_action action)
{
    if (ms_mirror_is_promotion(action)) {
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

    if (rc == MS_EVERSION || (rc == MS_EINVAL && err->reason == V3_ERROR_NOT_CAPABLE)) {
        return ms_err_set(err, MS_EVERSION, 0,
                          "%s cannot be a standby; it must be a metastore cluster at cluster "
                          "version 3 or later",
                          client->endpoints[client->current]);
    }
    if (rc == MS_EPERM && err->reason == V3_ERROR_PERMISSION_DENIED) {
        return ms_err_reword(err, rc, "permission denied: the user of %s needs the root role",
                             client->endpoints[client->current]);
    }
    MS_TRY(rc);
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

int copy_standby_attach(struct copy_sink *sink, uint64_t mirror_id, struct copy_standby *standby,
                        struct ms_err *err)
{
    const struct ms_import request = {
        .mirror = {
            .action = MS_MIRROR_ATTACH,
            .epoch = standby->state.epoch,
            .position = {.mirror_id = mirror_id, .source_id = standby->state.position.source_id}}};

    MS_TRY(copy_standby_call(sink->client, &request, standby, err));
    sink->epoch = standby->state.epoch;
    sink->position = standby->state.position;
    sink->compact_revision = 0;
    return MS_OK;
}

int copy_standby_disarm(struct client *client, struct ms_err *err)
{
    const struct v3_alarm_request get = {.action = V3_ALARM_GET, .alarm = V3_ALARM_NOSPACE};
    struct message response = {0};
    const struct v3_alarm_response *list;
    int rc;

    MS_TRY_GOTO(out, client_read(client, V3_CALL_ALARM, &get, &response, err));
    list = response.fields;
    for (size_t i = 0; i < list->alarms.count; i++) {
        const struct v3_alarm_request disarm = {.action = V3_ALARM_DEACTIVATE,
                                                .member_id = list->alarms.items[i].member_id,
                                                .alarm = list->alarms.items[i].alarm};

        MS_TRY_GOTO(out, client_invoke(client, CLIENT_IDEMPOTENT, V3_CALL_ALARM, &disarm, err));
    }
out:
    message_fini(&response);
    return rc;
}

int copy_standby_new_id(uint64_t *id, struct ms_err *err)
{
    return getrandom(id, sizeof(*id), 0) == (ssize_t)sizeof(*id)
               ? MS_OK
               : ms_err_set(err, MS_EIO, errno, "cannot get a random number");
}
