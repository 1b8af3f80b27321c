/*
 * The Import call, with which `metastorectl import --from` writes the keys and leases of another
 * store. etcd has no such call. common/kv/import.h describes its effect.
 */
#include "common/kv/import.h"

#include "apid/v3/services/services.h"

_Static_assert((int)V3_IMPORT_GRANT == MS_IMPORT_GRANT && (int)V3_IMPORT_RENEW == MS_IMPORT_RENEW &&
                   (int)V3_IMPORT_REMOVE == MS_IMPORT_REMOVE,
               "the API and the Raft log use the same numbers");

static size_t encoded_bytes(const struct v3_import_request *request)
{
    size_t bytes = MS_IMPORT_HEADER_BYTES + request->leases.count * MS_IMPORT_LEASE_BYTES;

    for (size_t i = 0; i < request->kvs.count; i++) {
        const struct v3_key_value *kv = &request->kvs.items[i];

        bytes += MS_IMPORT_KEY_BYTES + kv->key.len_bytes + kv->value.len_bytes;
    }
    return bytes;
}

static void encode(const struct rpc *rpc, uint8_t *dst)
{
    const struct v3_import_request *request = rpc->request;
    const struct ms_import import = {.floor = request->floor,
                                     .key_count = (uint32_t)request->kvs.count,
                                     .lease_count = (uint32_t)request->leases.count};

    dst = ms_import_put_header(&import, dst);
    for (size_t i = 0; i < request->kvs.count; i++) {
        const struct v3_key_value *kv = &request->kvs.items[i];

        dst = ms_import_put_key(&(struct ms_kv){.key = kv->key.data,
                                                .key_bytes = kv->key.len_bytes,
                                                .value = kv->value.data,
                                                .value_bytes = kv->value.len_bytes,
                                                .create_revision = (uint64_t)kv->create_revision,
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
                                      .hold_s = lease->hold,
                                      .action = (uint32_t)lease->action},
            dst);
    }
}

static void on_imported(struct rpc *rpc, const struct store_result *result)
{
    rpc_respond(rpc, &(struct v3_import_response){.header = rpc_header(rpc, result->revision)});
}

void v3_import(struct rpc *rpc)
{
    struct ms_command command = {.kind = MS_COMMAND_IMPORT,
                                 .body_bytes = encoded_bytes(rpc->request)};
    uint8_t *body = rpc_alloc_state(rpc, command.body_bytes);
    struct ms_import import;
    enum ms_result_code code;

    if (body == NULL) {
        return;
    }
    encode(rpc, body);
    command.body = body;
    code = ms_import_decode(body, command.body_bytes, &import);
    if (code != MS_RESULT_OK) {
        rpc_reject(rpc, code == MS_RESULT_INVALID ? V3_ERROR_BAD_IMPORT : v3_error_of_result(code));
    } else {
        rpc_propose(rpc, &command, on_imported);
    }
}
