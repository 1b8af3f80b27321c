/*
 * The Migration service, with which `metastorectl mirror` writes
 * the keys and leases of another store. etcd has no such service. common/kv/import.h describes the
 * effects. Promote and Demote are separate methods so that the audit log shows each by its name.
 */
#include "common/kv/import.h"

#include <sys/param.h>

#include "apid/v3/services/services.h"
#include "common/auth/password.h"
#include "common/base/clock.h"

static_assert((int)V3_IMPORT_GRANT == MS_IMPORT_GRANT && (int)V3_IMPORT_RENEW == MS_IMPORT_RENEW &&
                  (int)V3_IMPORT_REMOVE == MS_IMPORT_REMOVE,
              "the API and the Raft log use the same numbers");

static enum v3_call_id call_of(uint32_t action)
{
    if (ms_mirror_is_promotion(action)) {
        return V3_CALL_PROMOTE_STANDBY;
    }
    if (action == MS_MIRROR_TENANT) {
        return V3_CALL_IMPORT_TENANT;
    }
    return action == MS_MIRROR_DEMOTE ? V3_CALL_DEMOTE_CLUSTER : V3_CALL_MIRROR;
}

/*
 * Returns the timestamp to store with a mirror command, in Unix milliseconds. The timestamp is the
 * current time on this member, so the mirror's clock does not affect it. For a write, the lag that
 * the mirror reports is subtracted. A write with an unknown lag gets the timestamp 0.
 */
static uint64_t time_of(const struct v3_import_mirror *mirror)
{
    const uint64_t now_ms = ms_clock_wall_ms();

    if (mirror->action != MS_MIRROR_WRITE) {
        return now_ms;
    }
    return mirror->has_lag && mirror->lag_ms < now_ms ? now_ms - mirror->lag_ms : 0;
}

static bool read_auth_change(struct ms_bytes encoded, struct ms_auth_change *out)
{
    if (ms_auth_change_decode(encoded.data, encoded.len_bytes, out) != MS_OK) {
        return false;
    }
    return (out->action != MS_AUTH_ADD_USER && out->action != MS_AUTH_CHANGE_PASSWORD) ||
           out->argument.len_bytes == 0 || ms_password_hash_is_supported(out->argument);
}

/* Converts everything except the keys and leases. Returns false if the request is invalid. */
static bool read_header(const struct rpc *rpc, struct ms_import *out)
{
    const struct v3_import_request *request = rpc->request;
    const struct v3_import_mirror *mirror = request->mirror;
    const uint32_t action = mirror != NULL ? mirror->action : MS_MIRROR_NONE;

    *out = (struct ms_import){.floor = request->floor,
                              .key_count = (uint32_t)request->kvs.count,
                              .lease_count = (uint32_t)request->leases.count};
    if (request->floor > MS_IMPORT_NUMBER_MAX || action == MS_MIRROR_NONE ||
        action > MS_MIRROR_ACTION_MAX || call_of(action) != rpc->reply.call->id) {
        return false;
    }
    out->mirror = (struct ms_import_mirror){.action = (enum ms_mirror_action)action,
                                            .epoch = mirror->epoch,
                                            .time_ms = time_of(mirror),
                                            .part = mirror->part};
    return ms_standby_position_decode(mirror->position.data, mirror->position.len_bytes,
                                      &out->mirror.position) &&
           (action != MS_MIRROR_AUTH ||
            read_auth_change(mirror->auth_change, &out->mirror.auth_change));
}

static size_t encoded_bytes(const struct v3_import_request *request, const struct ms_import *header)
{
    size_t bytes = ms_import_header_bytes(header) + request->leases.count * MS_IMPORT_LEASE_BYTES;

    for (size_t i = 0; i < request->kvs.count; i++) {
        const struct v3_key_value *kv = &request->kvs.items[i];

        bytes += MS_IMPORT_KEY_BYTES + kv->key.len_bytes + kv->value.len_bytes;
    }
    return bytes;
}

static void encode(const struct rpc *rpc, const struct ms_import *header, uint8_t *dst)
{
    const struct v3_import_request *request = rpc->request;

    dst = ms_import_put_header(header, dst);
    for (size_t i = 0; i < request->kvs.count; i++) {
        const struct v3_key_value *kv = &request->kvs.items[i];

        dst = ms_import_put_key(header,
                                &(struct ms_kv){.key = kv->key.data,
                                                .key_bytes = kv->key.len_bytes,
                                                .value = kv->value.data,
                                                .value_bytes = kv->value.len_bytes,
                                                .create_revision = (uint64_t)kv->create_revision,
                                                .mod_revision = (uint64_t)kv->mod_revision,
                                                .version = (uint64_t)kv->version,
                                                .lease = (uint64_t)kv->lease},
                                dst);
    }
    for (size_t i = 0; i < request->leases.count; i++) {
        const struct v3_import_lease *lease = &request->leases.items[i];

        dst = ms_import_put_lease(
            &(struct ms_import_lease){.id = (uint64_t)lease->id,
                                      .ttl_s =
                                          ms_lease_ttl(lease->ttl, rpc->v3->election_timeout_ms),
                                      .hold_s = lease->hold_seconds,
                                      .action = MIN((uint32_t)lease->action, UINT16_MAX),
                                      .owner = MIN(lease->tenant, UINT16_MAX)},
            dst);
    }
}

static bool has_oversized_value(const struct rpc *rpc)
{
    const struct v3_import_request *request = rpc->request;

    for (size_t i = 0; i < request->kvs.count; i++) {
        if (request->kvs.items[i].value.len_bytes > rpc->v3->request_max) {
            return true;
        }
    }
    return false;
}

static void on_imported(struct rpc *rpc, const struct store_result *result)
{
    rpc_respond(rpc, &(struct v3_import_response){.header = rpc_header(rpc, result->revision),
                                                  .standby = {result->body, result->body_bytes}});
}

void v3_import(struct rpc *rpc)
{
    struct ms_command command = {.kind = MS_COMMAND_IMPORT};
    struct ms_import import;
    enum ms_result_code code;
    uint8_t *body;

    if (!read_header(rpc, &import)) {
        rpc_reject(rpc, V3_ERROR_BAD_IMPORT);
        return;
    }
    if (has_oversized_value(rpc)) {
        rpc_reject(rpc, V3_ERROR_TOO_LARGE);
        return;
    }
    command.body_bytes = encoded_bytes(rpc->request, &import);
    body = rpc_alloc_state(rpc, command.body_bytes);
    if (body == NULL) {
        return;
    }
    encode(rpc, &import, body);
    command.body = body;
    code = ms_import_decode(body, command.body_bytes, &import);
    if (code != MS_RESULT_OK) {
        rpc_reject(rpc, code == MS_RESULT_INVALID ? V3_ERROR_BAD_IMPORT : v3_error_of_result(code));
    } else {
        rpc_propose(rpc, &command, on_imported);
    }
}
